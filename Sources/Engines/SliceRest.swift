internal import Glibc

/// What loads, scans and the reclaiming of room leave to others between their slices.
package enum SliceRest {
    /// Three times as long as the slice, within reason: on a slow disk the work must come to an end too.
    ///
    /// - Parameter isCrowded: others would use all that it leaves (`Crowding`): four times as long again (decision 0056).
    package static func after(_ slice: Duration, isCrowded: Bool = false) -> Duration {
        min(slice * 3, .milliseconds(50)) * (isCrowded ? 4 : 1)
    }

    /// Does a slice, and rests if others are there. On a thread that may wait and holds no lock.
    package static func follow(
        if isShared: @autoclosure () -> Bool, _ slice: () throws(EngineError) -> Void
    ) throws(EngineError) {
        let start = ContinuousClock.now
        try slice()
        if isShared() { take(after: .now - start, isCrowded: Crowding.isFelt) }
    }

    /// What this thread has had of the processor. It measures slices that hold no lock: while they wait for the processor, others
    /// have it already.
    package static var threadTime: Duration {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }

    package static func take(after slice: Duration, isCrowded: Bool = false) {
        usleep(UInt32(after(slice, isCrowded: isCrowded) / .microseconds(1)))
    }
}
