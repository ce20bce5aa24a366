internal import Engines
internal import FlotillaClientCore
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// One node: a disk that survives crashes, and a process that doesn't.
///
/// An object, for a run looks at its nodes millions of times, and a value would be copied each time.
final class WorldNode {
    /// Of `World.groups`.
    let group: GroupID
    let id: ReplicaID
    var address: String
    /// The addresses from which its peers have sent messages.
    var heardAt: [ReplicaID: String] = [:]
    /// Of its directory: another disk is another life.
    var incarnation: Incarnation
    let name: String
    let disk: SimulatedDisk
    var engine: any StorageEngine { disk.engine }
    /// Once it has been started.
    var layout: GroupLayout?
    /// Counts lives; what was scheduled for an earlier one is void.
    var life: UInt64 = 0
    var pausedUntil: UInt64 = 0
    /// From its host's registry, when it started.
    var forkPoints: [ForkPoint] = []
    /// How far its clock is ahead of the true time, in milliseconds.
    var clockOffset: Int64 = 0
    /// When its clock counts as correct again.
    var clockTrustedAt: UInt64 = 0
    var mayBeFenced: Bool = true
    /// Until when there is no room on its disk.
    var fullUntil: UInt64 = 0
    var failsNextSync = false
    /// Until when its process gets little of the processor.
    var starvedUntil: UInt64 = 0
    /// Its process is gone, and one of another cluster listens at its address until it comes back.
    var hasStranger = false

    /// What the directory says beside the engine.
    var directory = Directory()
    /// The newest cluster version that the running build supports.
    var build: ClusterVersion = .newest

    // Of the process.
    /// Its life; `nil`: there is no process.
    var core: NodeCore?
    /// When `core` is woken; 0: it isn't to be.
    var coreAlarm: UInt64 = 0
    /// The members that `core` has heard of.
    var membersSeen: LogIndex = 0
    /// The snapshots that `core` has heard of.
    var installsSeen: UInt64 = 0
    /// Once it takes part.
    var shell: ReplicaShell?
    /// Whoever waits for an answer, by the token of a proposal or a read.
    var waiters: [UInt64: Waiter] = [:]
    /// The newest map that it has heard of.
    var map: ShardMap?
    var fence: Fence?
    var process: SimulatedProcess?
    var frontEnd: FrontEnd?
    /// As of the last round.
    var seen = Seen()
    /// The controller's node that answered last.
    var controllerLeader: String?
    /// Of a controller's node.
    var controller: ControllerCore?
    /// Of a controller's node: questions that wait for the next map, by number.
    var polls: [UInt64: PeerContinuation] = [:]
    /// Writes that the disk has done and the driver hasn't heard of, and when it has heard of all.
    var completions: [WriteCompletion] = []
    var completionsUntil: UInt64 = 0
    /// When something was staged here last, by any process.
    var stagedAt: UInt64 = 0
    /// When it last installed a snapshot, which can make staged shards stale.
    var installedAt: UInt64 = 0
    /// The life in which damaged rows were overwritten. That process's older engine snapshots still have the damage.
    var mendedInLife: UInt64?
    /// When a write last found that a shard is lacking.
    var waitedAt: UInt64?

    init(
        group: GroupID, id: ReplicaID, address: String, incarnation: Incarnation, name: String, disk: SimulatedDisk
    ) {
        self.disk = disk
        self.group = group
        self.id = id
        self.address = address
        self.incarnation = incarnation
        self.name = name
    }

    var isUp: Bool { core != nil }

    func requireSpace(at now: UInt64) throws(EngineError) { if fullUntil > now { throw .noSpace(place: name) } }

    var notLeader: KvError {
        guard let core = shell?.driver.core, let leader = core.leader, leader != core.id,
            let address = core.membership[leader]?.address
        else { return KvError(.noLeader, "the group has no leader") }
        return KvError(.notLeader, "\(address) leads", leader: address)
    }

    struct Directory {
        var cluster: [UInt8] = []
        var hasJoined = false
        /// For the checker: copies that some process on this directory knew to be replaced.
        var replacedCopies: Set<ShardEpoch> = []
        /// Builds that lack this version refuse the directory.
        var prepared: ClusterVersion = .v2
        /// Earlier builds cannot open a directory that names an engine from another package.
        var hasOutsideEngine: Bool = false
    }

    enum Waiter {
        case request(World.Request)
        /// Of the node itself, or of another one.
        case proposal((inout World, Result<MachineReply, KvError>) throws -> Void)
        case clientWrite((inout World, Result<MachineReply, KvError>) throws -> Void)
        case read((inout World, Result<any ReadSnapshot, KvError>) throws -> Void)

        /// A client's result may precede the local write of its entry.
        var isClient: Bool {
            switch self {
            case .request, .clientWrite: true
            case .proposal, .read: false
            }
        }
    }

    struct Seen: Equatable {
        var leads = false
        var term: Term = 0
        var leader: ReplicaID?
        var membershipIndex: LogIndex = 0
        var waitsFor: String?
    }

    /// The process is gone, with all that it knew.
    func forget() {
        process.take()?.kill()
        frontEnd.take()?.forwarder.life += 1
        mayBeFenced = true
        core = nil
        coreAlarm = 0
        membersSeen = 0
        installsSeen = 0
        shell = nil
        waiters = [:]
        completions = []
        map = nil
        fence = nil
        seen = Seen()
        controllerLeader = nil
        polls = [:]
        controller = nil
    }
}

/// One Raft group of the cluster.
struct WorldGroup {
    /// 0: the controller.
    let gid: GroupID
    /// Of `World.nodes`, by the replicas' ids: those that founded it, and spare ones.
    var nodes: [Int] = []
    var founders = 0
    /// Who founded it.
    var identity: [UInt8] = []
    /// What the founders are to agree on.
    var record: BootstrapRecord?
    var knowledge = GroupKnowledge()
    /// The member whose disk is damaged or was lost, until its next one is a voter.
    var ailing: Ailing?
    /// When somebody was told last to remove a member.
    var removalAskedAt: UInt64?
    /// Whose clock was wrong last, and until when.
    var clockSetRight: (node: Int, at: UInt64)?

    struct Ailing {
        let node: Int
        /// Somebody has tried to read what is damaged, and logs tell.
        var isNoticed = false
        /// The disk is another one. The one before had the log on it up to here.
        var lostThrough: LogIndex?
        /// Only shard rows are damaged, so the operator leaves the disk in place.
        var repairsItself: Bool = false
        var isLost: Bool { lostThrough != nil }
    }

    var isController: Bool { gid == .controller }
}

extension [WorldGroup] {
    /// Groups are founded in the order of their numbers, the controller first.
    subscript(gid: GroupID) -> WorldGroup {
        get { self[Int(gid.rawValue)] }
        _modify { yield &self[Int(gid.rawValue)] }
    }
}
