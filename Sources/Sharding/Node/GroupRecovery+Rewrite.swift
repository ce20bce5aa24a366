package import Engines
internal import Keyspace
package import RaftLog

extension GroupRecovery {
    /// The batch that makes a replica of the controller or of a shard group the only member. The caller must sync it.
    package func rewrite(life: Incarnation, time: Milliseconds, families: FamilyTable, in view: any ReadSnapshot)
        throws(EngineError) -> (note: RecoveryNote, writes: WriteBatch)
    {
        var batch = StorageBatch(view: view) { () throws(EngineError) in try families.take() }
        let note =
            layout.gid == .controller
            ? try recover(ControllerMachine(), life: life, time: time, in: &batch)
            : try recover(GroupMachine(), life: life, time: time, in: &batch)
        if layout.gid != .controller { try KeyVersions.advanceAfterRecovery(layout, in: &batch) }
        // No replica is left to repair or verify this one.
        var writes = batch.batch
        for name in try ReplicaMarks(layout, in: view).names { layout.deleteStaged(name, in: &writes) }
        return (note, writes)
    }
}
