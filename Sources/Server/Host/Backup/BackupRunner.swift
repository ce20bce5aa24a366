internal import Client
internal import FlotillaBackup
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
    private let startedAt: ContinuousClock.Instant = .now
    /// A response can be newer than the host's copy.
    private var response: HostRegistry?
    private var timer: BackupTimer
    /// Why the latest attempt to delete or read back each of these backups has failed.
    private var cleanupProblems: [UInt64: String] = [:]
    private var loggedProblem: String?

    private var log: Logger { agent.log }
    /// In milliseconds.
    private var uptime: UInt64 { UInt64(startedAt.duration(to: .now) / .milliseconds(1)) }

    init(_ agent: HostAgent) async {
        let host = await agent.id
        (self.agent, self.host, timer) = (agent, host, BackupTimer(host: host))
    }

    /// Returns when the task is cancelled.
    func run() async {
        while !Task.isCancelled {
            if let registry = await registry() {
                let uptime = self.uptime
                if let schedule = registry.backup, timer.startsSurvey(of: schedule, uptime: uptime) {
                    await survey(schedule, in: registry)
                    guard await self.registry()?.revision == registry.revision else { continue }
                }
                switch timer.next(in: registry, uptime: uptime, now: BackupSchedule.now) {
                case .request(let change):
                    if let registry = await send(change), case .claim = change { await backUp(registry) }
                case .delete(let run):
                    await delete(run, in: registry)
                    continue
                case .readBack(let run):
                    await readBack(run, in: registry)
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
        let arguments = agent.options.clientArguments("--controllers", in: claimed)
        do {
            let job = try job(.create(clientArguments: arguments), for: run, in: claimed)
            let receipt = try await execute(job, returning: BackupReceipt.self) { try await self.renewClaim(of: run) }
            log.notice("verified the backup \(job.location)")
            if let reason = receipt.inconsistency { log.warning("the backup is not a consistent cut: \(reason)") }
            let milliseconds = UInt32(clamping: Int(start.duration(to: .now) / .milliseconds(1)))
            await report(
                .finish(
                    number: run.number, bytes: receipt.fileBytes ?? 0, milliseconds: milliseconds,
                    inconsistency: receipt.inconsistency))
        } catch {
            guard !Task.isCancelled else { return }
            log.warning("the scheduled backup failed: \(error)")
            await report(.fail(number: run.number, reason: "\(error)"))
            timer.requestSurvey()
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

    /// Work on a stalled target must not delay backups to its replacement.
    private func execute<Value: Decodable & Sendable>(_ job: BackupJob, returning: Value.Type) async throws -> Value {
        let target = await registry()?.backup?.settings.target
        return try await execute(job, returning: Value.self) { try await self.awaitChange(of: target) }
    }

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

    private func survey(_ schedule: BackupSchedule, in registry: HostRegistry) async {
        var (check, stored) = (TargetCheck(host: host), Set<UInt64>?.none)
        do {
            let target = registry.backupTarget(schedule.settings.target, on: host)
            let job = BackupJob(
                operation: .survey, location: try target.clusterDirectory,
                dataDirectory: agent.options.gateway.directory, target: target)
            let listing = try await execute(job, returning: TargetListing.self)
            (check.marker, stored) = (listing.marker, Set(listing.numbers))
        } catch { check.problem = "\(error)" }
        guard !Task.isCancelled else { return }
        let pending = Set((schedule.obsolete + schedule.kept.filter { $0.readBackID != nil }).map(\.number))
        cleanupProblems = cleanupProblems.filter { pending.contains($0.key) }
        check.cleanupProblem = cleanupProblems.min { $0.key < $1.key }?.value
        var survey = TargetSurvey(of: schedule, check, stored: stored)
        if schedule.backups.contains(where: { $0.host != host }) {
            let hosts = try? await agent.contact.controller?.hosts()?.overview.hosts
            survey.deadHosts = hosts?.filter { $0.status == .dead }.map(\.id) ?? []
        }
        if exchange(&loggedProblem, with: check.problem) == nil, let problem = check.problem {
            log.warning("cannot use the backup target: \(problem)")
        }
        // Every change is audited, so an unchanged result is not sent.
        let known = await self.registry()
        var expected = known
        try? expected?.apply(.backup(.surveyed(survey)))
        guard expected != known, await acceptsSurveys(registry), let changed = await send(.surveyed(survey))?.backup
        else { return }
        for run in changed.backups
        where run.isMissing == true && schedule.usable.contains(where: { $0.number == run.number }) {
            if let location = try? registry.location(of: run) { log.warning("the backup \(location) is missing") }
        }
    }

    private func acceptsSurveys(_ registry: HostRegistry) async -> Bool {
        guard registry.backup?.checks == nil else { return true }
        for address in registry.controllers {
            if let versions = try? await agent.peers.node(address).versions {
                return versions.active.supports(.backupChecks)
            }
        }
        return false
    }

    private func delete(_ run: BackupSchedule.Run, in registry: HostRegistry) async {
        await cleanUp(run, "delete an obsolete backup") {
            // Other hosts' backups may be in directories that this host does not share.
            let kept = registry.backup?.backups.filter { $0.host == host || $0.isMissing == true }.map(\.number) ?? []
            let job = try job(
                .delete(lapsedLeases: timer.lapsedLeases(of: run, uptime: uptime), kept: Set(kept)), for: run,
                in: registry)
            switch try await execute(job, returning: BackupDeletion.self) {
            case .leased(let files):
                if timer.postponeDeletion(of: run, for: files, uptime: uptime) {
                    log.notice("the backup \(job.location) is being read, so its deletion waits")
                }
            case .done(let existed):
                if existed {
                    log.notice("deleted the \(run.bytes == nil ? "incomplete" : "expired") backup \(job.location)")
                }
                await report(.deleted(number: run.number, host: host, existed: existed))
            }
        }
    }

    private func readBack(_ run: BackupSchedule.Run, in registry: HostRegistry) async {
        await cleanUp(run, "read a backup back") {
            let job = try job(.verify, for: run, in: registry)
            let damage = try await execute(job, returning: BackupVerdict.self).damage
            if let damage { log.warning("the backup \(job.location) is damaged: \(damage)") }
            await report(.readBack(number: run.number, id: run.readBackID, damage: damage))
        }
    }

    /// The next survey carries a failure to `health`.
    private func cleanUp(_ run: BackupSchedule.Run, _ purpose: String, _ body: () async throws -> Void) async {
        var problem: String?
        do { try await body() } catch { problem = "cannot \(purpose): \(error)" }
        guard !Task.isCancelled else { return }
        if let problem { log.warning("\(problem)") }
        if exchange(&cleanupProblems[run.number], with: problem) != problem { timer.requestSurvey() }
    }

    private func job(_ operation: BackupJob.Operation, for run: BackupSchedule.Run, in registry: HostRegistry)
        throws(KvError) -> BackupJob
    {
        BackupJob(
            operation: operation, location: try registry.location(of: run),
            dataDirectory: agent.options.gateway.directory,
            target: registry.backup.map { registry.backupTarget($0.settings.target, on: host) })
    }
}

extension HostOptions {
    /// The arguments with which a command reaches the cluster as this host.
    func clientArguments(_ flag: String, in registry: HostRegistry) -> [String] {
        [flag, registry.controllers.joined(separator: ",")] + clientFlags
    }
}

extension BackupSchedule {
    /// Unix milliseconds.
    package static var now: UInt64 { UInt64(max(0, Date().timeIntervalSince1970 * 1_000)) }
}

extension HostRegistry {
    package func location(of run: BackupSchedule.Run) throws(KvError) -> BackupLocation {
        guard let backup else { throw KvError(.notFound, "there is no backup schedule") }
        let name = BackupLayout.name(startedAt: run.startedAt, number: run.number)
        return try backup.settings.target.appending("\(backupDirectoryName)/\(name)")
    }

    /// This cluster's directory in a target.
    package var backupDirectoryName: String { BackupLayout.clusterPrefix + BytesText.hex(clusterID) }

    func backupTarget(_ location: BackupLocation, on host: HostID) -> BackupTarget {
        BackupTarget(
            location, clusterID: BytesText.hex(clusterID),
            expecting: backup?.settings.target == location ? backup?.expectation(on: host) ?? .nothing : .nothing)
    }
}
