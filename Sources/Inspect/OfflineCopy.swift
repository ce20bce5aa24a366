public import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Copies of a stopped node's directory.
public enum OfflineCopy {
    /// How far a copy is.
    public struct Progress: Sendable {
        public var families = 0
        public var familiesTotal = 0
        /// User keys.
        public var keys: UInt64 = 0
        public var bytes: UInt64 = 0
    }

    /// Copies the directory in its engine's own form, for inspection or backup. No server runs on the copy.
    public static func checkpoint(from path: String, to copy: String) throws(EngineError) -> DirectoryIdentity {
        try checkIsOutside(copy, path)
        let source = try openSource(path)
        if let place = source.identity.livesElsewhere {
            throw .mismatch("\(path) was converted to \(place); copy that directory")
        }
        return try make(copy, from: source) { (path) throws(EngineError) in
            let target = try NodeDirectory.makeCopy(path, of: source.identity, engine: source.identity.engineName)
            // Writing, although no row changes: RocksDB makes checkpoints only of what it has open for writing.
            let engine = try source.openEngine()
            try engine.checkpoint(to: target.enginePath)
            try engine.close()
            try target.seal()
            return target.identity
        }
    }

    /// Locking may create the file `LOCK`.
    private static func openSource(_ path: String) throws(EngineError) -> NodeDirectory {
        try FileOwner.preserving(in: path) { () throws(EngineError) in try NodeDirectory.openStopped(path) }
    }

    private static func transferIdentity(from source: NodeDirectory, to target: NodeDirectory) throws(EngineError) {
        try FileOwner.preserving(in: source.path) { () throws(EngineError) in
            try FileOwner.preserving(in: target.path) { () throws(EngineError) in try target.adopt(from: source) }
        }
    }

    /// People remove the old directory, and a node empties its own staging area.
    private static func checkIsOutside(_ other: String, _ path: String) throws(EngineError) {
        guard !InspectFiles.isInside(other, path) else {
            throw .mismatch("\(other) is inside \(path); choose another directory")
        }
    }

    /// Makes a node's directory beside its place and puts it there.
    private static func make<Result>(
        _ destination: String, from source: NodeDirectory, _ fill: (_ path: String) throws(EngineError) -> Result
    ) throws(EngineError) -> Result {
        let output = try UnfinishedOutput(destination, owner: .ofNode(source.path))
        do throws(EngineError) {
            let result = try FileOwner.preserving(in: source.path) { () throws(EngineError) in try fill(output.path) }
            try InspectFiles.syncTree(output.path)
            try output.publish(last: NodeDirectory.identityName)
            return result
        } catch {
            output.discard()
            throw error
        }
    }

    /// Makes a directory with the same contents on another engine. If `path` was a node's own directory, the new one
    /// is the node from then on, and no server starts on `path` any more.
    ///
    /// Family by family as portable chunks, each read back from the new engine and compared by its content hash.
    public static func convert(
        from path: String, to other: String, engine kind: EngineName, progress: (Progress) -> Void = { _ in }
    ) throws(EngineError) -> (identity: DirectoryIdentity, copied: Progress) {
        try checkIsOutside(other, path)
        let source = try openSource(path)
        if let place = source.identity.movedTo {
            // The crash that left it so came between two renames: the new directory is complete.
            guard let moved = try NodeDirectory.identity(at: place), moved.isCopy == true, moved.engineName == kind,
                moved.incarnation == source.identity.incarnation
            else {
                throw .mismatch("\(path) was converted to \(place); convert that directory")
            }
            let target = try NodeDirectory.openStopped(place)
            try transferIdentity(from: source, to: target)
            return (target.identity, Progress())
        }
        guard kind != source.identity.engineName else {
            throw .mismatch("\(path) is on \(kind) already; choose another engine")
        }
        guard kind != .memory else { throw .mismatch("the memory engine has no directory; choose another engine") }
        try VersionGate.checkEngine(kind, active: ClusterVersion(directoryFormat: source.identity.format))
        let copied = try make(other, from: source) { (path) throws(EngineError) in
            let target = try NodeDirectory.makeCopy(path, of: source.identity, engine: kind)
            let copied = try copy(source, target, progress)
            if source.isOutdated { try target.markOutdated() }
            try target.seal()
            return copied
        }
        // From here on nothing is thrown away: repeating the command finishes what is left to do.
        let target = try NodeDirectory.openStopped(other)
        if source.identity.isCopy != true { try transferIdentity(from: source, to: target) }
        return (target.identity, copied)
    }

    private static func copy(
        _ source: NodeDirectory, _ target: NodeDirectory, _ progress: (Progress) -> Void
    ) throws(EngineError) -> Progress {
        let from = try source.identity.engineName.openCheckingPages(source.enginePath)
        let to = try target.makeEngine()
        let view = try from.snapshot()
        defer { view.close() }
        let families = try from.families()
        let layout =
            source.identity.hasJoined == true ? try FamilyTable.layout(of: source.identity.groupId, in: view) : nil
        if let layout, let quarantine = try Quarantine(layout, in: view) {
            view.close()
            try to.close()
            try from.close()
            throw quarantine.refusal(for: source.path, remedy: "start the node and wait for the repair, or replace it")
        }
        var copied = Progress(familiesTotal: families.count)
        var shards: Set<FamilyID> = []
        if let layout {
            let named = try GroupStorageRows.load(layout, in: view).families
            shards = Set(named.filter { ShardRecord.shard(ofFamily: $0.key) != nil }.values)
        }
        for family in families {
            let staging = try target.staging.make("family")
            let manifest = try from.export(family, from: view, format: ChunkFormat.portable, to: staging)
            if shards.contains(family) { copied.keys += try manifest.userKeyCount(in: staging) }
            try to.createFamily(family)
            try to.ingest(manifest, from: staging, into: family)
            target.staging.remove(staging)
            let check = try to.snapshot()
            defer { check.close() }
            let hash = try check.contentHash(of: family)
            guard hash.description == manifest.contentHash else {
                throw .corruption(
                    place: "\(target.enginePath): \(family) reads as \(hash), but \(manifest.contentHash) was written")
            }
            copied.families += 1
            copied.bytes += manifest.bytes
            progress(copied)
        }
        view.close()
        try to.close()
        try from.close()
        return copied
    }
}
