import Bytes
import Keyspace
import SwiftProtobuf
import Testing
import Wire

/// What is coded by hand is what the generated code reads and writes, both ways.
@Suite struct KvFramesTests {
    /// SplitMix64 (Steele, Lea, Flood, "Fast splittable pseudorandom number generators", 2014).
    private struct Random: RandomNumberGenerator {
        var state: UInt64

        mutating func next() -> UInt64 {
            state &+= 0x9E37_79B9_7F4A_7C15
            var mixed = state
            mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
            mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
            return mixed ^ (mixed >> 31)
        }

        /// Small numbers and large ones, and those where a length takes another byte.
        mutating func number(_ most: UInt64 = .max) -> UInt64 {
            min(
                most,
                [0, 1, 127, 128, 16_383, 16_384, next() >> UInt64.random(in: 0..<64, using: &self)].randomElement(
                    using: &self) ?? 0)
        }

        mutating func bytes(_ most: Int = 20_000) -> [UInt8] {
            let count = [0, 1, 16, 120, 127, 128, 250, 16_380, most].randomElement(using: &self) ?? 0
            return (0..<min(count, most)).map { _ in UInt8(truncatingIfNeeded: next()) }
        }

        mutating func maybe<Value>(_ value: (inout Self) -> Value) -> Value? {
            Bool.random(using: &self) ? value(&self) : nil
        }
    }

    private func stamp(_ random: inout Random) -> SessionStamp {
        SessionStamp(
            token: [1] + random.bytes(15), end: random.number(), sequence: random.number(),
            lowestUnanswered: random.number())
    }

    private func condition(_ random: inout Random) -> KeyCondition {
        switch Int.random(in: 0..<6, using: &random) {
        case 5: .version(random.number())
        case 0: .always
        case 1: .absent
        case 2: .present
        case 3: .equal(random.bytes(200))
        default: .unchanged(random.bytes(200), end: random.maybe { $0.number() | 1 })
        }
    }

    private func lifetime(_ random: inout Random) -> KeyLifetime {
        [.endless, .kept, .lasts(random.number()), .until(random.number())].randomElement(using: &random) ?? .kept
    }

    private func transaction(_ random: inout Random) -> KvTransaction {
        let steps = (0..<Int.random(in: 0..<12, using: &random)).map { _ in
            let action: KeyAction =
                switch Int.random(in: 0..<14, using: &random) {
                case 13: .deleteRange(from: random.bytes(99), to: random.bytes(99), limit: Int(random.number(9_999)))
                case 12: .check(condition(&random), orSkip: Int(random.number(9_999)))
                case 9: .addDecimal(random.bytes(20))
                case 10: .list(from: random.bytes(99), limit: Int(random.number(9_999)))
                case 11: .deleteAll(limit: Int(random.number(9_999)))
                case 0: .read
                case 1: .set(value: random.bytes(300), if: condition(&random), lifetime(&random))
                case 2: .delete(if: condition(&random))
                case 3: .append(random.bytes(300))
                case 4: .overwrite(from: Int(random.number(1 << 40)), random.bytes(300))
                case 5: .add(Int64(bitPattern: random.number()))
                case 6: .limit(lifetime(&random), if: LifetimeCondition(rawValue: UInt8(random.number(31))))
                case 7: .rename(to: random.bytes(99), replaces: .random(using: &random))
                default: .copy(to: random.bytes(99), replaces: .random(using: &random))
                }
            return KeyStep(random.bytes(99), action)
        }
        let guards = (0..<Int.random(in: 0..<3, using: &random)).map { _ in
            KeyGuard(random.bytes(99), condition(&random))
        }
        return KvTransaction(steps, isAllOrNothing: .random(using: &random), guards: guards)
    }

    private func outcome(_ random: inout Random) -> KvOutcome {
        let answers = (0..<Int.random(in: 0..<9, using: &random)).map { _ -> KeyAnswer in
            switch Int.random(in: 0..<7, using: &random) {
            case 6: .pairs((0..<3).map { _ in KvPair(key: random.bytes(99), value: random.bytes(99)) })
            case 0: .absent
            case 1: .value(random.bytes(300), end: random.maybe { $0.number() | 1 }, version: random.number())
            case 2: .done(.random(using: &random))
            case 3: .length(Int(random.number(1 << 40)))
            case 4: .number(Int64(bitPattern: random.number()))
            default: .refused(KeyObstacle.allCases.randomElement(using: &random) ?? .overflow)
            }
        }
        return KvOutcome(answers, time: random.number(), isCarriedOut: .random(using: &random))
    }

    private func request(_ random: inout Random) -> KvRequest {
        let shard = ShardID(UInt32(random.number(1_023)))
        let operation: KvRequest.Operation
        switch Int.random(in: 0..<9, using: &random) {
        case 0: operation = .get(key: random.bytes())
        case 8: operation = .transact(transaction(&random), random.maybe(stamp))
        case 1:
            var scan = KvScan(
                shard: shard, start: random.bytes(64), end: random.bytes(64), limit: Int(random.number(1_000)),
                keysOnly: .random(using: &random))
            scan.shards = random.maybe { _ in [shard, 1_024] }
            if scan.shards != nil { scan.bytesMax = Int(random.number(1_000)) }
            operation = .scan(scan)
        case 2: operation = .closeSession(shard, token: random.bytes(16))
        case 3:
            let after = random.maybe { KvSession(token: [1] + $0.bytes(15), end: $0.number()) }
            operation = .listSessions(KvSessionQuestion(shard: shard, after: after, limit: Int(random.number(1_000))))
        default:
            let write: KeyOperation =
                switch Int.random(in: 0..<4, using: &random) {
                case 0: .put(value: random.bytes())
                case 1: .append(value: random.bytes())
                case 2: .delete
                default: .compareAndSet(expected: random.maybe { $0.bytes() }, value: random.maybe { $0.bytes() })
                }
            operation = .write(key: random.bytes(), write, random.maybe(stamp))
        }
        var request = KvRequest(id: random.number(), config: random.number(), cluster: random.number(), operation)
        if Int.random(in: 0..<8, using: &random) == 0 {
            request.body = .batch([0] + random.bytes(), random.maybe(stamp))
        }
        (request.forward, request.followerRead) = (.random(using: &random), .random(using: &random))
        request.sessionOrigin = random.maybe { UInt32($0.number(2)) }
        return request
    }

    private func response(_ random: inout Random) -> KvResponse {
        let result: KvResponse.Result
        switch Int.random(in: 0..<10, using: &random) {
        case 9: result = .transacted(outcome(&random))
        case 0, 1: result = .value(random.maybe { $0.bytes() })
        case 2:
            let pairs = (0..<Int.random(in: 0..<4, using: &random)).map { _ in
                var pair = KvPair(key: random.bytes(200), value: random.bytes())
                pair.version = random.number()
                return pair
            }
            result = .page(pairs: pairs, more: .random(using: &random))
        case 3:
            let sessions = (0..<Int.random(in: 0..<4, using: &random)).map { _ in
                KvSession(
                    token: random.bytes(16), end: random.number(),
                    origin: SessionOrigin(UInt32(random.number(1 << 32 - 1))),
                    isClosed: .random(using: &random))
            }
            result = .sessions(sessions, more: .random(using: &random), logTime: random.number())
        case 4: result = .written(.put)
        case 5: result = .written(.appended(length: Int(random.number(1 << 40))))
        case 6: result = .written(.deleted(existed: .random(using: &random)))
        case 7: result = .written(.compared(succeeded: .random(using: &random)))
        default:
            let code = KvError.Code.allCases.randomElement(using: &random) ?? .busy
            let owner = random.maybe {
                ShardOwner(gid: GroupID($0.number() | 1), epoch: $0.number(), leader: "h:\($0.number(9))")
            }
            result = .failed(
                KvError(
                    code, String(repeating: "ä", count: Int(random.number(300))), leader: "host:1",
                    config: random.number(),
                    retryAfterMilliseconds: UInt32(random.number(1 << 32 - 1)), logTime: random.number(), owner: owner))
        }
        switch result {
        case .value, .written(.put): return KvResponse(id: random.number(), result, version: random.number())
        default: return KvResponse(id: random.number(), result)
        }
    }

    @Test func requestsAreCodedAsTheGeneratedCodeDoes() throws {
        var random = Random(state: 1)
        for _ in 0..<300 {
            let requests = (0..<Int.random(in: 0..<5, using: &random)).map { _ in request(&random) }
            var wire = Flotilla_V1_SessionRequest()
            wire.requests = requests.map(\.wire)
            var frame = ByteWriter()
            KvFrames.append(requests, to: &frame)
            #expect(try Flotilla_V1_SessionRequest(serializedBytes: frame.bytes) == wire)
            let generated: [UInt8] = try wire.serializedBytes()
            for bytes in [frame.bytes, generated] {
                let found = try bytes.withUnsafeBytes { try KvFrames.requests(in: $0) }
                #expect(found.requests == requests)
                #expect(found.unknown.isEmpty)
            }
        }
    }

    @Test func answersAreCodedAsTheGeneratedCodeDoes() throws {
        var random = Random(state: 2)
        for _ in 0..<300 {
            let responses = (0..<Int.random(in: 0..<5, using: &random)).map { _ in response(&random) }
            var wire = Flotilla_V1_SessionResponse()
            wire.responses = responses.map(\.wire)
            var frame = ByteWriter()
            KvFrames.append(responses, to: &frame)
            #expect(try Flotilla_V1_SessionResponse(serializedBytes: frame.bytes) == wire)
            let generated: [UInt8] = try wire.serializedBytes()
            for bytes in [frame.bytes, generated] {
                #expect(try bytes.withUnsafeBytes { try KvFrames.responses(in: $0) } == responses)
            }
        }
    }

    /// Two bytes each would become two hundred.
    @Test func stepsAreCountedBeforeTheyAreMade() throws {
        func frame(_ steps: Int) -> [UInt8] {
            let empty: [UInt8] = [0x12, 0]
            let body = (0..<steps).flatMap { _ in empty }
            func length(_ count: Int) -> [UInt8] {
                [UInt8(count & 0x7F) | 0x80, UInt8(count >> 7 & 0x7F) | 0x80, UInt8(count >> 14)]
            }
            let request = [0x92, 1] + length(body.count) + body
            return [0x0A] + length(request.count) + request
        }
        #expect(try frame(1_000).withUnsafeBytes { try KvFrames.requests(in: $0) }.unknown.count == 1)
        #expect(throws: CodingError.self) {
            try frame(200_000).withUnsafeBytes { try KvFrames.requests(in: $0) }
        }
    }

    /// From a newer client, or from one who tries.
    @Test func whatIsUnusualIsReadAsTheGeneratedCodeReadsIt() throws {
        // An operation that this program doesn't know, with a field that it doesn't know either.
        var frame = ByteWriter()
        frame.bytes = [0x0A, 7, 0x08, 5, 0xA2, 0x06, 2, 0x08, 1]
        let found = try frame.bytes.withUnsafeBytes { try KvFrames.requests(in: $0) }
        #expect(found.requests.isEmpty)
        #expect(found.unknown == [5])
        // Two operations: the last one counts.
        frame.bytes = [0x0A, 12, 0x08, 5, 0x52, 3, 0x0A, 1, 65, 0x6A, 3, 0x0A, 1, 66]
        #expect(
            try frame.bytes.withUnsafeBytes { try KvFrames.requests(in: $0) }.requests == [
                KvRequest(id: 5, .write(key: [66], .delete, nil))
            ])
    }

    @Test func damagedFramesAreRefused() throws {
        var random = Random(state: 3)
        for _ in 0..<2_000 {
            var frame = ByteWriter()
            KvFrames.append([request(&random)], to: &frame)
            for _ in 0..<3 where !frame.bytes.isEmpty {
                frame.bytes[Int.random(in: 0..<min(frame.bytes.count, 40), using: &random)] = UInt8(
                    truncatingIfNeeded: random.next())
            }
            let isReadable = (try? Flotilla_V1_SessionRequest(serializedBytes: frame.bytes)) != nil
            let found = try? frame.bytes.withUnsafeBytes { try KvFrames.requests(in: $0) }
            // Whatever the generated code takes is taken; beyond that, only what doesn't change the meaning.
            if isReadable { #expect(found != nil) }
        }
    }

    @Test func raftFramesAreCodedAsTheGeneratedCodeDoes() throws {
        var random = Random(state: 4)
        // That of the frame before, which leaves no trace.
        var heard = RaftFrame.Sender()
        for _ in 0..<100 {
            let envelopes = (0..<Int.random(in: 0..<5, using: &random)).map { _ in
                RaftFrame.Envelope(
                    gid: GroupID(random.number()), isPiece: .random(using: &random),
                    isLastPiece: .random(using: &random))
            }
            let messages = envelopes.map { _ in random.bytes() }
            let sender = RaftFrame.Sender(
                clusterID: random.bytes(16), address: Bool.random(using: &random) ? "" : "host:\(random.number(9))")
            var frame = ByteWriter()
            for (envelope, message) in zip(envelopes, messages) {
                envelope.append(to: &frame, expecting: .random(in: 0..<20_000, using: &random)) { $0.bytes += message }
            }
            sender.append(to: &frame)
            let wire = try Flotilla_V1_RaftFrame(serializedBytes: frame.bytes)
            #expect(wire.clusterID.array == sender.clusterID)
            #expect(wire.fromAddress == sender.address)
            #expect(wire.envelopes.map(\.message.array) == messages)
            let generated: [UInt8] = try wire.serializedBytes()
            for bytes in [frame.bytes, generated] {
                var found: [(envelope: RaftFrame.Envelope, message: [UInt8])] = []
                try bytes.withUnsafeBytes { try RaftFrame.read($0, sender: &heard) { found.append(($0, Array($1))) } }
                #expect(heard == sender)
                #expect(found.map(\.envelope) == envelopes)
                #expect(found.map(\.message) == messages)
            }
        }
    }
}
