package import RaftLog

/// How much goes into one batch: as much as a disk and its engine write in a tenth of a second. Everybody waits for the whole
/// of it, and a leader's disk that finishes nothing for an election timeout costs it its office.
package struct BatchBound {
    private static let most = 8 << 20
    private static let least = 512 << 10
    private static let aim: Milliseconds = 100

    /// Of log entries and commands; one request alone may have more.
    package private(set) var bytes = most

    package init() {}

    package mutating func wrote(_ written: Int, in time: Milliseconds) {
        // What is little says nothing of the disk: a sync may hang once.
        if time > Self.aim, written > Self.least {
            bytes = max(Self.least, min(bytes, written) / 2)
        } else if time < Self.aim, written > bytes / 2 {
            bytes = min(Self.most, bytes * 2)
        }
    }
}
