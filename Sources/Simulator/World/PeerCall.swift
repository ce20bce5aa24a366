internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// A request between nodes, other than a Raft message.
enum PeerQuestion {
    /// Who a founder of this group is.
    case identify(GroupID, from: ReplicaID)
    /// Of a controller: the map above a number, or the same after a while.
    case map(newerThan: UInt64?)
    /// Of a controller: a command for its log.
    case command([UInt8])
    /// The address of the group's leader.
    case whoLeads
    case call(RemoteCall)
    case prepareVersion(ClusterVersion)
}

enum PeerAnswer {
    case identified(NodeCore.Identified)
    case map(ShardMap)
    case versionPrepared(Incarnation)
    case leader(String?)
    case value(any Sendable)
}

struct PeerFailure: PeerError {
    /// Somebody who knows Flotilla has answered.
    var refusal: KvError?
    var reason: String
    /// The node answers nothing at all.
    var isSilent = false

    init(_ refusal: KvError) {
        self.refusal = refusal
        reason = refusal.message
    }

    init(_ reason: String, isSilent: Bool = false) {
        self.reason = reason
        self.isSilent = isSilent
    }
}

typealias PeerResult = Result<PeerAnswer, PeerFailure>
/// What becomes of an answer.
typealias PeerContinuation = (inout World, PeerResult) throws -> Void

/// One question that is under way.
struct PeerCall {
    let from: Int
    /// Of whoever has asked: nobody waits any more after a restart.
    let life: UInt64
    let to: Int
    /// Of whoever is asked: a connection ends with its process.
    let toLife: UInt64
    let until: UInt64
    /// Whoever asks looks whether the other is alive.
    let isWatched: Bool
    /// Signs of life in a row that were missed.
    var misses = 0
    /// The question or its answer is lost, with the connection.
    var isBroken = false
    let then: PeerContinuation
}
