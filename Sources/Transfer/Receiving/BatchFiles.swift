internal import Engines
internal import Keyspace

/// Stores batches as files, which this node serves to other members later.
struct BatchFiles: BatchSink {
    static let loadsIntoEngine: Bool = false

    let directory: String
    private let node: any TransferNode

    init(on node: any TransferNode) throws { (self.node, directory) = (node, try node.files.directories.make("kept")) }

    func add(_ batch: [UInt8], _ id: BatchID) async throws {
        guard !batch.isEmpty else { return }
        try await node.runtime.offload { try node.files.write(batch, to: id.path(in: directory), sync: true) }
    }

    /// Each batch has passed its checksum. The member that loads them compares the content hash.
    func verify(_ manifests: [FamilyManifest]) {}

    func discard() { node.files.directories.removeSoon(directory) }
}
