internal import Engines
internal import RaftLog

/// Apply in a group whose only replica has damaged rows.
///
/// With other members, apply pauses for a `SnapshotRepair`. Without them the rows are lost, and stopping would lose the
/// group's other keys too. The entry's result may then depend on the damage, because no other replica applies it: a new
/// member starts from a later snapshot.
extension ApplyContext {
    /// Throws the error again, unless it is damage to the only copy.
    mutating func acceptLoss(_ error: EngineError) throws(EngineError) {
        // Offline, a forced recovery is about to remove the learners.
        let copies = takesCheckpoints ? membership.members.count : membership.voters.count
        guard case .corruption = error, copies == 1 else { throw error }
        // After a crash the row might be readable, and the entry would get another result.
        requireSync()
    }

    /// For a write that cannot do without the row.
    mutating func refusal(after error: EngineError) throws(EngineError) -> KeyRefusal {
        try acceptLoss(error)
        return .unreadable(error)
    }

    /// A row that is lost counts as absent. It is for writes that replace the row, and for estimates.
    mutating func getUnlessLost(_ family: FamilyID, _ key: [UInt8]) throws(EngineError) -> [UInt8]? {
        do { return try get(family, key) } catch {
            try acceptLoss(error)
            return nil
        }
    }
}
