internal import Glibc

/// An unbounded queue between threads: many post, one takes everything at once.
///
/// Bounds are kept where things enter (admission), so that nothing inside the host ever blocks on another part.
final class Mailbox<Element: Sendable>: @unchecked Sendable {
    private let monitor = Monitor()
    private var elements: [Element] = []
    private var isClosed = false
    private var isWaiting = false

    /// False once closed: nobody will take it.
    @discardableResult
    func post(_ element: Element) -> Bool { post(CollectionOfOne(element)) }

    @discardableResult
    func post(_ more: some Collection<Element>) -> Bool {
        let (isTaken, wakes) = monitor.withLock {
            if !isClosed { elements.append(contentsOf: more) }
            return (!isClosed, isWaiting)
        }
        // Without the lock: who is woken would wait for that next.
        if wakes { monitor.wakeOne() }
        return isTaken
    }

    /// Wakes the taker for good: `take` returns what is left, then false.
    func close() {
        monitor.withLock {
            isClosed = true
            monitor.wakeAll()
        }
    }

    /// Everything that has queued; waits until there is something, or the deadline in monotonic milliseconds. False after `close`.
    func take(into buffer: inout [Element], until deadline: UInt64? = nil) -> Bool {
        buffer.removeAll(keepingCapacity: true)
        return monitor.withLock {
            isWaiting = true
            defer { isWaiting = false }
            while elements.isEmpty, !isClosed, monitor.wait(until: deadline) {}
            swap(&buffer, &elements)
            return !(isClosed && buffer.isEmpty)
        }
    }
}

/// The clocks of the host.
public enum HostClock {
    /// Monotonic milliseconds, for timeouts.
    public static func monotonic() -> UInt64 { read(CLOCK_MONOTONIC) }
    /// Unix milliseconds, for log time.
    public static func wall() -> UInt64 { read(CLOCK_REALTIME) }

    /// Monotonic nanoseconds, for measurements.
    public static func nanoseconds() -> UInt64 {
        let time = time(CLOCK_MONOTONIC)
        return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
    }

    private static func read(_ clock: clockid_t) -> UInt64 {
        let time = time(clock)
        return UInt64(time.tv_sec) * 1000 + UInt64(time.tv_nsec) / 1_000_000
    }

    private static func time(_ clock: clockid_t) -> timespec {
        var time = timespec()
        clock_gettime(clock, &time)
        return time
    }
}
