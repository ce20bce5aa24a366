package import Engines

/// The engine snapshots that a replica took at checkpoint entries, until a reader claims them.
///
/// An open snapshot keeps LMDB and SQLite from reusing space, so few are kept, and only briefly.
package struct CheckpointTable: Sendable {
    package static let capacity: Int = 8
    package static let timeout: Milliseconds = 5_000

    private var held: [(index: LogIndex, snapshot: any ReadSnapshot, deadline: Milliseconds)] = []

    package init() {}

    package mutating func add(_ snapshot: any ReadSnapshot, at index: LogIndex, now: Milliseconds) {
        if held.count == Self.capacity { held.removeFirst().snapshot.close() }
        held.append((index, snapshot, now + Self.timeout))
    }

    /// The caller closes the snapshot.
    package mutating func claim(_ index: LogIndex) -> (any ReadSnapshot)? {
        held.firstIndex { $0.index == index }.map { held.remove(at: $0).snapshot }
    }

    package mutating func expire(now: Milliseconds) {
        while let first = held.first, first.deadline <= now { held.removeFirst().snapshot.close() }
    }
}
