internal import Engines
internal import FlotillaBackup
internal import FlotillaInspect
internal import FlotillaPlacement
internal import FlotillaServer
internal import Glibc
internal import RaftLog

/// Fills the directory of a replica in the state `restoring`.
struct ReplicaRestore: Codable, Sendable {
    private let source: RestoreSource
    private let registryID: String
    private let gid: GroupID
    private let engine: EngineName
    private let directory: String
    private let scratch: String

    /// The directory must never have existed: a second copy would have the identity of the first, but not its writes.
    static func job(_ arguments: ReplicaArguments, engine: EngineName, directory: String) throws -> BackupJob {
        guard let source = arguments.registry.restoreSource else {
            throw BackupError("the cluster names no backup; repeat `init --from` on empty directories")
        }
        let data = arguments.options.gateway.directory
        let restore = ReplicaRestore(
            source: source, registryID: arguments.registry.id, gid: arguments.replica.gid, engine: engine,
            directory: directory, scratch: "\(data)/restoring-\(arguments.replica.name)")
        return BackupJob(operation: .restore(restore), location: source.location, dataDirectory: data)
    }

    /// Runs in the worker. Returns the number of keys.
    func execute(from store: any BackupStore) throws -> UInt64 {
        let backup = try Backup(store.openArchive(groups: [gid]))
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
        try syncDirectory("\(directory)/..")
        return progress.keys
    }
}
