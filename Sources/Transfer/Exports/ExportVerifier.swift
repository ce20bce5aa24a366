package import Engines
package import RaftLog

/// Compares a Raft snapshot or a backup with the other replicas before it leaves the node.
package protocol ExportVerifier: Sendable {
    /// Writes the export's files from the given engine snapshot, or from the current state.
    typealias Export = @Sendable ((any ReadSnapshot)?) async throws -> ExportOffer

    /// - Parameter receiver: `nil` for a backup.
    func verifiedExport(for receiver: ReplicaID?, _ export: @escaping Export) async throws -> ExportOffer
}
