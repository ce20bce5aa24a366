public import Client
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc
internal import Histogram
internal import Synchronization

/// Concurrent callers against a cluster: in a closed loop, or at a rate of their own.
public struct ClusterBench: Sendable {
    /// What callers do.
    public typealias Work = OperationMix

    public var work: Work = .put
    public var clients = 16
    public var valueBytes = 256
    /// Keys are drawn from this many.
    public var keySpace = 100_000
    /// How much more often some keys are drawn than others: the exponent of Zipf's distribution; 0: all alike.
    public var skew: Double = 0
    /// Operations a second of all callers together, begun when they are due and not when the last was answered; `nil`: as
    /// fast as answers come. What has to wait for a caller counts from when it was due, so a system that stands still for a
    /// while is seen to keep everybody waiting who would have come meanwhile.
    public var rate: Double?
    /// Stop after this many operations, or
    public var count: Int?
    /// after this long.
    public var seconds: Double = 10
    /// Operations before anything is counted.
    public var warmupSeconds: Double = 1
    /// Server processes whose CPU time is read.
    public var serverPIDs: [Int32] = []

    /// Use the keys that `load` has written, and random values. Otherwise gets use at most 20,000 keys.
    package var usesDataSet: Bool = false
    /// Otherwise consecutive keys of the data set lie in different shards.
    package var usesHashTags: Bool = true
    /// Keys whose number is a multiple of this are written with a TTL.
    package var ttlInterval: Int?
    package var seed: UInt64 = 0
    package var reportsHistogram: Bool = false

    public init() {}

    private struct MissingKey: Error, CustomStringConvertible {
        let description: String = "a key is missing; run --work load with the same --key-space first"
    }

    /// A divisor of `OperationGenerator.keysPerTag` that keeps a transaction below etcd's limit of 1.5 MiB.
    private var keysPerBatch: Int { [OperationGenerator.keysPerTag, 10].first { $0 * valueBytes <= 1 << 20 } ?? 1 }

    /// What a run measured.
    public struct Result: Sendable, Encodable {
        public var work: String
        public var clients: Int
        public var valueBytes: Int
        public var operations: Int
        public var errors: Int
        public var firstError: String?
        /// Operations that were due and had not begun when time was up: the latencies say nothing of them. `nil`: there was no
        /// rate.
        public var notBegun: Int?
        public var seconds: Double
        public var operationsPerSecond: Double
        /// Milliseconds.
        public var p50: Double
        public var p99: Double
        public var p999: Double
        public var max: Double
        /// CPU milliseconds of the servers for 1,000 operations (so: microseconds for each); `nil`: none runs here, or one has ended.
        public var serverCPUPerThousand: Double?
        public var clientCPUPerThousand: Double
        package var watch: WatchBench.Result?
        var histogram: LatencyCounts?
    }

    /// Alternating nanoseconds and counts, and the sum of all latencies. `bench engines` merges them over rounds.
    struct LatencyCounts: Sendable, Encodable {
        var pairs: [UInt64] = []
        var total: UInt64 = 0

        fileprivate init(microseconds histogram: Histogram<UInt64>) {
            for entry in histogram.recordedValues() {
                pairs += [entry.value * 1_000, entry.count]
                total += entry.value * 1_000 * entry.count
            }
        }
    }

    private struct Caller: Sendable {
        var latencies: [UInt64] = []
        var operations: Int = 0
        var errors = 0
        var firstError: String?
    }

    public func run(_ client: FlotillaClient, progress: (@Sendable (Int) -> Void)? = nil) async -> Result {
        await run(on: FlotillaTarget(client), progress: progress)
    }

    package func run(on client: any BenchTarget, progress: (@Sendable (Int) -> Void)?) async -> Result {
        let count: Int? = work == .load ? (keySpace - 1) / keysPerBatch + 1 : count
        if work != .put, !usesDataSet { await preload(client) }
        if warmupSeconds > 0, count == nil {
            let end = ContinuousClock.now + .seconds(warmupSeconds)
            // With the same seed, it would cache exactly the keys that are read next.
            var warmup: ClusterBench = self
            warmup.seed = ~seed
            _ = await warmup.drive(client, until: end, Schedule(nil, rate: rate), progress: nil)
        }
        let serverBefore = cpuMicroseconds(serverPIDs)
        let clientBefore = cpuMicroseconds([getpid()])
        let start = ContinuousClock.now
        let end = start + .seconds(count == nil ? seconds : 1e8)
        let callers = await drive(client, until: end, Schedule(count, rate: rate), progress: progress)
        var elapsed = (ContinuousClock.now - start) / .seconds(1)
        // Callers go once nothing more will be due.
        if rate != nil, count == nil { elapsed = Swift.max(elapsed, seconds) }
        let longest: UInt64 = 600_000_000
        var histogram = Histogram<UInt64>(highestTrackableValue: longest, numberOfSignificantValueDigits: .three)
        var operations = 0
        for caller in callers {
            for latency in caller.latencies { histogram.record(Swift.min(latency, longest)) }
            operations += caller.operations
        }
        func percentile(_ value: Double) -> Double { Double(histogram.valueAtPercentile(value)) / 1000 }
        let thousands = Double(Swift.max(1, operations)) / 1000
        func taken(by pids: [Int32], since before: Int?) -> Double? {
            guard let before, let now = cpuMicroseconds(pids) else { return nil }
            return Double(now - before) / 1000 / thousands
        }
        let errors = callers.reduce(0) { $0 + $1.errors }
        let notBegun = count == nil ? rate.map { Swift.max(0, Int($0 * seconds) - operations - errors) } : nil
        return Result(
            work: work.rawValue, clients: clients, valueBytes: valueBytes, operations: operations, errors: errors,
            firstError: callers.compactMap(\.firstError).first, notBegun: notBegun,
            seconds: elapsed, operationsPerSecond: Double(operations) / elapsed, p50: percentile(50),
            p99: percentile(99), p999: percentile(99.9), max: Double(histogram.max) / 1000,
            serverCPUPerThousand: serverPIDs.isEmpty ? nil : taken(by: serverPIDs, since: serverBefore),
            clientCPUPerThousand: taken(by: [getpid()], since: clientBefore) ?? 0,
            histogram: reportsHistogram ? LatencyCounts(microseconds: histogram) : nil)
    }

    /// Which operation is next, and when.
    private final class Schedule: Sendable {
        private let begun = Atomic<Int>(0)
        private let count: Int?
        private let rate: Double?
        private let start = ContinuousClock.now

        init(_ count: Int?, rate: Double?) { (self.count, self.rate) = (count, rate) }

        /// When the next operation is due: now, if there is no rate; `nil`: that were all.
        func next() -> (number: Int, due: ContinuousClock.Instant)? {
            let number = begun.add(1, ordering: .relaxed).oldValue
            if let count, number >= count { return nil }
            guard let rate else { return (number, .now) }
            return (number, start + .seconds(Double(number) / rate))
        }
    }

    /// Gets should find something.
    private func preload(_ client: any BenchTarget) async {
        let keys = Swift.min(keySpace, 20_000)
        await withTaskGroup(of: Void.self) { group in
            for worker in 0..<64 {
                group.addTask {
                    let value = [UInt8](repeating: UInt8(ascii: "v"), count: valueBytes)
                    for key in stride(from: worker, to: keys, by: 64) {
                        try? await client.put(self.write(key, value), caller: worker)
                    }
                }
            }
        }
    }

    func key(_ number: Int) -> [UInt8] {
        usesDataSet ? OperationGenerator.key(number, hasTag: usesHashTags) : Array("bench:\(number)".utf8)
    }

    private func write(_ number: Int, _ value: [UInt8]) -> BenchWrite {
        BenchWrite(key: key(number), value: value, hasTTL: ttlInterval.map(number.isMultiple(of:)) ?? false)
    }

    private func drive(
        _ client: any BenchTarget, until end: ContinuousClock.Instant, _ schedule: Schedule,
        progress: (@Sendable (Int) -> Void)?
    ) async -> [Caller] {
        let done = Counter()
        let ticker = progress.map { progress in
            Task {
                while !Task.isCancelled {
                    try? await Task.sleep(for: .seconds(1))
                    progress(done.value)
                }
            }
        }
        defer { ticker?.cancel() }
        return await withTaskGroup(of: Caller.self) { group in
            for number in 0..<clients {
                group.addTask(executorPreference: FlotillaClient.executor()) {
                    await FlotillaClient.$caller.withValue(number) {
                        await self.call(client, number, until: end, schedule, done)
                    }
                }
            }
            var callers: [Caller] = []
            for await caller in group { callers.append(caller) }
            return callers
        }
    }

    private final class Counter: Sendable {
        private let count = Atomic<Int>(0)
        var value: Int { count.load(ordering: .relaxed) }
        func add(_ operations: Int) { count.add(operations, ordering: .relaxed) }
    }

    private func call(
        _ client: any BenchTarget, _ number: Int, until end: ContinuousClock.Instant, _ schedule: Schedule,
        _ done: Counter
    ) async -> Caller {
        var caller = Caller()
        let fixedValue: [UInt8]? = usesDataSet ? nil : [UInt8](repeating: UInt8(ascii: "v"), count: valueBytes)
        var workload: OperationGenerator = OperationGenerator(
            work, keyCount: work == .put || usesDataSet ? keySpace : Swift.min(keySpace, 20_000), skew: skew,
            scatters: usesDataSet, seed: seed &* 1_024 &+ UInt64(number))
        while let (turn, start) = schedule.next(), start < end, !Task.isCancelled {
            if rate != nil {
                if start > .now { try? await Task.sleep(until: start, clock: .continuous) }
                // What is due by now and can't begin any more is `notBegun`.
                if ContinuousClock.now >= end { break }
            }
            var operations: Int = 1
            do {
                if work == .load {
                    let keys: Range<Int> = (turn * keysPerBatch..<keySpace).prefix(keysPerBatch)
                    try await client.load(keys.map { write($0, workload.value(bytes: valueBytes)) }, caller: number)
                    operations = keys.count
                } else {
                    try await perform(workload.next(), on: client, caller: number) {
                        fixedValue ?? workload.value(bytes: valueBytes)
                    }
                }
                caller.operations += operations
                caller.latencies.append(UInt64(Swift.max(0, (ContinuousClock.now - start) / .microseconds(1))))
            } catch {
                caller.errors += 1
                if caller.firstError == nil { caller.firstError = (error as? ClientError)?.message ?? "\(error)" }
                if work == .load { break }
            }
            done.add(operations)
        }
        return caller
    }

    private func perform(
        _ operation: OperationGenerator.Operation, on target: any BenchTarget, caller: Int, value: () -> [UInt8]
    )
        async throws
    {
        var isFound: Bool = true
        switch operation {
        case .get(let number): isFound = try await target.get(key(number), caller: caller)
        case .put(let number): try await target.put(write(number, value()), caller: caller)
        case .readModifyWrite(let number):
            isFound = try await target.get(key(number), caller: caller)
            try await target.put(write(number, value()), caller: caller)
        case .scan(let numbers):
            // Without an end, etcd would count all later keys.
            isFound = try await target.scan(
                from: key(numbers.lowerBound), to: key(numbers.upperBound), limit: numbers.count, caller: caller)
        case .insert(let number, let suffix):
            try await target.put(
                BenchWrite(key: key(number) + Array(":\(suffix)".utf8), value: value()), caller: caller)
        }
        if !isFound, usesDataSet { throw MissingKey() }
    }
}

/// User and system time of processes, in microseconds; `nil`: one of them is gone.
func cpuMicroseconds(_ pids: [Int32]) -> Int? {
    let ticks = pids.compactMap { ProcessStat($0)?.ticks }
    return ticks.count == pids.count ? ticks.reduce(0, +) * 1_000_000 / sysconf(Int32(_SC_CLK_TCK)) : nil
}

/// The processes on this machine that serve one of the addresses, and the hosts that have started them.
public func findServerPIDs(_ addresses: Set<String>) -> [Int32] {
    func arguments(of pid: Int32) -> [String] {
        let data = FileManager.default.contents(atPath: "/proc/\(pid)/cmdline") ?? Data()
        return String(decoding: data, as: UTF8.self).split(separator: "\0").map(String.init)
    }
    let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []
    let replicas = names.compactMap { Int32($0) }.filter { pid in
        let words = arguments(of: pid)
        let serves = words.contains("serve") || words.first.map { $0.hasSuffix("server") } == true
        return serves
            && words.contains { word in
                word.split(whereSeparator: { $0 == "," || $0 == "=" }).contains { addresses.contains(String($0)) }
            }
    }
    let parents = Set(replicas.compactMap { ProcessStat($0)?.parent })
    return replicas + parents.filter { arguments(of: $0).dropFirst().first == "start" }.sorted()
}
