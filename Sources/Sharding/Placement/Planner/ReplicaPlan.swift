package import FlotillaSharding
package import Keyspace

/// The result of one planning round. Store `registry`, `joining`, `leaving` and `placement` in one log entry.
package struct ReplicaPlan: Sendable {
    /// A request to a group's leader. It follows from the stored registry, so it may be repeated or delayed.
    package struct Action: Sendable, Equatable {
        package enum Kind: Sendable, Equatable {
            case add(id: UInt64, address: String)
            case remove(id: UInt64)
            case transferLeadership(to: UInt64)
            case updateAddress(id: UInt64, address: String)
            /// It goes to the replica instead of the leader.
            case compact(address: String)
            /// Compares all data of the group. These replicas must take part.
            case check(replicas: [UInt64])
        }

        package let gid: GroupID
        package let leader: String
        package let kind: Kind

        package var isCheck: Bool { if case .check = kind { true } else { false } }

        /// Whether it is needless while the other one runs. A group runs one check at a time.
        package func repeats(_ other: Action) -> Bool {
            self == other || (gid == other.gid && isCheck && other.isCheck)
        }
    }

    package enum CheckResult: Sendable {
        /// The members that responded have equal data.
        case agree(unchecked: [UInt64])
        case differ
        case failed(String)
    }

    package var registry: HostRegistry
    package var joining: [GroupID: [String]] = [:]
    package var leaving: [GroupID] = []
    /// `nil` before cluster version 5.
    package var placement: ShardPlacement?
    /// At most one for each group, except that a sole voter adds its learners together.
    package var actions: [Action] = []
    package var activities: [HostOverview.Activity] = []

    /// Whether the plan needs a log entry.
    package func changes(_ stored: HostRegistry, _ map: ShardMap) -> Bool {
        registry != stored || !leaving.isEmpty
            || placement.map { $0 != ShardPlacement() || !map.isPlacedBySize } == true
    }
}
