/// How much of SQLite's log goes into the file at a time, and when writers wait for that. Counted in pages of 4 KiB.
///
/// Every sync on a disk waits behind what the others have given it. So a pass is to take a tenth of a second; where it takes longer
/// the next one is made for fewer pages. And each pass is to have half of what the one before had: else the last step, for which
/// all writers wait, is a long one.
package struct CheckpointPace: Sendable {
    private static let stepMost: Int32 = 1_024
    private static let stepLeast: Int32 = 512
    /// What is moved while all writers wait, if it can be so little: 2 MiB.
    package static let lastStep: Int32 = 512
    private static let aim: Duration = .milliseconds(100)
    /// A leader whose disk has finished nothing for an election timeout loses its office.
    static let pauseMax: Duration = .milliseconds(250)

    /// New pages for which a pass is worth its sync.
    package private(set) var step = stepMost
    /// The log's end.
    package private(set) var end: Int32 = 0
    private var dueAt = stepMost
    /// What is in the file, as of the last pass.
    private var moved: Int32 = 0
    /// The pass that is under way: where the log ended when it began, how much it moves, and what writers may add in any case.
    private var pass: (began: Int32, size: Int32, free: Int32)?
    private var passedAt: Int32 = 0
    private var isOutrun = false
    /// By the last commit.
    private var added: Int32 = 0

    package init() {}

    /// What has been written since the last pass began. A reader may have kept that one from moving anything.
    var sinceLastPass: Int32 { end - passedAt }

    /// A commit has left the log that long. True: a pass is due.
    package mutating func wrote(to end: Int32) -> Bool {
        if end < self.end {
            // It has begun anew.
            dueAt = step
            (moved, passedAt) = (0, 0)
        }
        added = end < self.end ? end : end - self.end
        self.end = end
        if let pass { isOutrun = end - pass.began > max(pass.free, pass.size / 2) }
        guard end >= dueAt else { return false }
        dueAt = end + step
        return true
    }

    /// - Parameter isLast: one of those that are to leave no more than `lastStep`.
    package mutating func beginPass(isLast: Bool = false) {
        passedAt = end
        pass = (end, max(0, end - moved), isLast ? Self.lastStep : step)
    }

    /// - Parameter moved: pages of the log that are in the file now; `nil`: it failed.
    package mutating func endPass(moved: Int32?, after time: Duration) {
        pass = nil
        isOutrun = false
        if let moved { self.moved = moved }
        if time > Self.aim {
            step = max(Self.stepLeast, step / 2)
        } else if time < Self.aim / 2 {
            step = min(Self.stepMost, step * 2)
        }
    }

    /// Whether the last step may follow a pass that has found so many pages in the log and left so many of them in the file. A reader that
    /// has held the pass back may let go at any moment, and writers would wait for all that it had kept.
    package static func hasCaughtUp(_ pass: (frames: Int32, moved: Int32)) -> Bool {
        pass.frames - pass.moved <= lastStep
    }

    /// What the last commit waits at most: some times as long as its pages will take to move, so that each writer is slowed and none
    /// is stopped.
    package var pause: Duration { min(Self.pauseMax, .milliseconds(5) + .microseconds(200) * Int(added)) }

    /// Whether whoever has just written should wait for the end of the pass. Asked once for each commit.
    package mutating func takePause() -> Bool {
        defer { isOutrun = false }
        return isOutrun
    }
}
