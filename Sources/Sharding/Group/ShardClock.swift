internal import Bytes
package import RaftLog

/// The clock of a shard that arrived while its source's or its target's log time was not true time.
///
/// It never goes backward, never jumps past true time, and converges to the group's log time.
struct ShardClock: Sendable, Equatable {
    /// The shard's time at its source.
    private var start: Milliseconds
    /// The target's log time at the arrival.
    private var arrival: Milliseconds
    /// Bounds on true time at the arrival.
    private var earliest: Milliseconds
    private var latest: Milliseconds

    /// Returns `nil` if the shard can use log time at once.
    init?(start: Milliseconds, logTime: Milliseconds, _ bounds: TimeBounds) {
        guard start > logTime || logTime > bounds.earliest else { return nil }
        (self.start, arrival, earliest, latest) = (start, logTime, bounds.earliest, bounds.latest)
    }

    /// It can stand still for as long as its bounds are apart.
    var hasWideBounds: Bool { latest > earliest.addingClamped(TimeBounds.narrowWidthMax) }

    func time(atLogTime logTime: Milliseconds) -> Milliseconds {
        // Log time that is ahead of true time runs at half speed.
        let elapsed: Milliseconds = logTime - min(logTime, arrival)
        let trueTime: Milliseconds = min(logTime, earliest.addingClamped(elapsed).addingClamped(elapsed))
        return max(trueTime, start.addingClamped((trueTime - min(trueTime, latest)) / 2))
    }

    func encode(to writer: inout ByteWriter) {
        for time in [start, arrival, earliest, latest] { writer.varint(time) }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        start = try reader.varint()
        arrival = try reader.varint()
        earliest = try reader.varint()
        latest = try reader.varint()
    }
}

extension ShardRecord {
    /// The time by which the shard's keys and sessions expire.
    package func time(atLogTime logTime: Milliseconds) -> Milliseconds {
        clock?.time(atLogTime: logTime) ?? logTime.addingClamped(timeShift)
    }

    /// A clock that is ahead waits for true time, because absolute expiries were not converted under its wide bounds.
    func needsClockRestart(atLogTime logTime: Milliseconds, _ bounds: TimeBounds) -> Bool {
        state == .serving && clock?.hasWideBounds == true && time(atLogTime: logTime) <= bounds.earliest
    }

    /// Replaces version 2's permanent offset by a clock that converges.
    mutating func startClock(at start: Milliseconds, logTime: Milliseconds, _ bounds: TimeBounds?) {
        clock = ShardClock(start: start, logTime: logTime, bounds ?? TimeBounds(exactly: logTime))
        timeShift = 0
    }
}
