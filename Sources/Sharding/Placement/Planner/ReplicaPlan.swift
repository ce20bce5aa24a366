package import Keyspace

/// The result of one planning round. Store `registry`, `joining` and `leaving` in one log entry.
package struct ReplicaPlan: Sendable {
    /// A request to a group's leader. It follows from the stored registry, so it may be repeated or delayed.
    package struct Action: Sendable, Equatable {
        package enum Kind: Sendable, Equatable {
            case add(id: UInt64, address: String)
            case remove(id: UInt64)
            case transferLeadership(to: UInt64)
        }

        package let gid: GroupID
        package let leader: String
        package let kind: Kind
    }

    package var registry: HostRegistry
    package var joining: [GroupID: [String]] = [:]
    package var leaving: [GroupID] = []
    /// At most one for each group.
    package var actions: [Action] = []
    package var activities: [HostOverview.Activity] = []
}
