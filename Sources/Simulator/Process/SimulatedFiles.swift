internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer

/// A process's export files, in memory and in the portable format.
final class SimulatedFiles: TransferFiles, TransferDirectories, @unchecked Sendable {
    struct Directory {
        var manifests: [FamilyManifest] = []
        /// By full path.
        var files: [String: [UInt8]] = [:]
        var isFromEarlierProcess: Bool = false
    }

    private static let resumablePrefix: String = "incoming-"

    private(set) var open: [String: Directory] = [:]
    private var leftovers: [String: Directory]
    private let node: WorldNode
    private let scheduler: VirtualRuntime

    init(_ node: WorldNode, _ scheduler: VirtualRuntime) {
        (self.node, self.scheduler, leftovers) = (node, scheduler, node.directory.leftovers)
        for name in leftovers.keys { leftovers[name]?.isFromEarlierProcess = true }
    }

    /// The directories that survive a restart.
    var resumable: [String: Directory] {
        open.filter { $0.key.hasPrefix(Self.resumablePrefix) }.merging(leftovers) { current, _ in current }
    }

    var directories: any TransferDirectories { self }
    var formats: [String] { [ChunkFormat.portable] }

    private subscript(path: String) -> [UInt8]? {
        get { open[String(path.prefix { $0 != "/" })]?.files[path] }
        set { open[String(path.prefix { $0 != "/" })]?.files[path] = newValue }
    }

    func make(_ kind: String) -> String {
        let name = "\(kind)-\(scheduler.random() % 1_000_000_000)"
        open[name] = Directory()
        return name
    }

    func resume(_ shard: String) -> String {
        let name = Self.resumablePrefix + shard
        if open.updateValue(leftovers.removeValue(forKey: name) ?? Directory(), forKey: name) != nil {
            scheduler.emit { try $0.violate("\($0.nodes[$1].name) fetches a shard twice under one epoch") }
        }
        return name
    }

    func leave(_ directory: String) { leftovers[directory] = open.removeValue(forKey: directory) }
    func removeSoon(_ directory: String) { open[directory] = nil }

    /// The transfer counts as open until `removeSoon`.
    func remove(_ directory: String) {
        for path in open.values.flatMap(\.files.keys) where path.hasPrefix("\(directory)/") { self[path] = nil }
    }

    func removeLeftovers(but wanted: [String]) {
        leftovers = leftovers.filter { wanted.contains(String($0.key.dropFirst(Self.resumablePrefix.count))) }
    }

    func export(_ family: FamilyID, from snapshot: any ReadSnapshot, formats: [String], to directory: String)
        throws(EngineError) -> FamilyManifest
    {
        try node.requireSpace(at: scheduler.now)
        return try PortableExport.split(family, of: snapshot) { self["\(directory)/\($0.name)"] = $0.bytes }
    }

    /// Sometimes the engine fails after loading, or loses a row of a migrating shard, which only reading it back reveals.
    func ingest(_ manifest: FamilyManifest, from directory: String, into family: FamilyID) throws(EngineError) {
        try node.requireSpace(at: scheduler.now)
        try PortableExport.load(manifest, from: directory, with: BatchLoader(node.engine, family)) { self[$0] ?? [] }
        if scheduler.fails(percent: 1) { throw .io(place: directory, errno: 5) }
        guard directory.hasPrefix(Self.resumablePrefix), let key = manifest.lastKey, scheduler.fails(percent: 3) else {
            return
        }
        var batch = WriteBatch()
        batch.delete(family, key: key)
        try node.engine.write(batch, durability: .synced)
        scheduler.count(\.damaged)
    }

    func areIntact(_ manifest: FamilyManifest, in directory: String) -> Bool {
        manifest.files.allSatisfy { crc32c(self["\(directory)/\($0.name)"] ?? []) == $0.crc32c }
    }

    func arrange(_ directory: String, for manifests: [FamilyManifest], keeping: Set<TransferPlan.Place>) {
        guard let old = open[directory] else { return }
        let kept = keeping.map { "\(directory)/\($0.family)/\($0.name)" }
        if old.isFromEarlierProcess, !kept.isEmpty { scheduler.count(\.inherited) }
        open[directory] = Directory(manifests: manifests, files: old.files.filter { kept.contains($0.key) })
    }

    func manifests(in directory: String) -> [FamilyManifest] { open[directory]?.manifests ?? [] }
    func size(of path: String) -> UInt64? { self[path].map { UInt64($0.count) } }
    func sync(_ path: String) {}

    func reader(_ path: String, from offset: UInt64) throws -> (UnsafeMutableRawBufferPointer) throws -> Int {
        guard let bytes = self[path] else { throw TransferError("\(path) is missing") }
        return ExportStore.reader(of: bytes.dropFirst(Int(offset)))
    }

    func writer(_ path: String, from offset: UInt64) -> @Sendable (ArraySlice<UInt8>) throws -> Void {
        self[path] = Array((self[path] ?? []).prefix(Int(offset)))
        return { self[path]? += $0 }
    }
}
