internal import FlotillaTelemetry
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Which keys of a node are asked for most: one request in about 32 is looked at, in turns of ten seconds.
final class HotKeys: Sendable {
    private static let turn: UInt64 = 10_000
    private static let gapMax = 63
    /// On average.
    private static let gap = UInt64(gapMax + 1) / 2
    private static let keysMax = 128
    private static let shown = 16
    /// What comes up less often is chance.
    private static let countMin = 8

    private struct State {
        var current = FrequentItems(capacity: HotKeys.keysMax)
        /// The system's would cost a call to it.
        var random = SplitMix64(seed: .random(in: .min ... .max))
        var began: UInt64 = 0
        var last: [HotKey] = []

        /// Begins another turn once one is over.
        mutating func turn(_ now: UInt64) {
            guard now >= began + HotKeys.turn else { return }
            // Nothing has come for a while.
            let isStale = now >= began + 2 * HotKeys.turn
            last = isStale ? [] : HotKeys.rates(current, over: now - began)
            (current, began) = (FrequentItems(capacity: HotKeys.keysMax), now)
        }
    }

    private let state = Mutex(State())
    /// Requests until the next one is looked at.
    private let left = Atomic<Int>(0)

    func note(isWrite: Bool, _ key: () -> [UInt8]) {
        guard left.subtract(1, ordering: .relaxed).newValue <= 0 else { return }
        // Not every 32nd: clients do the same things in turn.
        left.store(state.withLock { Int.random(in: 1...Self.gapMax, using: &$0.random) }, ordering: .relaxed)
        let (now, key) = (HostClock.monotonic(), key())
        // What nobody can have written needn't be remembered.
        guard key.count <= Limits.keyBytesMax else { return }
        state.withLock { state in
            state.turn(now)
            state.current.note(key, isWrite: isWrite)
        }
    }

    var now: [HotKey] {
        state.withLock { state in
            state.turn(HostClock.monotonic())
            return state.last
        }
    }

    private static func rates(_ items: FrequentItems, over time: UInt64) -> [HotKey] {
        func rate(_ count: UInt64) -> Double { Double(count * gap) * 1_000 / Double(max(1, time)) }
        return items.top(shown).filter { $0.reads + $0.writes >= countMin }.map { item in
            HotKey(key: item.name, reads: rate(item.reads), writes: rate(item.writes))
        }
    }
}
