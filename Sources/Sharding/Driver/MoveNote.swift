internal import Bytes
public import Keyspace
public import RaftLog

/// A log message of a `GroupDriver`.
public enum MoveNote: Sendable, Equatable, CustomStringConvertible {
    case bringing(ShardEpoch, from: GroupID)
    case freezing(ShardEpoch, from: GroupID, bytesLeft: UInt64)
    /// A quorum has a copy, and the leader hasn't.
    case transfersLeadership(ShardEpoch, to: ReplicaID)
    /// The source has no leader, and isn't needed.
    case isAllHere(ShardEpoch)
    case arrived(ShardEpoch, from: GroupID, ShardHashes, MoveTimes)
    case waits(ShardEpoch, from: GroupID, DriverResponse.Failure)
    /// It has failed for so long that it is ended.
    case comesNoFurther(ShardEpoch, from: GroupID)
    /// Too few members have a copy that reads as its source's did.
    case copyDiffers(ShardEpoch, from: GroupID)
    /// The target has had no leader for so long that the shard stays.
    case nobodyTakes(ShardEpoch, GroupID)
    case mapNames([String])
    case addressesRefused(DriverResponse.Failure)
    /// The controllers are of another cluster.
    case foreignControllers(theirs: [UInt8], own: [UInt8])
    case overruled(ShardEpoch, by: GroupID)
    /// The map gives this group a shard that it has handed over.
    case goneFromHere(ShardEpoch)
    /// The same, and an operator has accepted that it is lost.
    case beginsEmpty(ShardEpoch)
    case notAtSource(ShardEpoch, GroupID, DriverResponse.Failure)
    case noSnapshot(ReplicaID, DriverResponse.Failure)

    public var isError: Bool {
        switch self {
        case .foreignControllers, .overruled, .goneFromHere, .beginsEmpty, .copyDiffers: true
        default: false
        }
    }

    public var description: String {
        switch self {
        case .bringing(let shard, let gid): "migrating shard \(shard.shard) from group \(gid)"
        case .freezing(let shard, let gid, let bytes):
            "shard \(shard.shard) is copied; freezing it in group \(gid) with \(bytes) bytes to follow"
        case .transfersLeadership(let shard, let successor):
            """
            a majority has copied shard \(shard.shard), but this node has not; transferring leadership to node \
            \(successor)
            """
        case .isAllHere(let shard):
            "the source of shard \(shard.shard) is unreachable, but all frozen data is here; continuing the migration"
        case .arrived(let shard, _, let hashes, let times):
            "shard \(shard.shard) is activated: \(hashes.user); ms: \(times)"
        case .waits(let shard, let gid, let why):
            "migration of shard \(shard.shard) from group \(gid) is waiting: \(why)"
        case .comesNoFurther(let shard, let gid):
            """
            the migration of shard \(shard.shard) from group \(gid) made no progress within --move-timeout and is \
            aborted
            """
        case .copyDiffers(let shard, let gid):
            """
            copies of shard \(shard.shard) differ from the export of group \(gid); the migration is aborted; \
            check both groups' directories with `snapshot verify`
            """
        case .nobodyTakes(let shard, let gid):
            "group \(gid) has had no leader for too long: shard \(shard.shard) stays here"
        case .mapNames(let addresses): "the shard map now names \(addresses.joined(separator: ", "))"
        case .addressesRefused(let why): "the controller refused this group's addresses: \(why)"
        case .foreignControllers(let theirs, let own):
            """
            the controllers belong to cluster \(theirs.hexadecimal), but this node belongs to \(own.hexadecimal); \
            correct --controllers
            """
        case .overruled(let shard, let gid):
            """
            group \(gid) serves shard \(shard.shard) under epoch \(shard.epoch), but this group has no record of \
            the migration after being recovered by force; the shard is frozen here
            """
        case .goneFromHere(let shard):
            """
            the map returns shard \(shard.shard) to this group under epoch \(shard.epoch), but the local copy was \
            deleted after a migration; the shard is unavailable; restore the cluster from a backup
            """
        case .beginsEmpty(let shard):
            """
            shard \(shard.shard) starts empty under epoch \(shard.epoch): it had migrated to a group that was \
            declared lost; restore its keys with `backup restore`
            """
        case .notAtSource(let shard, let gid, let why):
            "can't fetch shard \(shard.shard) from group \(gid): \(why)"
        case .noSnapshot(let member, let why): "no snapshot from node \(member): \(why)"
        }
    }
}
