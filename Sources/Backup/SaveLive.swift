package import Engines
package import FlotillaInspect
internal import FlotillaSystem
internal import FoundationEssentials
package import Keyspace
internal import Synchronization

/// `flotilla snapshot save` and `flotilla backup create`: archives of nodes that serve.
///
/// The files are an archive only once `finish` has sealed them. Different groups may be added concurrently.
package final class SaveLive: Sendable {
    private struct State {
        let bar: TerminalBar = TerminalBar()
        var progress: [GroupID: PullProgress] = [:]
        var map: ShardMap?
        var inconsistency: String?

        var total: PullProgress { progress.values.reduce(into: PullProgress()) { $0.add($1) } }
    }

    private let writer: ArchiveWriter
    private let upload: (any ArchiveUpload)?
    private let pull: ArchivePull
    private let state: Mutex<State> = Mutex(State())

    /// - Parameters:
    ///   - out: must not exist, or be empty.
    ///   - madeBy: the program and its version.
    package init(
        _ kind: ArchiveManifest.Kind, out: String, clusterId: String, rate: TransferRate,
        since earlier: EarlierArchive? = nil, upload: (any ArchiveUpload)? = nil, usesTLS: Bool? = nil, madeBy: String
    ) throws(EngineError) {
        let now = UInt64(max(0, Date().timeIntervalSince1970 * 1000))
        var manifest = ArchiveManifest(kind: kind, clusterId: clusterId, createdAtMs: now, madeBy: madeBy)
        manifest.usesTls = usesTLS
        (writer, self.upload) = (try ArchiveWriter(out, manifest, losesChunks: upload != nil), upload)
        pull = ArchivePull(into: writer, rate: rate, since: earlier, upload: upload)
    }

    package func add(_ export: some GroupExport) async throws {
        var pull = pull
        pull.report = { [self, gid = export.gid] in show($0, of: gid) }
        defer { state.withLock { $0.bar.clear() } }
        try await pull.add(export)
        if let map = pull.map { state.withLock { $0.map = map } }
    }

    /// Removes a group, so that it can be added again.
    package func discard(_ gid: GroupID) async throws {
        try await pull.discard(role: gid == .controller ? "controller" : "group", gid: gid)
    }

    private func show(_ progress: PullProgress, of gid: GroupID) {
        state.withLock { state in
            state.progress[gid] = progress
            let total = state.total
            let reused = total.bytesReused > 0 ? ", \(humanBytes(total.bytesReused)) reused" : ""
            let resumed = total.resumed > 0 ? ", resumed \(counted(total.resumed, "time"))" : ""
            state.bar.show(total.bytes, of: total.bytesTotal, "\(humanBytes(total.bytesPulled))\(reused)\(resumed)")
        }
    }

    /// The controller's shard map, once the controller has been added.
    package var map: ShardMap? { state.withLock(\.map) }

    /// Refuses what no cluster can be made of.
    ///
    /// - Parameter inconsistency: why the groups do not show one instant.
    package func completeBackup(inconsistency: String?) throws(EngineError) {
        state.withLock { $0.inconsistency = inconsistency }
        writer.set(consistent: inconsistency == nil)
        try writer.checkBackup()
    }

    /// Makes it durable and seals it.
    package func finish() async throws {
        try await upload?.drain()
        try writer.seal()
        try await upload?.finish(Archive(writer.destination))
    }

    package struct Outcome: Sendable {
        package let location: String
        package let isUploaded: Bool
        package let manifest: ArchiveManifest
        package let progress: PullProgress
        /// Why the groups do not show one instant.
        package let inconsistency: String?
    }

    package var outcome: Outcome {
        let (progress, inconsistency) = state.withLock { ($0.total, $0.inconsistency) }
        return Outcome(
            location: upload?.location ?? writer.destination, isUploaded: upload != nil, manifest: writer.manifest,
            progress: progress, inconsistency: inconsistency)
    }

    /// Removes the local files, unless they are sealed.
    package func discard() {
        state.withLock { $0.bar.clear() }
        writer.discard()
    }
}
