package import Keyspace

package struct ManagedGroup: Sendable, Equatable, Codable {
    package let gid: GroupID
    package var replicas: [ManagedReplica] = []
    /// IDs are never reused, so a delayed membership change cannot affect a later replica.
    package var nextReplicaID: UInt64 = 0
    /// The group is or was in the shard map. Until then it holds no data.
    package var isJoined: Bool
    /// The addresses of an existing group that `init --adopt` takes over, until its members are in `replicas`.
    package var adoptedAddresses: [String] = []
    /// The replica that may stop now, to change its engine or its memory share.
    package var restarting: UInt64?
    /// Its approximate size, in percent of the average group's; `nil` counts as 100. Since cluster version 5.
    package var dataShare: Int?
    /// The latest that its leaders have reported, in log order; `nil` if there are none. Since cluster version 6.
    package var forkPoints: [ForkPoint]?

    package init(gid: GroupID, isJoined: Bool) { (self.gid, self.isJoined) = (gid, isJoined) }

    package subscript(replica id: UInt64?) -> ManagedReplica? {
        get { replicas.first { $0.id == id } }
        set { replicas.replaceFirst(with: newValue) { $0.id == id } }
    }

    package var name: String { gid == .controller ? "controller" : "group \(gid)" }
    package var addresses: [String] { replicas.filter(\.state.runs).map(\.address) + adoptedAddresses }
}

/// One node directory on a host. Its state only moves forward:
///
///     initial, restoring ──┐
///     joining ─────────────┴─> member ─> leaving ─> retired ─> deletable
///        └─> abandoned ──────────────────────────────────────────┘
package struct ManagedReplica: Sendable, Equatable, Codable {
    package enum State: String, Sendable, Codable {
        /// It bootstraps its group as the only member.
        case initial
        /// Its host fills its directory from a backup, as the group's only member.
        case restoring
        case joining
        case member
        /// It runs until its group has removed it.
        case leaving
        /// It failed before it had caught up, and runs until its group has removed it.
        case abandoned
        /// It is stopped, and its directory is kept until the group has all its replicas.
        case retired
        case deletable

        package var runs: Bool { self != .retired && self != .deletable }
    }

    package let gid: GroupID
    package let id: UInt64
    /// `nil` for an adopted node, which the operator runs.
    package let host: HostID?
    package internal(set) var address: String
    package var state: State
    /// The member that leaves once this replica has caught up.
    package var replaces: UInt64?

    package init(gid: GroupID, id: UInt64, host: HostID?, address: String, state: State) {
        (self.gid, self.id, self.host, self.address, self.state) = (gid, id, host, address, state)
    }

    /// The name of its directory.
    package var name: String { "\(Self.namePrefix(gid))\(id)" }

    static func namePrefix(_ gid: GroupID) -> String { gid == .controller ? "controller-" : "group-\(gid)-" }

    /// A host appends it to the name of a directory whose committed entries contradict the group's leader.
    package static let divergedSuffix: String = ".diverged"

    package static func isName(_ name: String) -> Bool {
        let parts = name.dropLast(name.hasSuffix(divergedSuffix) ? divergedSuffix.count : 0).split(separator: "-")
        return parts.first == (parts.count == 2 ? "controller" : "group") && parts.count > 1
            && parts.dropFirst().allSatisfy { UInt64($0) != nil }
    }
}
