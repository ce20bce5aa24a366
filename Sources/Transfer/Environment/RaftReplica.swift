package import Engines
package import RaftHost
package import RaftLog

/// A running replica. `ReplicaHost` documents the methods; those that throw also block.
package protocol RaftReplica: Sendable {
    var status: ReplicaStatus { get }
    var time: GroupTime? { get }

    func expedite()
    func holdProposals(for duration: Milliseconds)
    func releaseProposals()
    func transferLeadership(to target: ReplicaID)
    func handOver()
    func noteDamage(_ error: EngineError)

    func holdLog(for duration: Milliseconds)
    func didArchiveLog(through index: LogIndex)
    func retainLog(for member: ReplicaID)
    func claimCheckpoint(at index: LogIndex) -> (any ReadSnapshot)?
    func expireCheckpoints()
    func beginExport(for member: ReplicaID?, of snapshot: any ReadSnapshot) throws(EngineError) -> (
        SnapshotHeader, [FamilyID]
    )
    func install(_ snapshot: SnapshotInstall)

    func stage(_ name: String, _ staged: StagedFamily) throws(EngineError)
    func editStaged<Value: Sendable>(_ edit: (StagedFamilies) throws(EngineError) -> Value) throws(EngineError) -> Value
    func discardStaged(_ names: [String], noted note: [UInt8]?) throws(EngineError)
    func tryStagedAgain()
    func discard(_ families: [FamilyID])
}

extension ReplicaHost: RaftReplica {}
