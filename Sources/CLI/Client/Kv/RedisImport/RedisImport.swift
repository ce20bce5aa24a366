internal import ArgumentParser
internal import Client
internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaInspectCommands
internal import FlotillaOperations
internal import FlotillaSystem
internal import Keyspace

/// Runs `kv import --from`.
struct RedisImport {
    /// A copied TTL starts when its write commits, up to `--timeout` late. Verification allows this much more.
    private static let ttlSlack: Duration = .seconds(5)

    private let options: RedisImportOptions
    private let cluster: ClusterOptions
    private let target: RedisDatabasesOption
    private let isDryRun: Bool
    private let source: RedisSource
    private let report: RedisImportReport

    init(_ options: RedisImportOptions, into cluster: ClusterOptions, _ target: RedisDatabasesOption, isDryRun: Bool)
        throws
    {
        (self.options, self.cluster, self.target, self.isDryRun) = (options, cluster, target, isDryRun)
        source = try options.source(timeout: cluster.deadline)
        report = RedisImportReport(format: cluster.format)
    }

    func run() async throws {
        do {
            let owners = try await source.slotOwners()
            let partitions = try await source.partitions(slotOwners: owners)
            try check(partitions)
            try await withWarning(warning(isFromCluster: !owners.isEmpty)) {
                try summarize(await runPasses(over: partitions, owners: owners))
            }
        } catch let error as RedisSourceError {
            note("flotilla: \(error.message)")
            throw error.isUnavailable ? Exit.unavailable : Exit.failed
        }
    }

    private var needsCluster: Bool { !isDryRun || options.verify }

    private func warning(isFromCluster: Bool) async -> String? {
        guard !target.isGiven else { return nil }
        let isStandalone = needsCluster ? await cluster.isStandaloneRedis() : nil
        guard isStandalone ?? !isFromCluster else { return nil }
        return "\(isStandalone == nil ? "in standalone mode, " : "")Redis clients will not see these keys; "
            + "to import for them, add --redis-db all"
    }

    private func summarize(_ counts: [RedisImportPass.Counts]) throws {
        try report.summarize(counts[0], verified: options.verify ? counts.last : nil, isDryRun: isDryRun)
        if counts.contains(where: { $0.different > 0 }) { throw Exit.notFound }
        if counts.contains(where: { $0.skipped > 0 }) { throw Exit.failed }
    }

    private func runPasses(over partitions: [RedisSource.Partition], owners: [Int: Address]) async throws
        -> [RedisImportPass.Counts]
    {
        report.estimatedKeys = partitions.reduce(0) { $0 + UInt64($1.statistics["keys"] ?? 0) }
        let client = needsCluster ? cluster.makeClient() : nil
        if report.estimatedKeys == 0 {
            note("flotilla: warning: Redis reports no keys; check the URL and its database")
        }
        if !isDryRun, let client { await warnOfExistingKeys(in: client) }
        let passes = actions(with: client).enumerated().map { RedisImportPass($1, report: report, listsUnfit: $0 == 0) }
        do {
            defer { report.clearProgress() }
            for pass in passes {
                for partition in partitions {
                    let database = target.isAll ? RedisDatabase.standalone[partition.database] : target.database
                    try await pass.run(on: partition, of: source, into: database)
                }
            }
            // Keys that moved to a node after its scan caused no redirection.
            if !owners.isEmpty, try await source.slotOwners() != owners { throw RedisSourceError.resharded }
        } catch  where !isDryRun {
            note(
                "flotilla: the import stopped after at least \(counted(passes[0].counts.succeeded, "key")); it is safe to repeat"
            )
            throw error
        }
        await client?.shutdown()
        return passes.map { $0.counts }
    }

    private func warnOfExistingKeys(in client: FlotillaClient) async {
        let range = ScanRange(prefix: target.isAll ? Array("{db".utf8) : target.database.prefix)
        // The user may lack the permission to scan.
        guard (try? await client.hasKey(in: range)) == true else { return }
        note("flotilla: warning: the cluster already has keys; those that Redis lacks, such as drained queues, remain")
    }

    private func actions(with client: FlotillaClient?) -> [RedisImportPass.Action] {
        guard let client else { return [.check] }
        let verify = RedisImportPass.Action.verify(client, ttlTolerance: cluster.deadline + Self.ttlSlack)
        return isDryRun ? [verify] : options.verify ? [.copy(client), verify] : [.copy(client)]
    }

    private func check(_ partitions: [RedisSource.Partition]) throws(RedisSourceError) {
        let databases = Set(partitions.map { $0.database }).sorted()
        let remedy = "choose one with redis://HOST:PORT/DATABASE"
        if !target.isAll, databases.count > 1 {
            let list = databases.map(String.init).joined(separator: ", ")
            throw RedisSourceError("Redis has keys in the databases \(list); give --redis-db all, or \(remedy)")
        }
        if target.isAll, let last = databases.last, last >= RedisDatabase.standalone.count {
            throw RedisSourceError(
                "standalone mode has the databases 0 to \(RedisDatabase.standalone.count - 1), not \(last); "
                    + "move it with SWAPDB, or \(remedy)")
        }
        if partitions.contains(where: {
            ($0.statistics["subexpiry"] ?? $0.statistics["keys_with_volatile_items"] ?? 0) > 0
        }) {
            note("flotilla: warning: TTLs of hash fields are not supported; these fields will not expire")
        }
    }
}
