internal import Bytes

/// What a leader knows about time at one moment, in Unix milliseconds. True time lies in `earliest...latest` while a
/// majority of the voters' clocks is correct.
package struct GroupTime: Sendable, Equatable {
    /// The stamp of an entry proposed at this moment. It exceeds `latest` only after a majority was ahead.
    package var stamp: Milliseconds
    package var earliest: Milliseconds
    /// `nil` until a quorum has answered a recent heartbeat.
    package var latest: Milliseconds?
    /// Identifies the leader's process. Only values of `monotonic` from one process can be compared.
    package var process: UInt64
    package var monotonic: Milliseconds

    package init(
        stamp: Milliseconds, earliest: Milliseconds, latest: Milliseconds?, process: UInt64, monotonic: Milliseconds
    ) {
        self.stamp = stamp
        self.earliest = earliest
        self.latest = latest
        self.process = process
        self.monotonic = monotonic
    }

    /// Whether the stamp alone gives true time.
    package var isExact: Bool { stamp == earliest && stamp == latest }

    /// Extrapolates to a later monotonic time.
    package func advanced(to now: Milliseconds) -> GroupTime {
        let elapsed: Milliseconds = now - min(now, monotonic)
        let earliest: Milliseconds = earliest.addingClamped(elapsed)
        return GroupTime(
            stamp: max(earliest, stamp.addingClamped(elapsed / 2)), earliest: earliest,
            latest: latest?.addingClamped(elapsed), process: process, monotonic: monotonic + elapsed)
    }
}

/// Adapts a command to the leader's time just before it is appended. Returning `nil` refuses it as busy.
package typealias ProposalTiming = @Sendable (_ payload: [UInt8], GroupTime?) -> [UInt8]?
