public import Engines
internal import FlotillaCommandSupport
public import FlotillaInspect
internal import FoundationEssentials
public import Keyspace
internal import Synchronization

/// `flotilla snapshot save` and `flotilla backup create`: archives of nodes that serve.
///
/// The files are an archive only once `finish` has sealed them. Different groups may be added concurrently.
public final class SaveLive: Sendable {
    private struct State {
        let bar: ProgressBar = ProgressBar()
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
    public init(
        _ kind: ArchiveManifest.Kind, out: String, clusterId: String, rate: TransferRate,
        since earlier: EarlierArchive? = nil, upload: (any ArchiveUpload)? = nil, usesTLS: Bool? = nil, madeBy: String
    ) throws(EngineError) {
        let now = UInt64(max(0, Date().timeIntervalSince1970 * 1000))
        var manifest = ArchiveManifest(kind: kind, clusterId: clusterId, createdAtMs: now, madeBy: madeBy)
        manifest.usesTls = usesTLS
        (writer, self.upload) = (try ArchiveWriter(out, manifest, losesChunks: upload != nil), upload)
        pull = ArchivePull(into: writer, rate: rate, since: earlier, upload: upload)
    }

    private static func times(_ count: Int) -> String { count == 1 ? "once" : "\(count) times" }

    public func add(_ export: some GroupExport) async throws {
        var pull = pull
        pull.report = { [self, gid = export.gid] in show($0, of: gid) }
        defer { state.withLock { $0.bar.clear() } }
        try await pull.add(export)
        if let map = pull.map { state.withLock { $0.map = map } }
    }

    /// Removes a group, so that it can be added again.
    public func discard(_ gid: GroupID) async throws {
        try await pull.discard(role: gid == .controller ? "controller" : "group", gid: gid)
    }

    private func show(_ progress: PullProgress, of gid: GroupID) {
        state.withLock { state in
            state.progress[gid] = progress
            let total = state.total
            state.bar.total = total.bytesTotal
            let reused = total.bytesReused > 0 ? ", \(humanBytes(total.bytesReused)) reused" : ""
            let resumed = total.resumed > 0 ? ", resumed \(Self.times(total.resumed))" : ""
            state.bar.show("\(humanBytes(total.bytesPulled))\(reused)\(resumed)", done: total.bytes)
        }
    }

    /// The controller's shard map, once the controller has been added.
    public var map: ShardMap? { state.withLock(\.map) }

    /// Refuses what no cluster can be made of.
    ///
    /// - Parameter inconsistency: why the groups do not show one instant.
    public func completeBackup(inconsistency: String?) throws(EngineError) {
        state.withLock { $0.inconsistency = inconsistency }
        writer.set(consistent: inconsistency == nil)
        try writer.checkBackup()
    }

    /// Makes it durable and seals it.
    public func finish() async throws {
        try await upload?.drain()
        try writer.seal()
        try await upload?.finish(Archive(writer.destination))
    }

    /// Prints a summary. It is apart from `finish`, so that a closed output does not discard the archive.
    public func report(asJSON: Bool) throws {
        let (progress, inconsistency) = state.withLock { ($0.total, $0.inconsistency) }
        var summary = try ArchiveSummary(
            path: upload?.location ?? writer.destination, writer.manifest, progress,
            keys: upload == nil ? nil : progress.userKeys)
        summary.inconsistency = inconsistency
        try summary.write(asJSON: asJSON)
        if progress.familiesReused > 0 {
            note(
                """
                reused \(progress.familiesReused) of \(progress.families) families, \
                \(humanBytes(progress.bytesReused)); \(humanBytes(progress.bytesPulled)) transferred
                """)
        }
        if progress.resumed > 0 { note("the connection broke \(Self.times(progress.resumed)) and was resumed") }
        if let inconsistency {
            note("warning: the backup is inconsistent: \(ArchiveManifest.inconsistencyWarning) (\(inconsistency))")
        }
    }

    /// Removes the local files, unless they are sealed.
    public func discard() {
        state.withLock { $0.bar.clear() }
        writer.discard()
    }
}
