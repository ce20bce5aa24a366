internal import Engines
internal import FlotillaInspect
internal import FlotillaPlacement
internal import Glibc
internal import RaftLog

/// Fills the directory of a replica in the state `restoring`.
struct ReplicaRestore: Codable, Sendable {
    private let source: RestoreSource
    private let registryID: String
    private let gid: GroupID
    private let engine: EngineKind
    private let directory: String
    private let scratch: String

    /// Call it before each start of the replica. It restores at most once: a second copy would have the same identity,
    /// but not the votes and writes of the first.
    static func prepare(
        _ replica: ManagedReplica, in registry: HostRegistry, engine: EngineKind, directory: String,
        dataDirectory: String
    ) async throws {
        let records = "\(dataDirectory)/restored"
        let marker = "\(records)/\(replica.name)"
        if directoryEntries(directory)?.isEmpty != false {
            guard !fileExists(marker), let source = registry.restoreSource else {
                throw BackupError(
                    "\(directory) was lost after its restore; put it back, or repeat `init --from` on empty hosts")
            }
            let restore = ReplicaRestore(
                source: source, registryID: registry.id, gid: replica.gid, engine: engine, directory: directory,
                scratch: "\(marker).partial")
            _ = try await BackupJob(
                operation: .restore(restore), location: source.location, dataDirectory: dataDirectory
            )
            .run(returning: UInt64.self)
        }
        try syncDirectory("\(directory)/..")
        try makeDirectories(records)
        try writeFile(marker, [], sync: true)
        try syncDirectory(records)
    }

    /// Runs in the worker. Returns the number of rows.
    func execute(from store: any BackupStore) throws -> UInt64 {
        let backup = try Backup(Archive(store.read(groups: [gid])))
        guard backup.archive.seal == source.seal else {
            throw BackupError("\(source.location) has changed since `init`; put the original backup back")
        }
        var groups = Dictionary(grouping: source.replicas, by: \.gid).mapValues { $0.map(\.address) }
        let controllers = groups.removeValue(forKey: .controller) ?? []
        // Every host must draw the same incarnations.
        var random = SplitMix64(seed: registryID.utf8.reduce(0) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 })
        var plan = try RestorePlan(
            backup, RestoreTarget(controllers: controllers, groups: groups, engines: [engine]), random: &random)
        plan.restrict(to: gid)

        try makeDirectories(scratch)
        // The worker of a killed host may not have ended yet.
        let lock = try DirectoryLock.making(scratch)
        defer { withExtendedLifetime(lock) { removeTree(scratch, itself: true) } }
        removeTree(scratch, itself: false)
        let progress = try Restore.run(backup, plan, to: "\(scratch)/nodes")
        try makeDirectories(directory)
        for node in plan.nodes {
            guard rename("\(scratch)/nodes/\(node.name)", directory) == 0 else {
                throw ioError("creating \(directory)")
            }
        }
        return progress.keys
    }
}
