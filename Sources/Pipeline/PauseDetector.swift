internal import Synchronization

/// Notices that the process has not run for 2 s, in which its clients may have given up and written newer values.
///
///     running ──no tick for 2 s──> settling ──two more ticks──> running
///
/// While it is settling, the process reads what has arrived during the pause, including closes and cancellations. Whatever
/// it reads until then may be as old as the pause. Times are in `PipelineHost.nanoseconds`.
package final class PauseDetector: Sendable {
    private struct Pause {
        var (start, end): (UInt64, UInt64) = (0, 0)
        var ticksLeft: Int = 0
        /// With the settling.
        var nanoseconds: UInt64 = 0
        /// When the latest pause of `longNanoseconds` or more had settled.
        var longSettledAt: UInt64 = 0
    }

    package static let tickMilliseconds: UInt64 = 200
    /// The deadline of a forwarded command.
    static let longNanoseconds: UInt64 = 10_000_000_000
    /// The shortest pause.
    private static let nanosecondsMin: UInt64 = 2_000_000_000
    /// Counted in ticks, so that a process that wakes slowly still has time to read.
    private static let settlingTicks: Int = 2

    /// Any thread can tell from this that a pause has ended, even before the next tick.
    private let tickDeadline: Atomic<UInt64> = Atomic(.max)
    /// `.max` while settling.
    private let settledAt: Atomic<UInt64> = Atomic(0)
    private let latest: Mutex<Pause> = Mutex(Pause())

    package init() {}

    /// Call it every `tickMilliseconds`, each time after all event loops have had a turn.
    ///
    /// - Returns: the length of the pause that has just ended, if any.
    @discardableResult
    package func tick(now: UInt64) -> UInt64? {
        latest.withLock { pause in
            let deadline = tickDeadline.load(ordering: .relaxed)
            if now > deadline {
                if pause.ticksLeft == 0 { pause.start = deadline - Self.nanosecondsMin }
                (pause.end, pause.ticksLeft) = (now, Self.settlingTicks)
                settledAt.store(.max, ordering: .relaxed)
            } else if pause.ticksLeft > 0 {
                pause.ticksLeft -= 1
                if pause.ticksLeft == 0 {
                    pause.nanoseconds = now - pause.start
                    if pause.nanoseconds >= Self.longNanoseconds { pause.longSettledAt = now + 1 }
                    settledAt.store(now + 1, ordering: .relaxed)
                }
            }
            tickDeadline.store(now + Self.nanosecondsMin, ordering: .releasing)
            return now > deadline ? now - deadline + Self.nanosecondsMin : nil
        }
    }

    /// Settling continues until the listeners have accepted the connections that waited for the end of the pause.
    package func noteConnection(arrivedAt time: UInt64) {
        latest.withLock { if $0.ticksLeft > 0, time < $0.end { $0.ticksLeft = Self.settlingTicks } }
    }

    /// Whether input that was read at `time` may have arrived before or during a pause.
    package func mayPrecedePause(_ time: UInt64, now: UInt64) -> Bool {
        now > tickDeadline.load(ordering: .acquiring) || time < settledAt.load(ordering: .relaxed)
    }

    package func isSettling(now: UInt64) -> Bool { mayPrecedePause(now, now: now) }

    /// The length of the latest pause that has settled.
    var latestNanoseconds: UInt64 { latest.withLock { $0.nanoseconds } }

    func precedesLongPause(_ time: UInt64) -> Bool { latest.withLock { time < $0.longSettledAt } }
}
