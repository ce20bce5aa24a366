public import Keyspace
public import RaftLog

/// Why a node doesn't take part in its group. (The sentence is for people: in `status`, in `/readyz` and in errors.)
public enum NodeCondition: Sendable, Equatable {
    /// Its directory is being read, or the controller asked which cluster it is of.
    case starting
    /// A group's first start needs to know which cluster it is of.
    case awaitsController([String])
    /// The first start of a group needs every node that it was founded with.
    case awaitsFounders([Founder])
    /// A founder answers, and can't be who was meant.
    case founderIsAnother(id: UInt64, address: String, expected: ReplicaID)
    case founderHasAnotherList(ReplicaID, theirs: [String], own: [String])
    /// It is no founder of the group: its disk was lost, or it is new. The command makes it a member.
    case awaitsMembership(command: String)
    /// A managed replica that the controller has not added yet.
    case awaitsPlacement
    /// Its group looks for it at another address.
    case movedAway(known: String, own: String, command: String)
    /// Its host has a new address.
    case awaitsAddressUpdate(known: String)
    /// The shard map knows the group by founders whose disks are gone, all of them.
    case foundedAnew(GroupID)

    public struct Founder: Sendable, Equatable, CustomStringConvertible {
        public var id: ReplicaID
        public var address: String
        public var description: String { "\(id) (\(address))" }
    }

    /// As others are told of it.
    public var obstacle: NodeStatus.Obstacle {
        let reason: NodeStatus.Obstacle.Reason =
            switch self {
            case .starting: .starting
            case .awaitsController: .awaitsController
            case .awaitsFounders: .awaitsFounders
            case .founderIsAnother, .founderHasAnotherList: .foundersDisagree
            case .awaitsMembership, .awaitsPlacement: .awaitsMembership
            case .movedAway, .awaitsAddressUpdate: .movedAway
            case .foundedAnew: .foundedAnew
            }
        return NodeStatus.Obstacle(reason, sentence)
    }

    public var sentence: String {
        switch self {
        case .starting: "starting"
        case .awaitsController(let addresses): "waiting for the controller at \(addresses.joined(separator: ", "))"
        case .awaitsFounders(let founders):
            "waiting for node \(founders.map { "\($0)" }.joined(separator: ", "))"
        case .founderIsAnother(let id, let address, let expected):
            "node \(id) answers at \(address), where -cluster has node \(expected)"
        case .founderHasAnotherList(let peer, let theirs, let own):
            "node \(peer) was started with -cluster \(theirs.joined(separator: ",")), this one with "
                + "\(own.joined(separator: ",")); start all nodes with the same list"
        case .awaitsMembership(let command):
            """
            this node is not a member of the group (it is new, or its disk was lost); to make it one, run: \
            \(command) (if the group has permanently lost its quorum, see `flotilla group recover --help`)
            """
        case .awaitsPlacement: "waiting for the controller to add this replica to its group"
        case .awaitsAddressUpdate(let known): "waiting for the controller to replace its old address, \(known)"
        case .movedAway(let known, let own, let command):
            """
            the group knows this node at \(known), but it was started at \(own); start it at the old address, or \
            run: \(command)
            """
        case .foundedAnew(let gid):
            """
            group \(gid) was re-bootstrapped on empty directories and refuses to serve, because it lacks its data; \
            restart its nodes on their original or restored directories, restore the cluster from a backup, or \
            accept the loss with `flotilla controller give-up \(gid) --lose-data`
            """
        }
    }
}
