internal import RaftHost
internal import RaftLog

/// Periodic background tasks wake at the same instants, because waking a thread costs more than their work.
package enum Tick {
    /// The next multiple of the interval on the monotonic clock.
    static func next(_ interval: Milliseconds) -> Milliseconds {
        let interval = max(1, interval)
        return (HostClock.monotonic() / interval + 1) * interval
    }

    /// Sleeps for at most the interval. Returns false if the task is cancelled.
    @discardableResult
    package static func wait(_ interval: Duration) async -> Bool {
        let end = next(Milliseconds(interval / .milliseconds(1))) * 1_000_000
        return (try? await Task.sleep(for: .nanoseconds(end - min(end, HostClock.nanoseconds())))) != nil
    }
}
