/// One change of a key, or one key of a watch's initial listing.
public struct WatchEvent: Sendable, Equatable {
    public enum Kind: String, Sendable {
        /// The value, an element or the TTL was written.
        case put
        case delete
        /// The key's TTL has passed.
        case expire
    }

    public let kind: Kind
    public let key: [UInt8]
    /// Empty unless a string was put.
    public let value: [UInt8]
    /// The Redis type name if a collection was changed.
    public let collection: String?
    /// It belongs to the initial listing.
    public let isInitial: Bool
    package let position: HistoryPosition
    /// Its log entry changes the key again.
    package var isOverwritten: Bool = false

    /// The key's version after a put. Apart from 0, it never decreases between the changes of a shard.
    ///
    /// It is 0 if the same update has a later change of the key from the same log entry. A guard with that version fails.
    public var version: UInt64 { isOverwritten ? 0 : position.version }
    /// Its approximate size in memory.
    package var bytes: Int { key.count + value.count + 128 }

    package init(
        _ kind: Kind, key: [UInt8], value: [UInt8] = [], collection: String? = nil, at position: HistoryPosition,
        isInitial: Bool = false
    ) {
        (self.kind, self.key, self.value, self.collection) = (kind, key, value, collection)
        (self.position, self.isInitial) = (position, isInitial)
    }
}

extension [WatchEvent] {
    /// All writes of a log entry give a key the same version, so only the last one may offer it for a guard.
    ///
    /// Requires that each entry's changes of a shard are adjacent, and include its last one.
    package mutating func markOverwritten() {
        var laterKeys: Set<[UInt8]> = []
        for index in indices.dropLast().reversed() {
            let next = self[index + 1]
            guard !self[index].isInitial, !next.isInitial, self[index].position.version == next.position.version else {
                laterKeys = []
                continue
            }
            laterKeys.insert(next.key)
            self[index].isOverwritten = laterKeys.contains(self[index].key)
        }
    }
}

/// One response of a watch. Without events, it confirms the start of the watch or refreshes the token.
public struct WatchUpdate: Sendable, Equatable {
    /// In commit order within each shard. All changes of a transaction are in one update.
    public let events: [WatchEvent]
    /// Resumes after these events.
    public let token: WatchToken
    /// The watcher has received the initial listing, and all changes from before it last connected.
    public let isCaughtUp: Bool

    package init(events: [WatchEvent], token: WatchToken, isCaughtUp: Bool) {
        (self.events, self.token, self.isCaughtUp) = (events, token, isCaughtUp)
    }
}

/// The changes after a watch's token are no longer available. Start a new watch with an initial listing.
public struct WatchExpiredError: Error, Sendable, Equatable, CustomStringConvertible {
    package init() {}

    public var description: String {
        "the watch's history is gone: its token is too old, is from another cluster, or predates a restore, a forced "
            + "recovery or a full disk; list again with --initial"
    }
}

/// The place of a change in its shard's history. As a cursor, it is the first change that has not been read.
package struct HistoryPosition: Sendable, Hashable, Comparable {
    package let version: UInt64
    /// Counts the changes of one log entry.
    package let sequence: UInt32

    package init(version: UInt64, sequence: UInt32 = 0) { (self.version, self.sequence) = (version, sequence) }

    package var successor: HistoryPosition { HistoryPosition(version: version, sequence: sequence &+ 1) }

    package static func < (left: HistoryPosition, right: HistoryPosition) -> Bool {
        left.version != right.version ? left.version < right.version : left.sequence < right.sequence
    }
}
