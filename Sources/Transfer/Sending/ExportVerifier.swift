package import Engines
package import RaftLog

/// Compares a Raft snapshot or a backup with the other replicas while it is sent.
package protocol ExportVerifier: Sendable {
    /// Exports the given engine snapshot, or the current state. Unless it throws, it takes over the snapshot.
    typealias Export = @Sendable ((any ReadSnapshot)?) async throws -> ExportOffer

    /// - Parameter receiver: `nil` for a backup.
    func verifiedExport(for receiver: ReplicaID?, _ export: @escaping Export) async throws -> ExportOffer
}
