package import Keyspace
package import RaftLog

/// Where a replay of the archived log stops.
package enum RestorePoint: Sendable, Equatable, Codable {
    /// After all entries with at most this log time.
    case time(Milliseconds)
    /// After every archived entry of the newest window, whatever its log time.
    case latest
    /// Just before an entry. The other groups stop before its log time.
    case before(EntryPosition)
}

/// An entry of the archived log, written as `GROUP:INDEX@TIME`.
///
/// The log time selects the window, and tells the entry from one that a forced recovery has replaced.
package struct EntryPosition: Sendable, Equatable, Codable, CustomStringConvertible {
    package let gid: GroupID
    package let index: LogIndex
    package let time: Milliseconds

    package init(gid: GroupID, index: LogIndex, time: Milliseconds) {
        (self.gid, self.index, self.time) = (gid, index, time)
    }

    package init?(_ text: String) {
        let numbers = text.split { $0 == ":" || $0 == "@" }.compactMap { UInt64($0) }
        guard numbers.count == 3, (1..<1 << 62).contains(numbers[2]) else { return nil }
        self.init(gid: GroupID(numbers[0]), index: numbers[1], time: numbers[2])
        guard description == text else { return nil }
    }

    package var description: String { "\(gid):\(index)@\(time)" }
}
