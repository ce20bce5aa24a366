import FlotillaDataModel
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

@Suite struct PlainPutTests {
    /// A prefix of exact time bounds changes no result, but sends an entry down the general path.
    @Test(arguments: 1...10 as ClosedRange<UInt64>) func equalsTheGeneralPath(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let (fast, general) = (try MachineBench.finalized(), try MachineBench.finalized())
        let session = TestSession(1, end: fast.now + 600_000)
        var (plainCount, lists) = (0, Set<String>())
        for step in UInt64(1)...300 {
            fast.now += random.next() % 20
            general.now = fast.now
            let name = random.next() % 30 == 0 ? String(repeating: "k", count: 600) : "k\(random.next() % 6)"
            let (key, value) = (bytes(name), [UInt8](repeating: UInt8(step % 256), count: Int(random.next() % 40)))
            // Two steps share a sequence number, so some are retries.
            let stamp = random.next() % 2 == 0 ? nil : session.stamp(step / 2 + 1, lowest: step / 2)
            let transactions = [
                Transaction(key: key, .put(value: value)), Transaction([KeyStep(key, .set(value: value))]),
                Transaction([KeyStep(key, .limit(.lasts(random.next() % 300)))]),
                Transaction([KeyStep(key, .delete())]),
                Transaction([try typed("rpush \(name) a b")]),
            ]
            let commands = transactions.map { GroupCommand.execute(CommandBatch($0), stamp) } + [.passTime]
            let choice = Int(random.next() % 6)
            if choice == 4 { lists.insert(name) }
            let payload = commands[choice].proposal
            let isPlain = PlainPut(encoded: payload) != nil
            let other = isPlain ? TimeBounds(exactly: fast.now).prefixing(payload) : payload
            if isPlain, PlainPut(encoded: other) == nil { plainCount += 1 }
            let replies = (try fast.apply([payload]), try general.apply([other]))
            // Only the general path removes the elements of a small replaced collection in the same entry.
            if isPlain, lists.contains(name) {
                for bench in [fast, general] { try bench.run(.passTime) }
                if (try? fast.record(of: name))?.type != .list { lists.remove(name) }
            }
            let hashes = (try fast.reader.hashes(0), try general.reader.hashes(0))
            try #require(replies.0 == replies.1 && hashes.0 == hashes.1, "step \(step)")
        }
        #expect(plainCount > 60)
    }
}
