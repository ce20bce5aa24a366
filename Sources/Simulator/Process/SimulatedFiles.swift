internal import Engines
internal import FlotillaTransfer

/// A process's spilled and kept batches, in memory.
final class SimulatedFiles: TransferFiles, TransferDirectories, @unchecked Sendable {
    private var names: Set<String> = []
    private let node: WorldNode
    private let scheduler: VirtualRuntime

    init(_ node: WorldNode, _ scheduler: VirtualRuntime) { (self.node, self.scheduler) = (node, scheduler) }

    var directories: any TransferDirectories { self }
    var spillCount: Int { names.count { $0.hasPrefix("out") } }

    func make(_ kind: String) -> String {
        let name = "\(kind)-\(scheduler.random() % 1_000_000_000)"
        scheduler.outbox.files[name[...]] = [:]
        names.insert(name)
        if kind == "out" { scheduler.count(\.spilledExports) }
        return name
    }

    func remove(_ directory: String) {
        names.remove(directory)
        scheduler.outbox.files[directory[...]] = nil
    }

    func removeSoon(_ directory: String) { remove(directory) }

    func write(_ batch: [UInt8], to path: String, sync: Bool) throws(EngineError) {
        try node.requireSpace(at: scheduler.now)
        scheduler.outbox.files[path.prefix { $0 != "/" }]?[path] = batch
    }

    func read(_ path: String) throws(EngineError) -> [UInt8] {
        guard let batch = scheduler.outbox.files[path.prefix { $0 != "/" }]?[path] else {
            throw .io(place: path, errno: 2)
        }
        return batch
    }

    func takeChunk(_ reference: [UInt8]) throws(EngineError) -> [UInt8] {
        let path = FileReference.name(in: reference)
        guard let chunk = scheduler.outbox.files[path.prefix { $0 != "/" }]?.removeValue(forKey: path),
            !scheduler.fails(percent: 1)
        else { throw .unsupported("reading \(path)") }
        scheduler.count(\.sharedFiles)
        return chunk
    }

    func importer(for family: FamilyID, format: String) throws(EngineError) -> any BatchImporter {
        guard format == ChunkFormat.portable else { return try node.engine.importer(for: family, format: format) }
        return ChunkImporter(FaultyLoader(node, scheduler, family))
    }
}

/// Writes a few rows at a time. Sometimes it fails, or loses a row, which only reading the family back reveals.
private final class FaultyLoader: FamilyLoader {
    private let node: WorldNode
    private let scheduler: VirtualRuntime
    private let family: FamilyID
    private var batch: WriteBatch = WriteBatch()
    private var losesRow: Bool

    init(_ node: WorldNode, _ scheduler: VirtualRuntime, _ family: FamilyID) {
        (self.node, self.scheduler, self.family) = (node, scheduler, family)
        losesRow = scheduler.fails(percent: 2)
    }

    func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws(EngineError) {
        if losesRow, scheduler.fails(percent: 30) {
            losesRow = false
            return scheduler.count(\.damaged)
        }
        batch.put(family, key: key, value: value)
        if batch.count == 7 { try write(.buffered) }
    }

    func finish() throws(EngineError) {
        try write(.synced)
        if scheduler.fails(percent: 1) { throw .io(place: "loading \(family)", errno: 5) }
    }

    /// Transfers drop the family instead.
    func abandon() {}

    private func write(_ durability: Durability) throws(EngineError) {
        try node.requireSpace(at: scheduler.now)
        try node.engine.write(exchange(&batch, with: WriteBatch()), durability: durability)
    }
}
