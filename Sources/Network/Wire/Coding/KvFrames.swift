public import Bytes
public import Keyspace
internal import SwiftProtobuf

/// The messages of a session, coded by hand as `Flotilla_V1_SessionRequest` and `Flotilla_V1_SessionResponse`: there is one
/// of them for a few operations each, and the generated code took a tenth of a server's time.
public enum KvFrames {
    /// More in one frame are refused: a server takes a frame as a whole.
    public static let requestsMax = 8_192

    /// Steps of all transactions in one frame: each takes much more memory than the two bytes that it may have in there.
    private static let stepsMax = 4 * Limits.transactionStepsMax

    /// What a frame of requests asks.
    public struct Requests: Sendable {
        public var requests: [KvRequest] = []
        /// Of those that name no operation that this program knows.
        public var unknown: [UInt64] = []

        public var count: Int { requests.count + unknown.count }
    }

    public static func append(_ requests: [KvRequest], to frame: inout ByteWriter) {
        for request in requests {
            frame.field(1, expecting: request.payloadBytes) { request.write(to: &$0) }
        }
    }

    public static func append(_ responses: some Sequence<KvResponse>, to frame: inout ByteWriter) {
        for response in responses {
            frame.field(1, expecting: response.payloadBytes) { response.write(to: &$0) }
        }
    }

    public static func requests(in frame: UnsafeRawBufferPointer) throws -> Requests {
        var found = Requests()
        var steps = 0
        try messages(in: frame) { bytes in
            guard found.count < requestsMax else {
                throw CodingError("frame (it has more than \(requestsMax) requests)")
            }
            if let request = KvRequest(plain: bytes) { return found.requests.append(request) }
            steps += try self.steps(in: bytes)
            guard steps <= stepsMax else {
                throw CodingError("frame (its transactions have more than \(stepsMax) steps)")
            }
            let wire = try Flotilla_V1_Request(serializedBytes: Array(bytes))
            if let request = KvRequest(wire) { found.requests.append(request) } else { found.unknown.append(wire.id) }
        }
        return found
    }

    /// A request on its own; `nil` if it names no operation that this program knows.
    public static func request(_ bytes: UnsafeRawBufferPointer) throws -> KvRequest? {
        if let request = KvRequest(plain: bytes) { return request }
        guard try steps(in: bytes) <= stepsMax else {
            throw CodingError("request (its transaction has more than \(stepsMax) steps)")
        }
        return KvRequest(try Flotilla_V1_Request(serializedBytes: Array(bytes)))
    }

    /// Guards and steps of a request's transaction, counted before anything is made of them.
    private static func steps(in request: UnsafeRawBufferPointer) throws(CodingError) -> Int {
        var count = 0
        var reader = ProtobufReader(request)
        while let field = try reader.next() {
            guard field.number == 18, field.type == .bytes else {
                try reader.skip(field)
                continue
            }
            var transaction = ProtobufReader(try reader.blob())
            while let part = try transaction.next() {
                if part.type == .bytes { count += 1 }
                try transaction.skip(part)
            }
        }
        return count
    }

    public static func append(_ response: KvResponse, to message: inout ByteWriter) { response.write(to: &message) }

    public static func responses(in frame: UnsafeRawBufferPointer) throws -> [KvResponse] {
        var found: [KvResponse] = []
        try messages(in: frame) { bytes in
            if let response = KvResponse(plain: bytes) { return found.append(response) }
            found.append(KvResponse(try Flotilla_V1_Response(serializedBytes: Array(bytes))))
        }
        return found
    }

    /// The messages that are field 1 of a frame.
    private static func messages(
        in frame: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) throws -> Void
    ) throws {
        var reader = ProtobufReader(frame)
        while let field = try reader.next() {
            if field.number == 1, field.type == .bytes { try body(reader.blob()) } else { try reader.skip(field) }
        }
    }
}

/// Up to three fields of bytes, with the numbers 1 to 3: what operations on keys consist of.
private struct PlainFields {
    var first: [UInt8]?
    var second: [UInt8]?
    var third: [UInt8]?

    /// `nil`: there is something else in it.
    init?(_ bytes: UnsafeRawBufferPointer) {
        var reader = ProtobufReader(bytes)
        do throws(CodingError) {
            while let field = try reader.next() {
                guard field.type == .bytes else { return nil }
                switch field.number {
                case 1: first = Array(try reader.blob())
                case 2: second = Array(try reader.blob())
                case 3: third = Array(try reader.blob())
                default: return nil
                }
            }
        } catch {
            return nil
        }
    }
}

extension KvRequest {
    /// Operations on one key, and command batches. `nil`: something else, or something unusual, which the generated code is to read.
    fileprivate init?(plain bytes: UnsafeRawBufferPointer) {
        var (id, config, cluster) = (UInt64(0), UInt64(0), UInt64(0))
        var stamp = SessionStamp(token: [], end: 0, sequence: 0, lowestUnanswered: 0)
        var found: (number: UInt64, fields: PlainFields)?
        var batch: [UInt8]?
        var user: String?
        var origin: UInt32?
        var (forwards, allowsFollower) = (false, false)
        var reader = ProtobufReader(bytes)
        do throws(CodingError) {
            while let field = try reader.next() {
                switch (field.number, field.type) {
                case (1, .varint): id = try reader.varint()
                case (2, .bytes): stamp.token = Array(try reader.blob())
                case (3, .varint): stamp.end = try reader.varint()
                case (4, .varint): stamp.sequence = try reader.varint()
                case (5, .varint): stamp.lowestUnanswered = try reader.varint()
                case (6, .varint): config = try reader.varint()
                case (7, .fixed64): cluster = try reader.fixed64()
                case (8, .varint): forwards = try reader.varint() != 0
                case (9, .varint): allowsFollower = try reader.varint() != 0
                case (30, .bytes):
                    user = String(validating: try reader.blob(), as: UTF8.self)
                    guard user?.isEmpty == false else { return nil }
                case (31, .varint): origin = UInt32(truncatingIfNeeded: try reader.varint())
                case (10...14, .bytes):
                    guard found == nil, let fields = PlainFields(try reader.blob()) else { return nil }
                    found = (field.number, fields)
                case (18, .bytes):
                    let transaction = try reader.blob()
                    var inner = ProtobufReader(transaction)
                    guard batch == nil, let part = try inner.next(), part.number == 4, part.type == .bytes,
                        case let encoded = try inner.blob(), !encoded.isEmpty, inner.position == transaction.count
                    else { return nil }
                    batch = Array(encoded)
                default: return nil
                }
            }
        } catch {
            return nil
        }
        if let batch {
            guard found == nil else { return nil }
            self.init(id: id, config: config, cluster: cluster, body: .batch(batch, stamp.token.isEmpty ? nil : stamp))
            (onBehalfOf, sessionOrigin, forward, followerRead) = (user, origin, forwards, allowsFollower)
            return
        }
        guard let found else { return nil }
        let (key, fields) = (found.fields.first ?? [], found.fields)
        let write: KeyOperation
        switch found.number {
        case 10:
            guard fields.second == nil, fields.third == nil else { return nil }
            self.init(id: id, config: config, cluster: cluster, .get(key: key))
            (onBehalfOf, sessionOrigin, forward, followerRead) = (user, origin, forwards, allowsFollower)
            return
        case 11: write = .put(value: fields.second ?? [])
        case 12: write = .append(value: fields.second ?? [])
        case 13: write = .delete
        default: write = .compareAndSet(expected: fields.second, value: fields.third)
        }
        guard found.number == 14 || fields.third == nil, found.number != 13 || fields.second == nil else { return nil }
        let operation = Operation.write(key: key, write, stamp.token.isEmpty ? nil : stamp)
        self.init(id: id, config: config, cluster: cluster, operation)
        (onBehalfOf, sessionOrigin, forward, followerRead) = (user, origin, forwards, allowsFollower)
    }

    fileprivate func write(to message: inout ByteWriter) {
        let operation = operation
        message.field(1, id)
        switch operation {
        case .write(_, _, let stamp?), .transact(_, let stamp?):
            message.field(2, stamp.token)
            message.field(3, stamp.end)
            message.field(4, stamp.sequence)
            message.field(5, stamp.lowestUnanswered)
        default: break
        }
        if case .closeSession(_, let token) = operation { message.field(2, token) }
        message.field(6, config)
        message.field(7, fixed: cluster)
        message.field(8, forward)
        message.field(9, followerRead)
        if let onBehalfOf { message.field(30, onBehalfOf) }
        if let sessionOrigin { message.optionalField(31, UInt64(sessionOrigin)) }
        switch operation {
        case .get(let key): message.field(10, expecting: key.count + 2) { $0.field(1, key) }
        case .write(let key, let write, _): write.write(key, to: &message, expecting: payloadBytes)
        case .scan(let scan) where scan.shards != nil: message.optionalField(19, scan.wireRange.encoded)
        case .scan(let scan):
            message.field(15) {
                $0.field(1, UInt64(scan.shard.rawValue))
                $0.field(2, scan.start)
                $0.field(3, scan.end)
                $0.field(4, UInt64(UInt32(clamping: scan.limit)))
                $0.field(5, scan.keysOnly)
                $0.field(6, scan.withExpiry)
            }
        case .transact(let transaction, _):
            if case .history(let query) = body { return message.optionalField(20, query) }
            guard case .batch(let bytes, _) = body else { return message.optionalField(18, transaction.wire.encoded) }
            message.field(18, expecting: bytes.count + 5) { $0.field(4, bytes) }
        case .closeSession(let shard, _): message.field(16) { $0.field(1, UInt64(shard.rawValue)) }
        case .listSessions(let question):
            message.field(17) {
                $0.field(1, UInt64(question.shard.rawValue))
                $0.field(2, question.after?.end ?? 0)
                $0.field(3, question.after?.token ?? [])
                $0.field(4, UInt64(UInt32(clamping: question.limit)))
            }
        }
    }
}

extension SwiftProtobuf.Message {
    /// There is nothing in our messages that the generated code could refuse to write: no required field, and no `Any`.
    var encoded: [UInt8] { (try? serializedBytes()) ?? [] }
}

extension KeyOperation {
    fileprivate func write(_ key: [UInt8], to message: inout ByteWriter, expecting expected: Int) {
        switch self {
        case .put(let value):
            message.field(11, expecting: expected) {
                $0.field(1, key)
                $0.field(2, value)
            }
        case .append(let value):
            message.field(12, expecting: expected) {
                $0.field(1, key)
                $0.field(2, value)
            }
        case .delete: message.field(13, expecting: key.count + 2) { $0.field(1, key) }
        case .compareAndSet(let compared, let value):
            message.field(14, expecting: expected) {
                $0.field(1, key)
                if let compared { $0.optionalField(2, compared) }
                if let value { $0.optionalField(3, value) }
            }
        }
    }
}

extension KvResponse {
    /// Values, pages and the results of writes. `nil`: something else, which the generated code is to read.
    fileprivate init?(plain bytes: UnsafeRawBufferPointer) {
        var (id, version) = (UInt64(0), UInt64(0))
        var result: Result?
        var reader = ProtobufReader(bytes)
        do throws(CodingError) {
            while let field = try reader.next() {
                switch (field.number, field.type) {
                case (1, .varint): id = try reader.varint()
                case (10...14, .bytes):
                    guard result == nil, let found = try Self.result(field.number, try reader.blob(), &version) else {
                        return nil
                    }
                    result = found
                case (15, .bytes):
                    guard result == nil, let page = try Self.page(try reader.blob()) else { return nil }
                    result = page
                case (18, .bytes):
                    guard result == nil, let outcome = try KvOutcome.read(try reader.blob()) else { return nil }
                    result = .transacted(outcome)
                default: return nil
                }
            }
        } catch {
            return nil
        }
        guard let result else { return nil }
        self.init(id: id, result, version: version)
    }

    private static func pair(_ bytes: UnsafeRawBufferPointer) throws(CodingError) -> KvPair? {
        var pair = KvPair(key: [], value: [])
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch (field.number, field.type) {
            case (1, .bytes): pair.key = Array(try reader.blob())
            case (2, .bytes): pair.value = Array(try reader.blob())
            case (5, .varint): pair.version = try reader.varint()
            default: return nil
            }
        }
        return pair
    }

    /// Returns `nil` unless every pair has only a key, a value and a version.
    static func page(_ bytes: UnsafeRawBufferPointer) throws(CodingError) -> Result? {
        var (pairs, more) = ([KvPair](), false)
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch (field.number, field.type) {
            case (1, .bytes):
                guard let pair = try pair(try reader.blob()) else { return nil }
                pairs.append(pair)
            case (2, .varint): more = try reader.varint() != 0
            default: return nil
            }
        }
        return .page(pairs: pairs, more: more)
    }

    private static func result(_ number: UInt64, _ bytes: UnsafeRawBufferPointer, _ version: inout UInt64)
        throws(CodingError) -> Result?
    {
        var count: UInt64 = 0
        var value: [UInt8] = []
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch (field.number, field.type) {
            case (1, .varint) where number == 11, (3, .varint) where number == 10: version = try reader.varint()
            case (1, .varint): count = try reader.varint()
            case (2, .bytes) where number == 10: value = Array(try reader.blob())
            default: return nil
            }
        }
        return switch number {
        case 10: .value(count != 0 ? value : nil)
        case 11: .written(.put)
        case 12: .written(.appended(length: Int(clamping: count)))
        case 13: .written(.deleted(existed: count != 0))
        default: .written(.compared(succeeded: count != 0))
        }
    }

    fileprivate func write(to message: inout ByteWriter) {
        message.field(1, id)
        if let shard { message.optionalField(2, UInt64(shard.rawValue)) }
        switch result {
        case .value(let value):
            message.field(10, expecting: (value?.count ?? 0) + 8) {
                $0.field(1, value != nil)
                $0.field(2, value ?? [])
                $0.field(3, version)
            }
        case .written(let reply):
            switch reply {
            case .put: message.field(11) { $0.field(1, version) }
            case .appended(let length): message.field(12) { $0.field(1, UInt64(length)) }
            case .deleted(let existed): message.field(13) { $0.field(1, existed) }
            case .compared(let succeeded): message.field(14) { $0.field(1, succeeded) }
            }
        case .page(let pairs, let more):
            message.field(15, expecting: payloadBytes) { page in
                for pair in pairs {
                    page.field(1, expecting: pair.key.count + pair.value.count + 8) {
                        $0.field(1, pair.key)
                        $0.field(2, pair.value)
                        $0.field(3, pair.expiry)
                        if let type = pair.type { $0.field(4, type) }
                        $0.field(5, pair.version)
                    }
                }
                page.field(2, more)
            }
        case .transacted(let outcome): message.field(18, expecting: payloadBytes) { outcome.write(to: &$0) }
        case .failed(let error): message.field(16, expecting: error.message.utf8.count + 16) { error.write(to: &$0) }
        case .sessions(let sessions, let more, let logTime):
            message.field(17, expecting: payloadBytes) { page in
                for session in sessions {
                    page.field(1) {
                        $0.field(1, session.token)
                        $0.field(2, session.end)
                        $0.field(3, UInt64(session.origin.rawValue))
                        $0.field(4, session.isClosed)
                    }
                }
                page.field(2, more)
                page.field(3, logTime)
            }
        }
    }
}

extension KvError {
    fileprivate func write(to message: inout ByteWriter) {
        let wire = wire
        message.field(1, UInt64(clamping: wire.code.rawValue))
        message.field(2, self.message)
        message.field(3, leader)
        message.field(4, config)
        message.field(5, UInt64(retryAfterMilliseconds))
        message.field(6, logTime)
        guard let owner else { return }
        message.field(7, owner.gid.rawValue)
        message.field(8, owner.epoch)
        message.field(9, owner.leader)
    }
}
