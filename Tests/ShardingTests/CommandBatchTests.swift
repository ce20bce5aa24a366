import Bytes
import FlotillaDataModel
import FlotillaRESP
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

@Suite struct CommandBatchTests {
    private func group() throws -> MachineBench<GroupMachine> {
        let bench = try MachineBench.group()
        try bench.run(.activateVersion(activationOfVersion3))
        return bench
    }

    private func batch(_ commands: [any KeyCommand]) -> CommandBatch {
        CommandBatch(Transaction([commands[0]]), rest: commands.dropFirst().map { Transaction([$0]) })
    }

    private func withoutVersions(_ results: some Sequence<CommandResult>) -> [CommandResult] {
        results.map { if case .value(let value, let expiry, _) = $0 { .value(value, end: expiry) } else { $0 } }
    }

    private func randomTransaction(_ random: inout SplitMix64) -> Transaction {
        let key = bytes("k\(random.next() % 12)")
        let large = [UInt8](repeating: 1, count: Int(random.next() % 1_500))
        let choices: [[any KeyCommand]] = [
            [GetString(key)], [GetString(key), GetString(key)], [KeyStep(key, .set(value: large))],
            [KeyStep(key, .set(value: bytes("1"), .lasts(500)))],
            [KeyStep(key, .add(2))], [KeyStep(key, .append(bytes("0")))],
            [KeyStep(key, .delete()), KeyStep(key, .set(value: [], if: .absent))],
        ]
        return Transaction(choices[Int(random.next() % 7)], isAllOrNothing: random.next() % 10 == 0)
    }

    /// Runs a proxy's queue against a group with frozen shards, lost responses and restarts.
    @Test(arguments: 1...20 as ClosedRange<UInt64>) func pipelineEqualsSequentialExecution(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let (reference, bench) = (try group(), try group())
        var queue = CommandQueue(isProxy: true)
        var expected: [[CommandResult]] = []
        for number in 0..<200 {
            let transaction = randomTransaction(&random)
            queue.append(transaction, session: nil, number: number)
            if case .transacted(let outcome) = try reference.run(.execute(CommandBatch(transaction), nil)) {
                expected.append(withoutVersions(outcome.answers))
            }
        }
        let map = ShardMap(
            number: 1, clusterID: [1], groups: [7: .init(addresses: []), 8: .init(addresses: [])],
            shards: Array(repeating: .init(gid: 7, epoch: 1), count: 4))
        let session = TestSession(1, end: bench.now + 60_000)
        var found: [[CommandResult]] = []
        var rounds: UInt64 = 0
        while queue.canStartRound, rounds < 1_000 {
            rounds += 1
            let frozen = ShardEpoch(shard: ShardID(clamping: random.next() % 4), epoch: rounds + 1)
            if random.next() % 3 == 0 { try bench.run(.freeze(frozen, to: 8)) }
            var requests: [CommandQueue.Request] = []
            queue.startRound(in: .init(map: map, ledGroup: 7, logsBatches: seed % 4 != 0)) { _, request in
                requests.append(request)
                return random.next() % 5 != 0
            }
            for (index, request) in requests.enumerated() {
                func attempt() throws -> CommandOutcome? {
                    if request.batch.isRead {
                        let read = try bench.reader.read(request.batch, shardCount: 4, mayWait: false) { nil }
                        return if case .done(let outcome) = read { outcome } else { nil }
                    }
                    let reply = try bench.run(
                        .execute(request.batch, request.forwards ? session.stamp(rounds, lowest: rounds) : nil))
                    return if case .transacted(let outcome) = reply { outcome } else { nil }
                }
                var outcome = try attempt()
                if request.forwards, outcome == nil || random.next() % 2 == 0 {
                    try bench.run(.unfreeze(frozen))
                    try bench.restart()
                    outcome = try attempt()
                }
                let result = outcome.map(Result.success) ?? .failure(KvError(.busy, "frozen"))
                for case .executed(let number, let outcome, let range) in queue.finish(index, result) {
                    #expect(number == found.count)
                    found.append(withoutVersions(outcome.answers[range]))
                }
            }
            try bench.run(.unfreeze(frozen))
        }
        #expect(found.count == 200 && found == expected && queue.payloadBytes == 0)
        #expect(seed % 4 == 0 || rounds < 120)
    }

    @Test func batchStopsBeforeAnInvalidTransaction() throws {
        let bench = try group()
        let reply = try bench.run(.execute(batch(["a", "", "b"].map { KeyStep(bytes($0), .add(1)) }), nil))
        #expect(reply == .transacted(CommandOutcome([.number(1)], time: bench.now)))
        #expect(try bench.get("b") == nil)
    }

    @Test func largeResultsEndABatch() throws {
        let bench = try group()
        let gets: [any KeyCommand] = Array(repeating: GetString([1]), count: 100)
        let set = KeyStep([1], .set(value: [UInt8](repeating: 0, count: 600_000)))
        guard case .transacted(let written) = try bench.run(.execute(batch([set] + gets), nil)),
            case .done(let read) = try bench.reader.read(batch(gets), shardCount: 4, mayWait: false, clock: { nil })
        else { throw KvError(.internal, "refused") }
        #expect(written.answers.count == 3 && read.answers.count == 2)
    }

    @Test func noCommandStartsAfterAnUnknownOutcome() {
        var queue = CommandQueue(isProxy: true)
        for number in 0..<3 {
            queue.append(
                Transaction([number < 2 ? KeyStep([1], .delete()) : GetString([1])]), session: nil, number: number)
        }
        queue.startRound(in: .init(map: nil, ledGroup: nil, logsBatches: true)) { _, _ in true }
        var codes: [KvError.Code] = []
        for case .failed(_, _, let error) in queue.finish(0, .failure(KvError(.outcomeUnknown, ""))) {
            codes.append(error.code)
        }
        #expect(codes == [.outcomeUnknown, .outcomeUnknown, .busy] && !queue.canStartRound)
    }

    @Test func decodingEnforcesTheBatchRules() throws {
        let delete = Transaction([KeyStep([1], .delete())])
        for invalid in [
            CommandBatch(delete, rest: Array(repeating: delete, count: CommandBatch.countMax)),
            CommandBatch(delete, rest: [Transaction([KeyStep([1], .delete())], isAllOrNothing: true)]),
            batch([GetString([1]), KeyStep([1], .delete())]),
            batch([
                KeyStep([1], .delete()),
                KeyStep([1], .append([UInt8](repeating: 0, count: CommandBatch.payloadBytesMax))),
            ]),
        ] {
            var reader = ByteReader(ByteWriter.bytes(invalid.encode), place: "test")
            #expect(throws: CodingError.self) { try CommandBatch(from: &reader) }
        }
    }
}
