public import Engines
internal import FlotillaSharding
internal import Keyspace
package import RaftLog

/// Makes snapshots and backups of stopped nodes.
public enum ArchiveMaker {
    /// Writes the groups of a stopped node's directory, or one of them, as a snapshot: every family in portable chunks,
    /// as one engine snapshot sees them. The directory doesn't change; the log, the vote and staged shards stay behind.
    ///
    /// - Parameters:
    ///   - gid: the group, where the node hosts several; all without it.
    ///   - madeBy: the program and its version.
    ///   - createdAtMs: Unix milliseconds.
    ///
    /// What was written is removed if it can't be finished.
    public static func save(
        from path: String, to out: String, gid: GroupID? = nil, madeBy: String, createdAtMs: UInt64,
        _ progress: ReadProgress = ReadProgress()
    ) throws(EngineError) -> ArchiveManifest {
        let store = try open(path, out, progress)
        let groups = try store.groups(gid)
        guard !groups.isEmpty else { throw .mismatch("\(path) holds no group; its node has never been a member") }
        let manifest = ArchiveManifest(
            kind: .snapshot, clusterId: try store.clusterId() ?? "", createdAtMs: createdAtMs, madeBy: madeBy)
        return try write(manifest, to: out) { (writer) throws(EngineError) in
            for group in groups { try add(group, of: store, to: writer, progress) }
            progress.enter("the files, to make them durable")
        }
    }

    /// Writes a backup of a stopped cluster: of the controller and of each of its groups one node's directory. All must
    /// be of one cluster and of one moment, when no shard is on the move; else nothing is left.
    public static func backUp(
        from paths: [String], to out: String, madeBy: String, createdAtMs: UInt64,
        _ progress: ReadProgress = ReadProgress()
    ) throws(EngineError) -> ArchiveManifest {
        var clusterId: String?
        var map: ShardMap?
        var records: [(path: String, record: BootstrapRecord)] = []
        for path in paths {
            let store = try open(path, out, progress)
            if map == nil { map = try store.shardMap() }
            for group in store.groups {
                if let record = try group.layout.bootstrapRecord(in: group.view) { records.append((path, record)) }
            }
            guard let id = try store.clusterId() else {
                throw .mismatch("\(path) belongs to no cluster yet; its node has never been a member")
            }
            if let clusterId, clusterId != id {
                throw .mismatch("\(path) belongs to cluster \(id), but \(paths[0]) to cluster \(clusterId)")
            }
            clusterId = id
        }
        for (path, record) in records {
            guard let known = map?.groups[record.gid]?.identity, !known.isEmpty, known != record.hash else { continue }
            throw .mismatch(
                "group \(record.gid) was re-bootstrapped, and \(path) does not hold the data that the shard map "
                    + "refers to; give the directory of a node that served the group")
        }
        let manifest = ArchiveManifest(
            kind: .backup, clusterId: clusterId ?? "", createdAtMs: createdAtMs, madeBy: madeBy)
        return try write(manifest, to: out) { (writer) throws(EngineError) in
            for path in paths {
                let store = try open(path, out, progress)
                for group in store.groups { try add(group, of: store, to: writer, progress) }
            }
            try writer.checkBackup()
            progress.enter("the files, to make them durable")
        }
    }

    /// Writes a backup of groups that one engine holds.
    ///
    /// - Parameter progress: is called after each chunk, and stops the backup by throwing.
    package static func backUp(
        _ groups: [(gid: GroupID, header: SnapshotHeader, families: [FamilyID])], of engine: any StorageEngine,
        as manifest: ArchiveManifest, to out: String, progress: () throws -> Void
    ) throws {
        let (writer, view) = try (ArchiveWriter(out, manifest), engine.snapshot())
        defer {
            view.close()
            writer.discard()
        }
        for (gid, header, families) in groups {
            let role = gid == .controller ? "controller" : "group"
            let manifests = try families.enumerated().map { number, family in
                let directory = try writer.makeFamily(role: role, gid: gid, number: number)
                let export = try FamilyExport(family, of: engine, in: view, header: header, to: directory)
                while try export.writeChunk() { try progress() }
                return try export.finish()
            }
            if gid == .controller, let map = try ControllerMachine.map(in: header) {
                writer.set(configNumber: map.number)
            }
            try writer.add(role: role, gid: gid, nodeId: 0, engine: engine.name, header: header, families: manifests)
        }
        try writer.checkBackup()
        try writer.seal()
    }

    private static func open(
        _ path: String, _ out: String, _ progress: ReadProgress
    ) throws(EngineError) -> InspectedStore {
        let store = try InspectedStore(path, progress)
        for group in store.groups {
            if let quarantine = try group.quarantine() { throw quarantine.refusal(for: path) }
        }
        try store.checkPages(progress)
        guard store.kind == .directory else {
            throw .mismatch("\(path) is a \(store.kind.rawValue) already; name the directory of a stopped node")
        }
        if let place = store.identity?.livesElsewhere {
            throw .mismatch("\(path) was converted to \(place); back up that directory")
        }
        guard !InspectFiles.isInside(out, path) else {
            throw .mismatch("\(out) is inside \(path), which must not change; choose another directory")
        }
        return store
    }

    private static func write(
        _ manifest: ArchiveManifest, to out: String, _ fill: (ArchiveWriter) throws(EngineError) -> Void
    ) throws(EngineError) -> ArchiveManifest {
        let writer = try ArchiveWriter(out, manifest)
        do throws(EngineError) {
            try fill(writer)
            try writer.seal()
        } catch {
            writer.discard()
            throw error
        }
        return writer.manifest
    }

    private static func add(
        _ group: InspectedGroup, of store: InspectedStore, to writer: ArchiveWriter, _ progress: ReadProgress
    ) throws(EngineError) {
        guard let engine = store.engine, let view = store.engineSnapshot else { throw .closed }
        let (header, families) = try SnapshotHeader.read(group.layout, in: view)
        var manifests: [FamilyManifest] = []
        for (number, family) in families.enumerated() {
            progress.enter(group.place(of: family, header.families[number]))
            let directory = try writer.makeFamily(role: group.role, gid: group.gid, number: number)
            let export = try FamilyExport(family, of: engine, in: view, header: header, to: directory)
            while try export.writeChunk() {}
            let manifest = try export.finish()
            manifests.append(manifest)
            progress.count(Int(clamping: manifest.bytes))
        }
        if group.isController, let map = try ControllerMachine.map(in: header) { writer.set(configNumber: map.number) }
        try writer.add(
            role: group.role, gid: group.gid, nodeId: group.nodeId ?? 0, engine: engine.name, header: header,
            families: manifests, notApplied: try commandsBehind(header.applied.position.index, in: group.layout, view))
    }

    /// Acknowledged or not: who knows whether is the group, and not this node alone.
    static func commandsBehind(
        _ applied: LogIndex, in layout: GroupLayout, _ view: any ReadView
    ) throws(EngineError) -> UInt64 {
        var (count, next): (UInt64, LogIndex) = (0, applied + 1)
        while true {
            let entries: [Entry]
            do throws(EngineError) {
                entries = try layout.readEntries(from: next, through: .max - 1, bytesMax: 8 << 20, in: view)
            } catch {
                // The log stays behind: its damage doesn't keep what is applied from being saved.
                guard case .corruption = error else { throw error }
                return count + 1
            }
            guard let last = entries.last else { return count }
            count += UInt64(entries.count { $0.kind == .command })
            next = last.index + 1
        }
    }
}

/// Copies one family of an engine into an archive's directory.
private struct FamilyExport {
    private let files: FamilyWriter
    private let exporter: FamilyExporter

    init(
        _ family: FamilyID, of engine: any StorageEngine, in view: any ReadView, header: SnapshotHeader,
        to directory: String
    )
        throws(EngineError)
    {
        files = FamilyWriter(directory, compresses: try FamilyWriter.compresses(header))
        let encoder = try engine.encoder(format: ChunkFormat.portable, batchBytes: ExportBatch.targetBytes)
        exporter = try FamilyExporter(family, in: view, encoder)
    }

    /// Returns false at the end of the family.
    func writeChunk() throws(EngineError) -> Bool {
        guard let chunk = try exporter.next() else { return false }
        try files.add(chunk)
        return true
    }

    func finish() throws(EngineError) -> FamilyManifest {
        try files.finish(exporter.manifest(format: ChunkFormat.portable))
    }
}
