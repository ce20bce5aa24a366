import Engines
import FlotillaSharding
import FlotillaSystem
import Foundation
import Keyspace
import RaftLog

/// What a put costs the replica that leads, without network, other replicas and threads: the driver, the log, the machine
/// and the engine, one after the other in one thread.
///
///     test-tool write-cost ENGINE [WRITES] [BATCH] [VALUE-BYTES] [SESSIONS]
///
/// Prints one line of JSON. Allocations are counted if scripts/benchmarks/allocation-counter.c is preloaded; syncs
/// are left out, since they cost time and nothing else.
struct WriteCost {
    var engine = EngineName.rocksdb
    var writes = 100_000
    var batch = 32
    var valueBytes = 256
    var sessions = 1

    private static let shardCount = 8

    struct Figures: Codable {
        var engine: String
        var batch: Int
        var microseconds: Double
        /// Of the whole, what the engine takes to write the batches.
        var engineMicroseconds: Double
        var allocations: Double?
    }

    init(_ words: [String]) throws {
        func number(_ place: Int, _ usual: Int) throws -> Int {
            guard words.count > place else { return usual }
            guard let number = Int(words[place]), number > 0 else { throw Mistake("\(words[place]) is no number") }
            return number
        }
        if let name = words.first {
            guard let kind = EngineName(rawValue: name) else { throw Mistake("there is no engine \(name)") }
            engine = kind
        }
        writes = try number(1, writes)
        batch = try number(2, batch)
        valueBytes = try number(3, valueBytes)
        sessions = try number(4, sessions)
    }

    struct Mistake: Error, CustomStringConvertible {
        var description: String
        init(_ description: String) { self.description = description }
    }

    func run() throws -> Figures {
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent("write-cost-\(getpid())").path
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var replica = try Replica(try engine.open(directory))
        // Closing writes the other engines' buffered rows. RocksDB would add a flush, which is background work.
        defer { if engine != .rocksdb { try? replica.engine.close() } }
        for shard in 0..<Self.shardCount {
            let epoch = ShardEpoch(shard: ShardID(clamping: shard), epoch: 1)
            try replica.execute([GroupCommand.adopt(epoch, shardCount: Self.shardCount).encoded])
        }
        var random = SystemRandomNumberGenerator()
        let tokens = (0..<sessions).map { _ in (0..<16).map { _ in UInt8.random(in: 0...255, using: &random) } }
        var sequence: UInt64 = 0
        let value = [UInt8](repeating: 0x76, count: valueBytes)
        func payloads() -> [[UInt8]] {
            (0..<batch).map { number in
                sequence += 1
                let stamp = SessionStamp(
                    token: tokens[number % sessions], end: replica.now + 3_600_000, sequence: sequence,
                    lowestUnanswered: max(1, sequence - UInt64(min(Int(sequence) - 1, 2 * batch))))
                let key = Array("key\(UInt64.random(in: 0..<100_000, using: &random))".utf8)
                return GroupCommand.write(key: key, .put(value: value), stamp).proposal
            }
        }
        // The first make families and caches.
        for _ in 0..<50 { try replica.execute(payloads()) }
        replica.engineTime = .zero
        let clock = ContinuousClock()
        var time = Duration.zero
        var allocations: UInt64 = 0
        for _ in 0..<max(1, writes / batch) {
            let commands = payloads()
            let (start, before) = (clock.now, AllocationCounter.count ?? 0)
            try replica.execute(commands)
            time += clock.now - start
            allocations += (AllocationCounter.count ?? 0) - before
        }
        let done = Double(max(1, writes / batch) * batch)
        return Figures(
            engine: engine.rawValue, batch: batch, microseconds: time / .microseconds(1) / done,
            engineMicroseconds: replica.engineTime / .microseconds(1) / done,
            allocations: AllocationCounter.count.map { _ in Double(allocations) / done })
    }
}

/// The only member of its group, so it leads, and commits what it has written.
private struct Replica {
    let engine: any StorageEngine
    private let families: FamilyTable
    private var driver: ReplicaDriver
    private var storage: GroupStorage<GroupMachine>
    private(set) var now: Milliseconds = 1_800_000_000_000
    var engineTime = Duration.zero

    init(_ engine: any StorageEngine) throws {
        self.engine = engine
        families = try FamilyTable(engine: engine)
        let layout = try families.layout(of: 100)
        let incarnation = Incarnation(high: 1, low: 1)
        let member = Member(id: ReplicaID(0), address: "a:1", incarnation: incarnation, standing: .voter)
        var batch = WriteBatch()
        BootstrapRecord(clusterID: [], gid: 100, membership: Membership(members: [member])).write(
            to: layout, in: &batch)
        try engine.write(batch, durability: .buffered)
        let view = try engine.snapshot()
        defer { view.close() }
        let (storage, state) = try GroupStorage.open(layout, machine: GroupMachine(), in: view)
        self.storage = storage
        driver = ReplicaDriver(
            id: ReplicaID(0), incarnation: incarnation, configuration: ReplicaDriver.Configuration(), state: state,
            seed: 1,
            now: now)
        while !driver.core.hasCommittedInTerm {
            now += 100
            driver.observe(wall: now, now: now)
            driver.tick(now: now)
            try work()
        }
    }

    /// Proposes them together, and goes on until all are applied.
    mutating func execute(_ payloads: [[UInt8]]) throws {
        now += 1
        driver.observe(wall: now, now: now)
        for (token, payload) in payloads.enumerated() {
            if case .failure(let refusal) = driver.propose(payload, token: UInt64(token) + 1, isUrgent: false, now: now)
            {
                throw WriteCost.Mistake("a proposal was refused: \(refusal)")
            }
        }
        let answers = try work()
        guard answers == payloads.count else {
            throw WriteCost.Mistake("\(answers) answers to \(payloads.count) writes")
        }
    }

    @discardableResult
    private mutating func work() throws -> Int {
        var answers = 0
        while let request = driver.effects(now: now).write {
            let view = try engine.snapshot()
            var batch = StorageBatch(view: view) { [families] () throws(EngineError) in try families.take() }
            let outcome = try storage.execute(request, in: &batch)
            view.close()
            let start = ContinuousClock.now
            try engine.write(batch.batch, durability: .buffered)
            engineTime += ContinuousClock.now - start
            for answer in outcome.replies {
                if case .refused(let refusal) = answer.reply { throw WriteCost.Mistake("refused: \(refusal)") }
            }
            answers += outcome.replies.count
            driver.completed(outcome.completion)
        }
        return answers
    }
}

func runWriteCost(_ arguments: [String]) {
    do {
        let figures = try WriteCost(arguments).run()
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        print(String(decoding: try encoder.encode(figures), as: UTF8.self))
    } catch {
        FileHandle.standardError.write(Data("write-cost: \(error)\n".utf8))
        exit(1)
    }
}
