internal import ArgumentParser
internal import Client
internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import Keyspace

/// Runs `kv import --from`.
struct RedisImport {
    /// A copied TTL starts when its write commits, up to `--timeout` late. Verification allows this much more.
    private static let ttlSlack: Duration = .seconds(5)

    private let options: RedisImportOptions
    private let cluster: ClusterOptions
    private let isDryRun: Bool
    private let source: RedisSource
    private let report: RedisImportReport

    init(_ options: RedisImportOptions, into cluster: ClusterOptions, isDryRun: Bool) throws {
        (self.options, self.cluster, self.isDryRun) = (options, cluster, isDryRun)
        source = try options.source(timeout: cluster.deadline)
        report = RedisImportReport(format: cluster.format)
    }

    func run() async throws {
        let counts: [RedisImportReport.Counts]
        do { counts = try await runPasses() } catch let error as RedisSourceError {
            note("flotilla: \(error.message)")
            throw error.isUnavailable ? Exit.unavailable : Exit.failed
        }
        try report.summarize(counts[0], verified: options.verify ? counts.last : nil, isDryRun: isDryRun)
        if counts.contains(where: { $0.different > 0 }) { throw Exit.notFound }
        if counts.contains(where: { $0.skipped > 0 }) { throw Exit.failed }
    }

    private func runPasses() async throws -> [RedisImportReport.Counts] {
        let owners = try await source.slotOwners()
        let partitions = try await source.partitions(slotOwners: owners)
        try check(partitions)
        report.estimatedKeys = partitions.reduce(0) { $0 + UInt64($1.statistics["keys"] ?? 0) }
        let client = isDryRun && !options.verify ? nil : cluster.makeClient()
        if report.estimatedKeys == 0 {
            note("flotilla: warning: Redis reports no keys; check the URL and its database")
        }
        if !options.standalone, owners.isEmpty {
            note("flotilla: without --standalone, clients in standalone Redis mode will not see these keys")
        }
        if !isDryRun, let client { await warnOfExistingKeys(in: client) }
        let passes = actions(with: client).enumerated().map { RedisImportPass($1, report: report, listsUnfit: $0 == 0) }
        do {
            defer { report.clearProgress() }
            for pass in passes {
                for partition in partitions {
                    let target = options.standalone ? RedisDatabase.standalone[partition.database] : .keyspace
                    let reader = DatabaseReader(try await source.connect(to: partition), target: target)
                    try await pass.run(on: reader, database: partition.database)
                }
            }
            // Keys that moved to a node after its scan caused no redirection.
            if !owners.isEmpty, try await source.slotOwners() != owners { throw RedisSourceError.resharded }
        } catch  where !isDryRun {
            note("flotilla: the import stopped after at least \(passes[0].counts.succeeded) keys; it is safe to repeat")
            throw error
        }
        await client?.shutdown()
        return passes.map { $0.counts }
    }

    private func warnOfExistingKeys(in client: FlotillaClient) async {
        let (start, end) = options.standalone ? ("{db", "{dc") : ("", "")
        // The user may lack the permission to scan.
        guard (try? await client.scan(start: start, end: end, limit: 1, keysOnly: true))?.isEmpty == false else {
            return
        }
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
        if !options.standalone, databases.count > 1 {
            let list = databases.map(String.init).joined(separator: ", ")
            throw RedisSourceError("Redis has keys in the databases \(list); give --standalone, or \(remedy)")
        }
        if options.standalone, let last = databases.last, last >= RedisDatabase.standalone.count {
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
