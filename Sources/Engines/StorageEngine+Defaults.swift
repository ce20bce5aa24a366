internal import Glibc

extension StorageEngine {
    public var directory: String? { nil }
    public var capabilities: EngineCapabilities { EngineCapabilities(formats: [ChunkFormat.portable]) }
    public var pendingGrowthBytes: UInt64 { 0 }
    public var workDone: UInt64 { 0 }

    public func reclaim() throws(EngineError) -> Bool { false }
    public func sync() throws(EngineError) { try write(WriteBatch(), durability: .synced) }
    public func compact() throws(EngineError) {}

    public func export(_ family: FamilyID, from snapshot: any ReadSnapshot, format: String, to directory: String)
        throws(EngineError) -> FamilyManifest
    {
        guard format == ChunkFormat.portable else { throw .unsupported("export format \(format)") }
        return try PortableExport.write(family, from: snapshot, to: directory)
    }

    public func ingest(_ manifest: FamilyManifest, from directory: String, into family: FamilyID) throws(EngineError) {
        try checkLoadable(manifest, from: directory, into: family)
        try PortableExport.load(manifest, from: directory, with: loader(for: family))
    }

    public func loader(for family: FamilyID) throws(EngineError) -> any FamilyLoader { BatchLoader(self, family) }

    /// Empties a family after a failed load. If this fails, the family is still unmapped, and the next start drops it.
    func recreateFamily(_ family: FamilyID) {
        try? dropFamily(family)
        try? createFamily(family)
    }

    public func checkpoint(to directory: String) throws(EngineError) {
        guard name != .memory else { throw .unsupported("checkpoint of an engine in memory") }
        let view = try snapshot()
        defer { view.close() }
        let families = try families()
        guard mkdir(directory, 0o700) == 0 else { throw ioError("creating \(directory)") }
        let copy = try name.open(directory)
        defer { try? copy.close() }
        try markCopy(directory)
        for family in families {
            try copy.createFamily(family)
            let loader = BatchLoader(copy, family)
            let cursor = try view.cursor(family, lower: [], upper: nil, reverse: false)
            while try cursor.next({ loader.batch.put(family, key: $0, value: $1) }) != nil { try loader.writeIfFull() }
            try loader.finish()
        }
        try copy.close()
    }

    public func statistics(of family: FamilyID) throws(EngineError) -> FamilyStatistics {
        try FamilyCounts.count(family, of: self)
    }

    public func statistics() throws(EngineError) -> EngineStatistics {
        // Throws if the engine is closed.
        _ = try families()
        return EngineStatistics(storageBytes: directory.map { directoryBytes($0) } ?? 0, isStalled: false)
    }
}
