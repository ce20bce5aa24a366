internal import FlotillaDataModel
internal import FlotillaInspect
package import FlotillaTLS
package import Keyspace

/// A Redis server or cluster: how to log in, and where its keys are.
package struct RedisSource {
    /// One database of one server.
    package struct Partition {
        let address: Address
        package let database: Int
        /// As `INFO` reports them, such as `keys`.
        package let statistics: [Substring: UInt32]
    }

    let url: RedisURL
    /// The arguments of `AUTH`, or none.
    let credentials: [[UInt8]]
    let security: OutgoingSecurity
    let timeout: Duration

    package init(url: RedisURL, credentials: [[UInt8]], security: OutgoingSecurity, timeout: Duration) {
        (self.url, self.credentials, self.security, self.timeout) = (url, credentials, security, timeout)
    }

    /// The primary of each slot. Empty if the source is not a cluster.
    package func slotOwners() async throws -> [Int: Address] {
        let connection = try await connect(to: url.address)
        guard try await Self.info(connection)["cluster_enabled"] == "1" else { return [:] }
        var owners = [Int: Address]()
        for range in try await connection.send(RedisRequest("CLUSTER", "SLOTS")).asList() {
            let fields = try range.asList(atLeast: 3)
            let (first, last) = (try fields[0].asInteger(), try fields[1].asInteger())
            guard 0 <= first, first <= last, last < Limits.slotCount else { throw RedisSourceError.malformed }
            let owner = try address(ofNode: fields[2].asList(atLeast: 2))
            for slot in first...last { owners[slot] = owner }
        }
        guard owners.count == Limits.slotCount else {
            throw RedisSourceError(
                "the Redis cluster serves only \(owners.count) of \(Limits.slotCount) slots; repair it first",
                isUnavailable: true)
        }
        return owners
    }

    /// The URL's database, or else all that hold keys, on each primary.
    package func partitions(slotOwners: [Int: Address]) async throws -> [Partition] {
        var partitions = [Partition]()
        for address in slotOwners.isEmpty ? [url.address] : Set(slotOwners.values) {
            let info = try await Self.info(connect(to: address))
            // Copying a large key onto itself would replace it by its first page.
            guard info["flotilla_version"] == nil else {
                throw RedisSourceError(
                    "\(address) is a Flotilla node; name the Redis server, or copy between clusters with `kv export`")
            }
            guard info["loading"] != "1", info["master_link_status"] != "down" else {
                throw RedisSourceError(
                    "Redis at \(address) is loading, or is a replica without its primary; wait, or name the primary",
                    isUnavailable: true)
            }
            let used = info.keys.compactMap { $0.hasPrefix("db") ? UInt32($0.dropFirst(2)).map(Int.init) : nil }
            for database in url.database.map({ [$0] }) ?? (used.isEmpty ? [0] : used.sorted()) {
                let fields = Self.fields(info["db\(database)"]?.split(separator: ",") ?? [], separator: "=")
                partitions.append(
                    Partition(address: address, database: database, statistics: fields.compactMapValues { UInt32($0) }))
            }
        }
        return partitions
    }

    func connect(to partition: Partition) async throws -> RedisConnection {
        let connection = try await connect(to: partition.address)
        if partition.database != 0 {
            _ = try await connection.send(RedisRequest("SELECT", "\(partition.database)")).asText()
        }
        return connection
    }

    private func connect(to address: Address) async throws -> RedisConnection {
        do { return try await logIn(at: address, identity: address) } catch is TLSError
            where address.host != url.address.host
        {
            // A cluster may announce IP addresses, while its nodes share a certificate for the name in the URL.
            return try await logIn(at: address, identity: Address(host: url.address.host, port: address.port))
        }
    }

    private func logIn(at address: Address, identity: Address) async throws -> RedisConnection {
        let connection = try await RedisConnection(
            to: address, identity: identity, security: security, timeout: timeout)
        if credentials.isEmpty {
            // Waits for the handshake. The user may lack the permission for PING, so the reply does not matter.
            if security.usesTLS { _ = try await connection.send(RedisRequest("PING")) }
        } else if case .error(let text) = try await connection.send(RedisRequest("AUTH", data: credentials)) {
            // The rest of the text may quote the password.
            let code = BytesText.escaped(text.utf8.prefix { $0 != UInt8(ascii: " ") })
            throw RedisSourceError(
                "Redis at \(address) refused the login with \(code); check --from-user and --from-password-file")
        }
        return connection
    }

    /// A node without a host is on the host that was asked.
    private func address(ofNode node: [Reply]) throws -> Address {
        let host = node[0] == .null ? "" : try node[0].asText()
        let announced = Address(host: host.isEmpty ? url.address.host : host, port: try node[1].asInteger())
        guard let address = Address(toCall: announced.description) else {
            throw RedisSourceError("the Redis cluster announces an invalid address; check its CLUSTER SLOTS")
        }
        return address
    }

    private static func info(_ connection: RedisConnection) async throws -> [Substring: Substring] {
        fields(try await connection.send(RedisRequest("INFO")).asText().split { $0.isNewline }, separator: ":")
    }

    private static func fields(_ entries: [Substring], separator: Character) -> [Substring: Substring] {
        let pairs = entries.map { $0.split(separator: separator, maxSplits: 1) }.filter { $0.count == 2 }
        return Dictionary(pairs.map { ($0[0], $0[1]) }) { first, _ in first }
    }
}
