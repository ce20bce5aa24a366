internal import Synchronization

/// A portable export that needs no disk space. It keeps a snapshot open, and builds each chunk again when it is read.
package final class StreamedExport: Sendable {
    package let manifests: [FamilyManifest]
    private let families: [FamilyID]
    /// For each family, the first key of each chunk.
    private let firstKeys: [[[UInt8]]]
    /// `nil` once it is closed.
    private let snapshot: Mutex<(any ReadSnapshot)?>

    /// Scans the families for their manifests. Unless it throws, it owns the snapshot afterwards.
    ///
    /// - Parameter watched: a wrapper of the snapshot, for this scan only.
    package init(_ families: [FamilyID], of snapshot: any ReadSnapshot, scanning watched: (any ReadSnapshot)? = nil)
        throws(EngineError)
    {
        var (manifests, firstKeys) = ([FamilyManifest](), [[[UInt8]]]())
        for family in families {
            var keys: [[UInt8]] = []
            manifests.append(try PortableExport.split(family, of: watched ?? snapshot) { keys.append($0.firstKey) })
            firstKeys.append(keys)
        }
        (self.families, self.manifests, self.firstKeys) = (families, manifests, firstKeys)
        self.snapshot = Mutex(snapshot)
    }

    /// The contents of `manifests[family].files[file]`, or `nil` after `close`. It blocks.
    package func chunk(_ file: Int, ofFamily family: Int) throws(EngineError) -> [UInt8]? {
        try snapshot.withLock { (snapshot) throws(EngineError) in
            guard let snapshot else { return nil }
            // Without an upper bound, RocksDB keeps the rows out of its cache.
            let cursor = try snapshot.cursor(
                families[family], lower: firstKeys[family][file], upper: nil, reverse: false)
            var builder = ChunkBuilder()
            while builder.byteCount < PortableExport.chunkBytesMax,
                try cursor.next({ builder.add(key: $0, value: $1) }) != nil
            {}
            return builder.finish()
        }
    }

    /// Waits for a chunk that is being built.
    package func close() { snapshot.withLock { $0.take()?.close() } }
}
