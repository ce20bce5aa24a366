internal import Engines
internal import FlotillaSystem
internal import Synchronization

extension RoundRunner {
    /// Runs a YCSB mix on `plan.threads` clients. Their writes are buffered, and the round ends with a sync.
    func runMix(
        _ mix: OperationMix, _ loaded: Loaded, _ round: inout RoundResult, seed: UInt64, _ seconds: Double
    ) throws {
        let clients = Clients(loaded: loaded, mix: mix, skew: plan.skew, seed: seed)
        let meter = Meter.start()
        try runThreads(plan.threads, &round) { try clients.run($0, seconds: seconds) }
        if round.userBytes > 0 { try endWrites(loaded.subject, synced: false, &round) }
        meter.stop(&round)
    }

    /// Measures `plan.threads` readers while one more thread writes synced batches as fast as it can.
    func readWhileWriting(_ cell: Cell, _ loaded: Loaded, _ round: inout RoundResult, seed: UInt64, _ seconds: Double)
        throws
    {
        let readers = Clients(loaded: loaded, mix: .get, skew: plan.skew, seed: seed)
        var writes = RoundResult()
        var random = Randomness(seed)
        let meter = Meter.start()
        try runThreads(plan.threads, &round) {
            try readers.run($0, seconds: seconds)
        } meanwhile: {
            try writeBatches(cell, loaded, &writes, &random, seconds)
        }
        try endWrites(loaded.subject, synced: true, &writes)
        meter.stop(&round)
        round.userBytes = writes.userBytes
        round.beside = ["write batch": writes.latencies]
        round.figures = [Figure(name: "writer", value: writes.keysPerSecond, unit: "keys/s")]
    }

    /// Merges the threads' results. The round's time is the wall time until the last thread has finished.
    private func runThreads(
        _ count: Int, _ round: inout RoundResult, _ body: @escaping @Sendable (Int) throws -> RoundResult,
        meanwhile: () throws -> Void = {}
    ) throws {
        let outcomes = Mutex<[(result: Result<RoundResult, any Error>, end: UInt64)]>([])
        let start = nanosecondsNow()
        do {
            var threads: [HostThread] = []
            defer { for thread in threads { thread.join() } }
            for number in 0..<count {
                let thread = try HostThread(name: "client") {
                    let result = Result { try body(number) }
                    outcomes.withLock { $0.append((result, nanosecondsNow())) }
                }
                threads.append(thread)
            }
            try meanwhile()
        }
        for outcome in outcomes.withLock({ $0 }) {
            var part = try outcome.result.get()
            round.latencies.add(part.latencies)
            round.keys += part.keys
            round.userBytes += part.userBytes
            round.busyNanoseconds = outcome.end - start
            if let earlier = round.timeline { part.timeline?.add(earlier) }
            round.timeline = part.timeline
        }
    }
}

/// Executes the operations of `bench cluster` on an engine. Each read opens its own snapshot.
private final class Clients: Sendable {
    private let subject: any Subject
    private let data: Dataset
    private let mix: OperationMix
    private let skew: Double
    private let seed: UInt64
    /// An engine takes one writer at a time.
    private let writing: Mutex<Void> = Mutex(())

    init(loaded: RoundRunner.Loaded, mix: OperationMix, skew: Double, seed: UInt64) {
        (subject, data) = (loaded.subject, loaded.data)
        (self.mix, self.skew, self.seed) = (mix, skew, seed)
    }

    /// Counts every operation as one key, scans included, as YCSB does.
    func run(_ client: Int, seconds: Double) throws -> RoundResult {
        let seed = seed &+ UInt64(client)
        var operations = OperationGenerator(mix, keyCount: data.keys, skew: skew, scatters: true, seed: seed)
        var operation = operations.next()
        var random = Randomness(seed)
        var batch = PutBatch(count: 1, family: BenchFamily.data, data)
        var written = 0
        let writer = subject.writer()
        var round = RoundResult()
        try round.repeatCalls(seconds: seconds, perDraw: 1, keysPerCall: 1) {
            operation = operations.next()
            switch operation {
            case .get(let row): data.setKey(&batch.puts[0].key, row: row)
            case .scan(let rows): data.setKey(&batch.puts[0].key, row: rows.lowerBound)
            case .put(let row), .readModifyWrite(let row): written += batch.set(0, row: row, version: random.next())
            case .insert(let row, let suffix):
                written += batch.set(0, row: row, version: suffix)
                let spare = SourceRows.keyBytesMax + 1 - batch.puts[0].key.count
                withUnsafeBytes(of: suffix) { batch.puts[0].key += $0.prefix(spare) }
            }
        } _: { _ in
            switch operation {
            case .get: try get(batch.puts[0].key)
            case .scan(let rows): try scan(from: batch.puts[0].key, count: rows.count)
            case .readModifyWrite:
                try get(batch.puts[0].key)
                fallthrough
            case .put, .insert: try writing.withLock { _ in try writer.write(batch, synced: false) }
            }
        }
        round.userBytes = written
        return round
    }

    private func get(_ key: [UInt8]) throws {
        let view = try subject.view()
        defer { view.close() }
        guard try view.get(BenchFamily.data, key) != nil else { throw BenchError("a get missed an existing key") }
    }

    private func scan(from key: [UInt8], count: Int) throws {
        let view = try subject.view()
        defer { view.close() }
        guard try view.scan(BenchFamily.data, from: key, count: count) > 0 else {
            throw BenchError("a scan missed an existing key")
        }
    }
}
