package import Keyspace
package import RaftLog

/// Derives the rate of a copy's current step from repeated node statuses.
package struct CopyEstimate: Sendable {
    /// Short, so that the estimate follows a change of priority.
    private static let window: Milliseconds = 10_000

    private var samples: [(time: Milliseconds, bytes: UInt64)] = []
    /// Of the slowest node; `nil` while no node copies.
    package private(set) var step: NodeStatus.CopyStep?

    package init() {}

    /// - Parameter steps: what the source's and the target's nodes report about one migration.
    package mutating func record(_ steps: [NodeStatus.CopyStep], now: Milliseconds) {
        let slowest = steps.filter { $0.totalBytes > 0 }.min {
            ($0.kind.rawValue, $0.doneBytes) < ($1.kind.rawValue, $1.doneBytes)
        }
        if slowest?.kind != step?.kind || slowest?.doneBytes ?? 0 < step?.doneBytes ?? 0 { samples = [] }
        step = slowest
        if let slowest { samples.append((now, slowest.doneBytes)) }
        while samples.count > 2, samples[0].time + Self.window < now { samples.removeFirst() }
    }

    /// `nil` until the step has been seen twice.
    package var bytesPerSecond: UInt64? {
        guard let first = samples.first, let last = samples.last, last.time > first.time else { return nil }
        return (last.bytes - first.bytes) &* 1_000 / (last.time - first.time)
    }
}
