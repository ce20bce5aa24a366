package import Engines

/// The contents of an export.
package struct ExportSource: Sendable {
    /// The export closes it.
    var snapshot: any ReadSnapshot
    var families: [FamilyID]
    var header: [UInt8]
    /// Runs after each batch. It may block.
    var didProduce: @Sendable () throws -> Void = {}
    /// Runs after the last batch, while the snapshot is open.
    var didFinish: @Sendable ([FamilyManifest]) throws -> Void = { _ in }

    package init(snapshot: any ReadSnapshot, families: [FamilyID], header: [UInt8]) {
        (self.snapshot, self.families, self.header) = (snapshot, families, header)
    }
}

/// Produces the batches of an export's families. Every method blocks, and one thread uses it at a time.
final class ExportScan: @unchecked Sendable {
    let source: ExportSource
    let format: String
    private let batchBytes: Int
    private let node: any TransferNode
    private var exporter: FamilyExporter?
    private var position: BatchID = .first
    private var startKeys: [BatchID: [UInt8]] = [:]
    private(set) var manifests: [FamilyManifest] = []

    init(_ source: ExportSource, format: String, batchBytes: Int, on node: any TransferNode) {
        (self.source, self.format, self.batchBytes, self.node) = (source, format, batchBytes, node)
    }

    /// Returns `nil` after the last batch of the last family.
    func next() throws -> (id: BatchID, bytes: [UInt8])? {
        while position.family < source.families.count {
            let current = try exporter ?? makeExporter(position.family, from: [])
            exporter = current
            let start = current.nextKey
            if let batch = try current.next() {
                defer { position.number += 1 }
                if format == ChunkFormat.portable { startKeys[position] = start }
                return (position, batch)
            }
            manifests.append(current.manifest(format: format))
            (exporter, position) = (nil, BatchID(family: position.family + 1, number: 0))
        }
        try source.didFinish(manifests)
        return nil
    }

    /// Produces an earlier portable chunk again.
    func rebuild(_ id: BatchID) throws -> [UInt8]? {
        try startKeys[id].flatMap { try makeExporter(id.family, from: $0).next() }
    }

    func close() {
        exporter = nil
        source.snapshot.close()
    }

    private func makeExporter(_ family: Int, from key: [UInt8]) throws -> FamilyExporter {
        let encoder = try node.engine.encoder(format: format, batchBytes: batchBytes)
        return try FamilyExporter(source.families[family], in: source.snapshot, from: key, encoder)
    }
}
