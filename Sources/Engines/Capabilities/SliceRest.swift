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
}
