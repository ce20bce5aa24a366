internal import Bytes
internal import Client
internal import Histogram
package import Keyspace
internal import Synchronization

/// Measures the time from sending a put to each of its events. The put's value starts with its send time.
package final class WatchBench: BenchTarget {
    package struct Result: Sendable, Encodable {
        package let watchers: Int
        package let events: UInt64
        /// In milliseconds.
        package let p50: Double
        package let p99: Double
    }

    package static let valueBytesMin: Int = 8
    private static let microsecondsMax: UInt64 = 600_000_000
    /// For the events of the last puts.
    private static let drainTime: Duration = .milliseconds(500)

    private let store: any BenchTarget
    private let origin: ContinuousClock.Instant = .now
    /// Earlier puts belong to the warm-up.
    private let countsFrom: Atomic<UInt64> = Atomic(.max)
    private let latencies: Mutex<Histogram<UInt64>> = Mutex(
        Histogram(highestTrackableValue: microsecondsMax, numberOfSignificantValueDigits: .three))

    package init(_ store: any BenchTarget) { self.store = store }

    private var microseconds: UInt64 { UInt64((ContinuousClock.now - origin) / .microseconds(1)) }

    /// Runs `bench` once all watchers have started. Without a prefix, each watches one key. Throws if a watch fails.
    package func run(_ bench: ClusterBench, watchers: Int, prefix: [UInt8]?, progress: (@Sendable (Int) -> Void)?)
        async throws -> ClusterBench.Result
    {
        let (starts, started) = AsyncStream<Void>.makeStream()
        return try await withThrowingTaskGroup(of: ClusterBench.Result.self) { tasks in
            defer { tasks.cancelAll() }
            for number in 0..<watchers {
                tasks.addTask(executorPreference: FlotillaClient.executor()) { [self] in
                    var isFirst = true
                    try await watch(prefix.map { .prefix($0) } ?? .key(bench.key(number % bench.keySpace))) { values in
                        if exchange(&isFirst, with: false) { started.yield() }
                        record(values)
                    }
                    throw ClientError(.unavailable, "the server has ended a watch")
                }
            }
            tasks.addTask { [self] in
                for await _ in starts.prefix(watchers) {}
                try Task.checkCancellation()
                let warmup = bench.count == nil ? UInt64(bench.warmupSeconds * 1e6) : 0
                countsFrom.store(microseconds + warmup, ordering: .relaxed)
                var result = await bench.run(on: self, progress: progress)
                try await Task.sleep(for: Self.drainTime)
                result.watch = latencies.withLock {
                    Result(
                        watchers: watchers, events: $0.totalCount, p50: Double($0.valueAtPercentile(50)) / 1_000,
                        p99: Double($0.valueAtPercentile(99)) / 1_000)
                }
                return result
            }
            guard let result = try await tasks.next() else { throw CancellationError() }
            return result
        }
    }

    private func record(_ values: [ArraySlice<UInt8>]) {
        let (now, first) = (microseconds, countsFrom.load(ordering: .relaxed))
        latencies.withLock { histogram in
            for value in values {
                guard let sent = value.withUnsafeBytes({ bigEndianNumber($0) }), first <= sent, sent <= now else {
                    continue
                }
                histogram.record(min(now - sent, Self.microsecondsMax))
            }
        }
    }

    package func put(_ write: BenchWrite, caller: Int) async throws {
        var stamped = write
        stamped.value.withUnsafeMutableBytes { $0.storeBytes(of: microseconds.bigEndian, as: UInt64.self) }
        try await store.put(stamped, caller: caller)
    }

    package func get(_ key: [UInt8], caller: Int) async throws -> Bool { try await store.get(key, caller: caller) }

    package func scan(from start: [UInt8], to end: [UInt8], limit: Int, caller: Int) async throws -> Bool {
        try await store.scan(from: start, to: end, limit: limit, caller: caller)
    }

    package func load(_ writes: [BenchWrite], caller: Int) async throws {
        try await store.load(writes, caller: caller)
    }

    package func watch(_ target: WatchTarget, receive: ([ArraySlice<UInt8>]) -> Void) async throws {
        try await store.watch(target, receive: receive)
    }
}
