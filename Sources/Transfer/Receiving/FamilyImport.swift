internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftLog

/// Loads batches into unmapped families. A second task reads the loaded rows back and hashes them.
final class FamilyImport: BatchSink, @unchecked Sendable {
    enum Purpose: Sendable {
        /// Only this copy pauses for other clients.
        case servingShard
        case frozenShard, rebuild
    }

    private struct State {
        var families: [FamilyID] = []
        /// The first families, which are loaded completely.
        var loadedCount: Int = 0
        var hasNewRows: Bool = false
        var isAtEnd: Bool = false
        /// Of the first families, which are read back completely.
        var hashes: [ShardHashes] = []
    }

    static let loadsIntoEngine: Bool = true

    private let node: any TransferNode
    private let format: String
    private let purpose: Purpose
    private let state: Monitor<State> = Monitor(State())
    /// Only `add` uses it.
    private var importer: (any BatchImporter)?
    /// Only the verifier uses it.
    private var scan: ShardScan?
    private var verifier: Task<Void, any Error>?

    init(format: String, _ purpose: Purpose, on node: any TransferNode) {
        (self.node, self.format, self.purpose) = (node, format, purpose)
        verifier = node.runtime.spawn { try await self.readBack() }
    }

    var families: [FamilyID] { state.withLock(\.families) }
    /// One for each family, after `verify`.
    var hashes: [ShardHashes] { state.withLock(\.hashes) }
    private var priority: MovePriority { purpose == .rebuild ? .low : node.throttle.current.priority }

    func add(_ batch: [UInt8], _ id: BatchID) async throws {
        if purpose == .servingShard { try await node.throttle.yieldToClients() }
        try await node.runtime.offload(at: priority) { [self] in
            if importer == nil {
                let family = try node.families.take()
                state.withLock { $0.families.append(family) }
                importer = try node.files.importer(for: family, format: format)
            }
            do { try batch.isEmpty ? importer.take()?.finish() : importer?.add(batch) } catch let error as EngineError
                where error.isDamage
            { throw alarm("an intact batch fails to load: \(error)") }
        }
        state.update {
            $0.hasNewRows = true
            if batch.isEmpty { $0.loadedCount += 1 }
        }
    }

    func verify(_ manifests: [FamilyManifest]) async throws {
        state.update { $0.isAtEnd = true }
        try await verifier.take()?.value
        let (found, sent) = (hashes.map(\.sum.description), manifests.map(\.contentHash))
        guard found != sent, node.settings.injectedBug != .skipsHashes || purpose == .rebuild else { return }
        let difference = zip(found, sent).first(where: !=).map { ": \($0) instead of \($1)" } ?? ""
        throw alarm("the loaded rows read back differently\(difference)")
    }

    private func alarm(_ reason: String) -> KvError {
        node.log.critical("\(reason); the copy is discarded, and the source keeps its data; check this node's disk")
        return KvError(.copyDiffers, reason)
    }

    func discard() {
        verifier.take()?.cancel()
        node.runtime.spawn { [self] in try await node.runtime.offload { self.importer = nil } }
        node.replica?.discard(state.withLock { exchange(&$0.families, with: []) })
    }

    private func readBack() async throws {
        while try await state.wait({ exchange(&$0.hasNewRows, with: false) ? true : $0.isAtEnd ? false : nil }) {
            try await hashNewRows()
        }
    }

    private func hashNewRows() async throws {
        while case let seen = state.withLock({ $0 }), let family = seen.families.dropFirst(seen.hashes.count).first {
            var current = scan.take() ?? ShardScan(family)
            try await node.throttle.advance(&current, in: node.engine, at: priority, yields: purpose == .servingShard)
            guard seen.hashes.count < seen.loadedCount else { return scan = current }
            state.withLock { $0.hashes.append(current.hashes) }
        }
    }
}
