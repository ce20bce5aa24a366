internal import ArgumentParser
package import FlotillaBackup
internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaInspect
internal import FlotillaSystem
internal import Keyspace

extension ExistingKeys: ExpressibleByArgument {}

extension IntoError {
    package var exitCode: Int32 {
        switch cause {
        case .failed: Exit.failed.rawValue
        case .unavailable: Exit.unavailable.rawValue
        case .file(let error): error.exitCode.rawValue
        case .interrupted(let signal): 128 + signal
        }
    }
}

/// `flotilla snapshot restore` without `--out`: writes the keys to a running cluster.
package struct IntoOptions: ParsableArguments {
    @Option(name: [.customLong("endpoints"), .customLong("into")], help: endpointsHelp) var addresses: String?
    @Option(help: "Prefix to add to every key (\\xNN escapes a byte).") var prefix: String?
    @Flag(help: "Restore keys under their original names.") var inPlace = false
    @Option(help: "Restore only keys with this prefix (\\xNN escapes a byte).") var onlyPrefix: String?
    @OptionGroup var redis: RedisDatabaseOption
    @OptionGroup var shards: ShardSelectionOptions
    @Option(help: "How to treat existing keys: overwrite or keep.")
    var existing = ExistingKeys.overwrite
    @Option(help: "Rate limit in keys per second, 0.1 to 1000000000.") var rate: Double?
    @Option(
        help: "Progress file for resuming (default: the backup's path plus .restore-progress).",
        transform: ArgumentText.path)
    var progress: String?
    @Option(
        help: "Fail after this time without a response, 0.1 to 86400 seconds (default: 2m).", transform: Units.seconds)
    var timeout: Double = 120.0
    @Option(name: [.customShort("w"), .customLong("write-out")], help: "Output format: table or json.")
    var format: OutputFormat = .table

    package init() {}

    package var endpoints: [String] { (try? clusterEndpoints(addresses)) ?? [] }

    /// The first option of this group that was given.
    var stray: String? {
        if addresses != nil { return "--endpoints" }
        if prefix != nil { return "--prefix" }
        if inPlace { return "--in-place" }
        if onlyPrefix != nil { return "--only-prefix" }
        if redis.database.isStandalone { return "--redis-db" }
        if !shards.onlyGroup.isEmpty { return "--only-group" }
        if !shards.onlyShard.isEmpty { return "--only-shard" }
        if rate != nil { return "--rate" }
        if progress != nil { return "--progress" }
        if existing != .overwrite { return "--existing" }
        return format == .table ? nil : "-w"
    }

    func check() throws {
        _ = try clusterEndpoints(addresses)
        let typed = BytesText.parse(ArgumentText.bytes(of: prefix ?? ""))
        if typed.isEmpty, !inPlace {
            throw ValidationError(
                "Give --prefix P to prefix every key, --in-place to keep the original names, or --out for a new cluster."
            )
        }
        if !typed.isEmpty, inPlace { throw ValidationError("Give --prefix or --in-place, not both.") }
        if let rate { try require("--rate", rate, in: 0.1...1e9, "keys per second") }
        try require("--timeout", timeout, in: ArgumentLimits.seconds, "seconds")
    }

    package func request(from archive: String) -> IntoRequest {
        var path = archive
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        var request = IntoRequest(archive: path, progressPath: progress ?? "\(path).restore-progress")
        request.prefix = BytesText.parse(ArgumentText.bytes(of: prefix ?? ""))
        request.onlyPrefix = redis.database.storedKey(BytesText.parse(ArgumentText.bytes(of: onlyPrefix ?? "")))
        request.database = redis.database
        (request.selection, request.existing) = (shards.selection, existing)
        request.rate = rate
        request.patience = .seconds(timeout)
        return request
    }

    func run(from archive: LocalArchive, _ destination: any KeyDestination) async throws {
        var request = request(from: archive.path)
        if progress == nil, let name = archive.origin?.split(separator: "/").last {
            request.progressPath = "\(name).restore-progress"
        }
        let warning = "--prefix hides the restored Redis keys from Redis clients; add --redis-db N to keep them visible"
        try await withWarning(Self.hidesRedisKeys(request) ? warning : nil) {
            try await run(request, from: archive, destination)
        }
    }

    /// Whether the prefix would go before the `{dbN}` of a selected key. The restore itself reports a bad archive.
    private static func hidesRedisKeys(_ request: IntoRequest) -> Bool {
        guard !request.prefix.isEmpty, !request.database.isStandalone else { return false }
        let tagStart = Array("{db".utf8)
        let prefix = tagStart.starts(with: request.onlyPrefix) ? tagStart : request.onlyPrefix
        guard prefix.starts(with: tagStart), let store = try? InspectedStore(request.archive) else { return false }
        return store.redisDatabase(ofKeysWith: prefix, ReadProgress()) != nil
    }

    private func run(_ request: IntoRequest, from archive: LocalArchive, _ destination: any KeyDestination) async throws
    {
        let start = ContinuousClock.now
        let summary: IntoSummary
        do throws(IntoError) {
            summary = try await IntoRun(request: request, destination: destination).run()
        } catch {
            note("flotilla: \(archive.describe(error.sentence))")
            throw ExitCode(error.exitCode)
        }
        if format == .json {
            try confirmJSON(summary)
        } else {
            let seconds = (ContinuousClock.now - start) / .seconds(1)
            try StandardOutput.confirm(archive.describe(Self.text(summary, request, seconds)))
        }
    }

    static func text(_ summary: IntoSummary, _ request: IntoRequest, _ seconds: Double) -> String {
        let place = request.prefix.isEmpty ? "in place" : "under \"\(BytesText.escaped(request.prefix))\""
        var text = "\(request.archive): restored \(counted(summary.keys, "key")) (\(humanBytes(summary.bytes)))"
        text += " into cluster \(summary.clusterId) \(place)"
        if request.database.isStandalone { text += " in Redis database \(request.database.number)" }
        if request.existing == .keep { text += "; \(summary.kept) of them already existed and kept their values" }
        if summary.expired > 0 { text += "; \(summary.expired) of them have expired" }
        return text + "; \(decimal(seconds, 1)) s\(summary.wasResumed ? " since it resumed" : "")"
    }
}
