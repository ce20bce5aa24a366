internal import Client
internal import Engines
internal import FlotillaBackup
internal import FlotillaPlacement
internal import FlotillaServer
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import Logging

/// Runs a `LogArchiver` while the controller has chosen this host.
struct LogArchiveRunner: Sendable {
    /// An archiver's status when its latest round ended.
    struct Report: Sendable {
        private static let silenceTolerated: UInt64 = 25_000

        let status: LogArchiveStatus
        let at: UInt64 = monotonicTime()

        var current: LogArchiveStatus {
            var (status, age) = (status, monotonicTime() - at)
            status.lagMs = status.lagMs.map { $0 + age }
            if status.failingMs > 0 { status.failingMs += age }
            if age > Self.silenceTolerated {
                status.problem = status.problem ?? "the target responds slowly or not at all"
            }
            return status
        }
    }

    private static let tick: Duration = .milliseconds(500)
    /// Bounds the backups that are taken if this host cannot see them.
    private static let requestInterval: UInt64 = 30_000

    let agent: HostAgent

    /// Returns when the task is cancelled.
    func run() async {
        repeat {
            guard let registry = await agent.archivedRegistry, let schedule = registry.backup else { continue }
            agent.log.notice("archiving the log to \(schedule.settings.target)")
            await withTaskGroup { tasks in
                tasks.addTask { await archive(schedule, of: registry.clusterID) }
                while await agent.archivedRegistry?.backup?.createdAt == schedule.createdAt,
                    await Tick.wait(.seconds(1))
                {}
                tasks.cancelAll()
            }
            await agent.publish(nil)
        } while await Tick.wait(.seconds(1))
    }

    private func archive(_ schedule: BackupSchedule, of clusterID: [UInt8]) async {
        var timing = LogArchiver.Timing()
        timing.interval = TimerOverride.logInterval.milliseconds ?? timing.interval
        var archiver = LogArchiver(
            HostLogEnvironment(agent: agent), clusterID: clusterID, schedule: schedule.createdAt, timing: timing)
        var (backups, dueAt, requestAt, logged) = (schedule.backups, UInt64(0), UInt64(0), LogArchiveStatus())
        while let current = await agent.archivedRegistry?.backup, !Task.isCancelled {
            let hasChanged = exchange(&backups, with: current.backups) != backups
            if hasChanged { archiver.requestSurvey() }
            guard hasChanged || monotonicTime() >= dueAt else {
                await Tick.wait(min(Self.tick, .milliseconds(dueAt - min(dueAt, monotonicTime()) + 1)))
                continue
            }
            dueAt = await archiver.step()
            guard !Task.isCancelled else { return }
            var status = archiver.status
            await agent.publish(Report(status: status))
            // An election or a burst of writes delays a round briefly.
            if status.failingMs == 0, status.lagMs ?? .max < 2 * timing.interval { status.problem = nil }
            if let gap = status.gap, gap != logged.gap { agent.log.warning("a restore window has ended: \(gap)") }
            if let problem = status.problem, logged.problem == nil {
                agent.log.warning("archiving the log: \(problem)")
            }
            logged = status
            // A failed backup is repeated anyway.
            if archiver.needsBase, current.running == nil, current.requestedAfter == nil, current.failure == nil,
                await agent.registry?.backup == current, monotonicTime() >= requestAt,
                (try? await agent.contact.controller?.change(.backup(.request))) != nil
            {
                requestAt = monotonicTime() + Self.requestInterval
            }
        }
    }
}

/// A worker process does all I/O on the target, as for backups.
private struct HostLogEnvironment: LogEnvironment {
    private static let probeTimeout: Duration = .seconds(1)
    private static let readTimeout: Duration = .seconds(10)
    /// Smaller files are staged whatever the free space.
    private static let stagedBytesTolerated: Int = 1 << 20

    let agent: HostAgent

    var now: UInt64 { monotonicTime() }

    func addresses(of gid: GroupID) async -> [String] { await agent.registry?[group: gid]?.addresses ?? [] }

    func send(_ request: LogRequest, to address: String) async throws -> LogPage {
        try await agent.peers.readLog(
            request, at: address, timeout: request.bytesMax == 0 ? Self.probeTimeout : Self.readTimeout)
    }

    func survey(knownTip: SegmentName?) async throws -> LogSurvey { try await run(.surveyLog(knownTip: knownTip)) }

    func store(_ file: [UInt8], as name: SegmentName) async throws {
        let (staging, directory) = try await offload { [data = agent.options.gateway.directory] in
            let staging = BackupStaging(dataDirectory: data)
            let directory = try staging.directory("log")
            if file.count > Self.stagedBytesTolerated { try staging.checkSpace(for: directory) }
            try writeFile("\(directory)/\(name)", file)
            return (staging, directory)
        }
        defer { withExtendedLifetime(staging) {} }
        let _: NoContent = try await run(.storeSegment(name, directory: directory, host: agent.id))
    }

    private func run<Value: Decodable>(_ operation: BackupJob.Operation) async throws -> Value {
        guard let registry = await agent.registry, let location = registry.backup?.settings.target else {
            throw CancellationError()
        }
        let target = registry.backupTarget(location, on: await agent.id)
        return try await BackupJob(
            operation: operation, location: try target.clusterDirectory, dataDirectory: agent.options.gateway.directory,
            target: target
        ).run(returning: Value.self)
    }
}

extension HostAgent {
    /// `nil` unless this host is to archive the log.
    fileprivate var archivedRegistry: HostRegistry? {
        contact.isArchiver && registry?.archivesLog == true ? registry : nil
    }

    fileprivate func publish(_ report: LogArchiveRunner.Report?) {
        contact.logArchive = report
        reportWakeup.signal()
    }

    /// Replicas look for this file, so they keep their logs from the moment that they start.
    func markLogRetention(by registry: HostRegistry) {
        let path = "\(directory.path)/\(ServeOptions.keepLogName)"
        guard fileExists(path) != registry.archivesLog else { return }
        if registry.archivesLog { try? writeFile(path, []) } else { _ = unlinkFile(path) }
    }
}
