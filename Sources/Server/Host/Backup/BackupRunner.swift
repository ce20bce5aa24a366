internal import FlotillaInspect
package import FlotillaPlacement
internal import FlotillaServer
internal import FoundationEssentials
package import Keyspace
internal import Logging

/// Executes one host's part of the backup schedule, as its `BackupTimer` decides.
actor BackupRunner {
    private static let tick: Duration = .seconds(1)
    private static let reportAttemptsMax: Int = 10

    private let agent: HostAgent
    private let host: HostID
    /// A response can be newer than the host's copy.
    private var response: HostRegistry?

    private var log: Logger { agent.log }

    init(_ agent: HostAgent) async { (self.agent, host) = (agent, await agent.id) }

    /// Returns when the task is cancelled.
    func run() async {
        let start = ContinuousClock.now
        var timer = BackupTimer(host: host)
        while !Task.isCancelled {
            if let registry = await registry() {
                let uptime = UInt64(start.duration(to: .now) / .milliseconds(1))
                switch timer.next(in: registry, uptime: uptime, now: BackupSchedule.now) {
                case .request(let change):
                    if let registry = await send(change), case .claim = change { await backUp(registry) }
                case .delete(let run):
                    await delete(run, in: registry)
                    continue
                case nil: break
                }
            }
            await Tick.wait(Self.tick)
        }
    }

    private func registry() async -> HostRegistry? {
        let copy = await agent.registry
        if copy?.revision ?? 0 >= response?.revision ?? 0 { response = nil }
        return response ?? copy
    }

    @discardableResult
    private func send(_ change: BackupChange) async -> HostRegistry? {
        guard let registry = try? await agent.contact.controller?.change(.backup(change)) else { return nil }
        response = registry
        return registry
    }

    private func backUp(_ claimed: HostRegistry) async {
        guard let run = claimed.backup?.running, run.host == host else { return }
        let start = ContinuousClock.now
        let arguments = ["--controllers", claimed.controllers.joined(separator: ",")] + agent.options.clientFlags
        do {
            let job = try job(.create(clientArguments: arguments), for: run, in: claimed)
            let bytes = try await execute(job, returning: UInt64.self) { try await self.renewClaim(of: run) }
            log.info("verified the backup \(job.location)")
            let milliseconds = UInt32(clamping: Int(start.duration(to: .now) / .milliseconds(1)))
            await report(.finish(number: run.number, bytes: bytes, milliseconds: milliseconds))
        } catch {
            guard !Task.isCancelled else { return }
            log.warning("the scheduled backup failed: \(error)")
            await report(.fail(number: run.number, reason: "\(error)"))
            // If the schedule was removed or replaced meanwhile, nothing else remembers this run.
            if await registry()?.backup?.obsolete.contains(run) != true { await delete(run, in: claimed) }
        }
    }

    /// Stops the job when `watch` throws.
    private func execute<Value: Decodable & Sendable>(
        _ job: BackupJob, returning: Value.Type, watch: @escaping @Sendable () async throws -> Never
    ) async throws -> Value {
        try await withThrowingTaskGroup(of: Value.self) { group in
            group.addTask { try await job.run(returning: Value.self) }
            group.addTask { try await watch() }
            defer { group.cancelAll() }
            guard let value = try await group.next() else { throw CancellationError() }
            return value
        }
    }

    /// A deletion from a stalled target must not delay backups to its replacement.
    private func awaitChange(of target: BackupLocation?) async throws -> Never {
        while await registry()?.backup?.settings.target == target { try await Task.sleep(for: Self.tick) }
        throw BackupError("the schedule's target has changed")
    }

    /// Throws when the claim is lost or the task is cancelled.
    private func renewClaim(of run: BackupSchedule.Run) async throws -> Never {
        var renewed = ContinuousClock.now
        while let schedule = await registry()?.backup, schedule.running == run {
            if renewed.duration(to: .now) >= .milliseconds(BackupTimer.renewInterval),
                await send(.renew(sequence: schedule.sequence)) != nil
            {
                renewed = .now
            }
            try await Task.sleep(for: Self.tick)
        }
        throw BackupError("the schedule has changed, or another host has taken over")
    }

    private func report(_ change: BackupChange) async {
        for _ in 0..<Self.reportAttemptsMax where !Task.isCancelled {
            if await send(change) != nil { return }
            try? await Task.sleep(for: Self.tick)
        }
    }

    private func delete(_ run: BackupSchedule.Run, in registry: HostRegistry) async {
        do {
            let job = try job(.delete, for: run, in: registry)
            let target = await self.registry()?.backup?.settings.target
            let existed = try await execute(job, returning: Bool.self) { try await self.awaitChange(of: target) }
            if existed { log.info("deleted the \(run.bytes == nil ? "incomplete" : "expired") backup \(job.location)") }
            await report(.deleted(number: run.number, host: host, existed: existed))
        } catch {
            if !Task.isCancelled { log.warning("cannot delete an obsolete backup: \(error)") }
        }
    }

    private func job(_ operation: BackupJob.Operation, for run: BackupSchedule.Run, in registry: HostRegistry)
        throws(KvError) -> BackupJob
    {
        BackupJob(
            operation: operation, location: try registry.location(of: run),
            dataDirectory: agent.options.gateway.directory)
    }
}

extension BackupSchedule {
    /// Unix milliseconds.
    package static var now: UInt64 { UInt64(max(0, Date().timeIntervalSince1970 * 1_000)) }
}

extension HostRegistry {
    package func location(of run: BackupSchedule.Run) throws(KvError) -> BackupLocation {
        guard let backup else { throw KvError(.notFound, "there is no backup schedule") }
        let time = Date(timeIntervalSince1970: Double(run.startedAt / 1_000)).formatted(.iso8601)
        let name = "\(time.filter { !"-:".contains($0) })-\(run.number)"
        return try backup.settings.target.appending("\(BackupLayout.clusterPrefix)\(BytesText.hex(clusterID))/\(name)")
    }
}
