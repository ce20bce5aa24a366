/// What one round of a cell measured on one engine.
package struct RoundResult: Sendable, Codable {
    /// One for each call.
    package var latencies = Latencies()
    /// Keys that the calls touched.
    package var keys = 0
    /// Bytes of keys and values that were written; 0 for reads.
    package var userBytes = 0
    /// Time in calls, with the sync that ends a round of buffered writes.
    package var busyNanoseconds: UInt64 = 0
    package var cpuNanoseconds: UInt64 = 0
    package var writtenBytes: UInt64 = 0
    package var syscallBytes: UInt64 = 0
    package var allocations: UInt64?
    /// At the end of the round.
    package var anonymousBytes: UInt64 = 0
    package var diskBytes: UInt64 = 0
    package var loadedDiskBytes: UInt64?
    package var timeline: Timeline?
    /// Latencies of somebody else meanwhile, by name.
    package var beside: [String: Latencies] = [:]
    /// Other numbers; the median over the rounds is shown.
    package var figures: [Figure] = []

    package init() {}

    var keysPerSecond: Double {
        busyNanoseconds == 0 ? 0 : Double(keys) / (Double(busyNanoseconds) / 1_000_000_000)
    }
}

/// What a report keeps of each round, to show the spread.
struct RoundSummary: Sendable, Codable, Equatable {
    let keysPerSecond: Double
    let millisecondsPerCall: Double
    let p99Microseconds: Double
    let syscallBytesPerUserByte: Double?
    /// Keys per second of wall time in consecutive slices. Empty for workloads that are not timed continuously.
    let timeline: [Double]

    init(_ round: RoundResult) {
        keysPerSecond = round.keysPerSecond
        millisecondsPerCall = Double(round.busyNanoseconds) / 1e6 / Double(max(1, round.latencies.count))
        p99Microseconds = round.latencies.microseconds(percentile: 99)
        syscallBytesPerUserByte = round.userBytes > 0 ? Double(round.syscallBytes) / Double(round.userBytes) : nil
        timeline = round.timeline?.keysPerSecond ?? []
    }
}

/// A number with its name and unit.
package struct Figure: Sendable, Codable, Equatable {
    package var name: String
    package var value: Double
    package var unit: String

    package init(name: String, value: Double, unit: String) {
        self.name = name
        self.value = value
        self.unit = unit
    }
}
