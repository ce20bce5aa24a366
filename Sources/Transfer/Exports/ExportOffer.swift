package import Engines

/// An export that is ready to be read.
package struct ExportOffer: Sendable {
    package var id: UInt64
    /// A snapshot header, or the log index of a migrating shard.
    package var header: [UInt8]
    /// One for each family.
    package var manifests: [FamilyManifest]
    /// The export has taken over the engine snapshot from which it was made.
    package var isStreamed: Bool = false
    /// No second replica has confirmed this Raft snapshot.
    package var isUnverified: Bool = false
    /// The receiver must save its old rows before it installs this Raft snapshot.
    package var needsSetAside: Bool = false

    package init(id: UInt64, header: [UInt8], manifests: [FamilyManifest]) {
        (self.id, self.header, self.manifests) = (id, header, manifests)
    }
}
