package import Engines
internal import Keyspace

/// The engine's files in a node's directory.
package struct StorageReport: Encodable, Sendable {
    package let files: EngineFiles
    /// Estimates of the size after `group compact`, and of the space that it frees. `nil` if no rows were read.
    package private(set) var compactedBytes: UInt64?
    package private(set) var reclaimableBytes: UInt64?

    /// Returns `nil` for an archive.
    init?(_ store: InspectedStore, readsRows: Bool, _ progress: ReadProgress) throws(EngineError) {
        guard let engine = store.engine as? any InspectableEngine else { return nil }
        progress.enter("the engine's files")
        files = try engine.files()
        // All groups of a directory share one view.
        guard readsRows, let group = store.groups.first else { return }
        var compacted = 0.0
        for family in try engine.families() {
            let size = try engine.compactedSize(of: family, in: files)
            compacted += size.familyBytes
            try group.scan(family, "row sizes", progress) { key, value in
                compacted += size.rowBytes(key.count, value.count)
                return true
            }
        }
        compactedBytes = UInt64(compacted)
        reclaimableBytes = files.diskBytes - min(files.diskBytes, UInt64(compacted))
    }
}
