internal import Glibc

/// How long bulk work pauses between its slices, to leave the processor and the engine to clients.
public enum SliceRest: Sendable {
    case none
    /// Half as long as the slice.
    case short
    /// Three times as long as the slice, or twelve times on a machine without an idle core.
    case long

    /// The pause is limited, so that the work also ends on a slow disk.
    public func duration(after slice: Duration, isCrowded: Bool = false) -> Duration {
        switch self {
        case .none: .zero
        case .short: min(slice / 2, .milliseconds(50))
        case .long: min(slice * 3, .milliseconds(50)) * (isCrowded ? 4 : 1)
        }
    }

    /// Blocks the thread, which must hold no lock.
    public func take(after slice: Duration, isCrowded: Bool = false) {
        if self != .none { usleep(UInt32(duration(after: slice, isCrowded: isCrowded) / .microseconds(1))) }
    }

    /// This thread's CPU time. It measures slices that hold no lock: while they wait for the processor, others have it.
    package static var threadTime: Duration {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }
}
