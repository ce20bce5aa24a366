package import Bytes

// The formats are described in docs/reference/formats.md. Sets are sorted, so equal values have equal bytes.

extension AuthPolicy {
    /// The stored form. The initial policy has no row.
    package var row: [UInt8]? { revision == 0 ? nil : encoded }

    package var encoded: [UInt8] {
        ByteWriter.bytes { writer in
            writer.byte(1)
            writer.fixed64(revision)
            writer.byte(isEnabled ? 1 : 0)
            writer.varint(users.count)
            for (name, user) in users.sorted(by: { $0.key < $1.key }) {
                writer.string(name)
                writer.password(user.password)
                writer.names(user.roles)
                writer.mask(user.sessionMask)
            }
            writer.varint(customRoles.count)
            for (name, grants) in customRoles.sorted(by: { $0.key < $1.key }) {
                writer.string(name)
                writer.grants(grants)
            }
        }
    }

    package init(encoded: [UInt8]) throws(CodingError) {
        self.init()
        var reader: ByteReader = ByteReader(encoded, place: "auth policy")
        guard try reader.byte() == 1 else { throw CodingError("auth policy (unknown version)") }
        revision = try reader.fixed64()
        isEnabled = try reader.byte() != 0
        for _ in 0..<(try reader.count()) {
            let name: String = try reader.string()
            users[name] = try User(password: reader.password(), roles: reader.names(), sessionMask: reader.mask())
        }
        for _ in 0..<(try reader.count()) {
            let name: String = try reader.string()
            customRoles[name] = try reader.grants()
        }
        try reader.finish()
    }
}

extension AuthChange {
    package func encode(to writer: inout ByteWriter) {
        func start(_ tag: UInt8, _ name: String) {
            writer.byte(tag)
            writer.string(name)
        }
        switch self {
        case .addUser(let name, let password, let roles, let mask):
            start(1, name)
            writer.password(password)
            writer.names(roles)
            writer.mask(mask)
        case .setPassword(let name, let password):
            start(2, name)
            writer.password(password)
        case .removeUser(let name): start(3, name)
        case .grantRoles(let name, let roles):
            start(4, name)
            writer.names(roles)
        case .revokeRoles(let name, let roles):
            start(5, name)
            writer.names(roles)
        case .addRole(let name, let grants):
            start(6, name)
            writer.grants(grants)
        case .removeRole(let name): start(7, name)
        case .grant(let name, let grants):
            start(8, name)
            writer.grants(grants)
        case .revoke(let name, let grants):
            start(9, name)
            writer.grants(grants)
        case .setEnabled(let isEnabled): writer.byte(isEnabled ? 10 : 11)
        }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        switch try reader.byte() {
        case 1: self = try .addUser(reader.string(), reader.password(), roles: reader.names(), reader.mask())
        case 2: self = try .setPassword(user: reader.string(), reader.password())
        case 3: self = try .removeUser(reader.string())
        case 4: self = try .grantRoles(user: reader.string(), reader.names())
        case 5: self = try .revokeRoles(user: reader.string(), reader.names())
        case 6: self = try .addRole(reader.string(), reader.grants())
        case 7: self = try .removeRole(reader.string())
        case 8: self = try .grant(role: reader.string(), reader.grants())
        case 9: self = try .revoke(role: reader.string(), reader.grants())
        case 10: self = .setEnabled(true)
        case 11: self = .setEnabled(false)
        default: throw CodingError("auth change")
        }
    }
}

extension ByteWriter {
    fileprivate mutating func password(_ hash: PasswordHash?) {
        optional(hash) { writer, hash in
            writer.fixed32(hash.rounds)
            writer.blob(hash.salt)
            writer.blob(hash.key)
        }
    }

    fileprivate mutating func names(_ names: Set<String>) {
        varint(names.count)
        for name in names.sorted() { string(name) }
    }

    fileprivate mutating func mask(_ mask: SessionMask) {
        fixed64(mask.high)
        fixed64(mask.low)
    }

    fileprivate mutating func grants(_ grants: Set<Grant>) {
        varint(grants.count)
        for grant in grants.sorted() {
            switch grant {
            case .admin: byte(1)
            case .monitor: byte(2)
            case .read: byte(3)
            case .write: byte(4)
            }
            if let prefix = grant.prefix { blob(prefix) }
        }
    }
}

extension ByteReader {
    fileprivate mutating func password() throws(CodingError) -> PasswordHash? {
        try optional { (reader) throws(CodingError) in
            try PasswordHash(rounds: reader.fixed32(), salt: reader.blob(), key: reader.blob())
        }
    }

    fileprivate mutating func names() throws(CodingError) -> Set<String> {
        var names: Set<String> = []
        for _ in 0..<(try count()) { names.insert(try string()) }
        return names
    }

    fileprivate mutating func mask() throws(CodingError) -> SessionMask {
        try SessionMask(high: fixed64(), low: fixed64())
    }

    fileprivate mutating func grants() throws(CodingError) -> Set<Grant> {
        var grants: Set<Grant> = []
        for _ in 0..<(try count()) {
            switch try byte() {
            case 1: grants.insert(.admin)
            case 2: grants.insert(.monitor)
            case 3: grants.insert(.read(prefix: try blob()))
            case 4: grants.insert(.write(prefix: try blob()))
            default: throw CodingError("permission")
            }
        }
        return grants
    }
}
