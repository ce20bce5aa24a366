public import RaftLog

/// What was offered lately and didn't fit on this disk. A sender has read and written all of it before it can say how large it is, so
/// nobody is asked for it again while it still wouldn't fit.
public struct Shortages: Sendable {
    /// Then it may have become smaller.
    public static let memory: Milliseconds = 60_000
    /// A shortage still blocks the replica for this long after `memory`, while the sender writes the next export.
    private static let exportTime: Milliseconds = 600_000

    private var known: [(what: ExportSubject, bytes: UInt64, until: Milliseconds)] = []

    public init() {}

    /// - Parameter bytes: the room that it would have taken.
    public mutating func note(_ what: ExportSubject, takes bytes: UInt64, now: Milliseconds) {
        known.removeAll { $0.what == what || $0.until + Self.exportTime <= now }
        known.append((what, bytes, now + Self.memory))
    }

    /// An offer has fitted.
    package mutating func forget(_ what: ExportSubject) { known.removeAll { $0.what == what } }

    /// Whether the replica cannot catch up for lack of space.
    ///
    /// - Parameter needsShard: its next log entry waits for a shard.
    package func blockReplica(needsShard: Bool, room: UInt64, now: Milliseconds) -> Bool {
        known.contains {
            let isNeeded = if case .snapshot = $0.what { true } else { needsShard }
            return isNeeded && $0.until + Self.exportTime > now && $0.bytes > room
        }
    }

    /// Why not to ask for it; `nil`: it may fit.
    public func obstacle(to what: ExportSubject, room: UInt64, now: Milliseconds) -> String? {
        known.first { $0.what == what && $0.until > now && $0.bytes > room }
            .map { "the last export needed \($0.bytes >> 20) MiB, and \(room >> 20) MiB are free" }
    }
}
