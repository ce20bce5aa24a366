internal import Bytes
package import Engines
package import Keyspace
package import RaftLog

/// The durable doubts about one replica's state. They are staged rows: local, and absent from snapshots.
package struct ReplicaMarks: Sendable, Equatable {
    /// A scope that is neither served nor exported until it is repaired.
    package struct Quarantine: Sendable, Equatable {
        /// The log index at which the copy differed.
        package var index: LogIndex
        /// The replica that an operator chose to copy from; `nil` if a majority must agree.
        package var trusted: ReplicaID?

        package init(index: LogIndex, trusted: ReplicaID? = nil) {
            self.index = index
            self.trusted = trusted
        }

        package var row: StagedFamily {
            StagedFamily(family: nil, note: bigEndianBytes(index) + (trusted.map { bigEndianBytes($0.rawValue) } ?? []))
        }
    }

    package static let unverifiedName: String = "unverified"
    private static let quarantinePrefix: String = "quarantine/"

    package var quarantined: [CheckScope: Quarantine] = [:]
    /// The index of a snapshot that no second replica confirmed. This replica may repeat its sender's damage, so it does not
    /// count towards a majority.
    package var unverifiedAt: LogIndex?
    /// The staged rows of an unfinished repair.
    package var repairRows: [String] = []

    package init(_ layout: GroupLayout, in view: any ReadView) throws(EngineError) {
        self.init(staged: try layout.stagedFamilies(in: view))
    }

    package init(staged: [String: StagedFamily]) {
        for (name, row) in staged.sorted(by: { $0.key < $1.key }) {
            let index: LogIndex = row.note.withUnsafeBytes { bigEndianNumber($0) } ?? 0
            if name == Self.unverifiedName { unverifiedAt = index }
            if name.hasPrefix(RepairOrder.name) { repairRows.append(name) }
            guard name.hasPrefix(Self.quarantinePrefix),
                let scope = CheckScope(name: String(name.dropFirst(Self.quarantinePrefix.count)))
            else { continue }
            let trusted: UInt64? = row.note.dropFirst(8).withUnsafeBytes { bigEndianNumber($0) }
            quarantined[scope] = Quarantine(index: index, trusted: trusted.map { ReplicaID($0) })
        }
    }

    package static func quarantineName(_ scope: CheckScope) -> String { quarantinePrefix + scope.name }

    package static func unverifiedRow(at index: LogIndex) -> StagedFamily {
        StagedFamily(family: nil, note: bigEndianBytes(index))
    }

    /// The names of all staged rows that hold these marks.
    package var names: [String] {
        quarantined.keys.sorted().map(Self.quarantineName) + repairRows
            + (unverifiedAt == nil ? [] : [Self.unverifiedName])
    }

    /// Why a scope must not be served or exported.
    ///
    /// - Parameter scope: `nil` for the whole group.
    package func refusal(of scope: CheckScope?) -> KvError? {
        guard let blocked = quarantined.keys.filter({ scope == nil || $0 == scope || $0 == .metadata }).min() else {
            return nil
        }
        return KvError(
            .unavailable, "this node's copy of \(blocked) is damaged and awaits repair; retry on another replica",
            retryAfterMilliseconds: 50)
    }
}
