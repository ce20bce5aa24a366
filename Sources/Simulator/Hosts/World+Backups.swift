internal import FlotillaPlacement
internal import Keyspace
internal import RaftLog

/// The state of one host process's `BackupRunner`.
final class SimulatedBackupRunner {
    var timer: BackupTimer
    let startedAt: UInt64
    /// A response can be newer than the host's copy.
    var response: HostRegistry?
    /// The timeout of the request in flight.
    var waitsUntil: UInt64 = 0
    var job: (number: UInt64, endsAt: UInt64, renewedAt: UInt64)?

    init(host: HostID, now: UInt64) { (timer, startedAt) = (BackupTimer(host: host), now) }
}

/// Runs the backup schedule through the controller's log, on a target that all hosts share. Backups have no contents.
///
/// In the scenario `backup`, the hosts also survey the target, backups vanish, and the retention changes.
extension World {
    private static let backupsKept: Int = 2
    /// The schedule's time runs this much faster.
    private static let backupSpeed: UInt64 = 10
    private static let backupRequestTimeout: UInt64 = 500

    func scheduleBackups() throws {
        var settings = BackupSchedule.Settings(
            target: try BackupLocation("/b"), everySeconds: 50, keep: Self.backupsKept)
        settings.continuous = options.archivesLog ? true : nil
        managed.changes.append(.backup(.set(settings, now: 0)))
    }

    mutating func runBackups(on machine: ManagedHosts.Machine) {
        let runner = machine.backups ?? SimulatedBackupRunner(host: machine.report.id, now: now)
        machine.backups = runner
        if machine.registry?.revision ?? 0 >= runner.response?.revision ?? 0 { runner.response = nil }
        guard now >= runner.waitsUntil, let registry = runner.response ?? machine.registry,
            let schedule = registry.backup
        else { return }
        if runner.job != nil { return continueBackup(of: runner, schedule) }
        let uptime = (now - runner.startedAt) * Self.backupSpeed
        if options.takesCuts, runner.timer.startsSurvey(of: schedule, uptime: uptime) {
            return survey(schedule, by: runner, on: machine.report.id)
        }
        switch runner.timer.next(in: registry, uptime: uptime, now: now * Self.backupSpeed) {
        case .request(let change): send(change, from: runner)
        case .delete(let run):
            note(at: machine.report.id, "deletes backup \(run.number)")
            let existed = managed.backupFiles.removeValue(forKey: run.number) != nil
            if existed, run.bytes != nil { report.backupsExpired += 1 }
            send(.deleted(number: run.number, host: machine.report.id, existed: existed), from: runner)
        case .readBack(let run):
            report.backupsReadBack += 1
            let damage = managed.backupFiles[run.number] == true ? nil : "missing"
            send(.readBack(number: run.number, id: run.readBackID, damage: damage), from: runner)
        case nil: break
        }
    }

    private mutating func survey(_ schedule: BackupSchedule, by runner: SimulatedBackupRunner, on host: HostID) {
        if !isCalm, chance(10), let victim = schedule.usable.randomElement(using: &random)?.number {
            note(at: host, "backup \(victim) vanishes")
            managed.backupFiles[victim] = nil
            managed.vanishedBackups.insert(victim)
            report.backupsLost += 1
        }
        if !isCalm, chance(30) {
            let keep = Int(pick([1, 4, 4]))
            let settings = BackupSchedule.Settings(target: schedule.settings.target, everySeconds: 20, keep: keep)
            return send(.set(settings, now: 0), from: runner)
        }
        let stored = Set(managed.backupFiles.filter(\.value).keys)
        var survey = TargetSurvey(of: schedule, TargetCheck(host: host), stored: stored)
        survey.deadHosts = managed.machines.filter(\.isDestroyed).map(\.report.id)
        send(.surveyed(survey), from: runner)
    }

    private mutating func continueBackup(of runner: SimulatedBackupRunner, _ schedule: BackupSchedule) {
        guard let job = runner.job, schedule.running?.number == job.number else { return runner.job = nil }
        if now >= job.endsAt {
            let isVerified = managed.backupFiles[job.number] != nil && (isHealed || chance(80))
            (runner.job, managed.backupFiles[job.number]) = (nil, isVerified)
            let finish = BackupChange.finish(number: job.number, bytes: 1, milliseconds: 0)
            send(isVerified ? finish : .fail(number: job.number, reason: "damaged"), from: runner)
        } else if (now - job.renewedAt) * Self.backupSpeed >= BackupTimer.renewInterval {
            runner.job?.renewedAt = now
            send(.renew(sequence: schedule.sequence), from: runner)
        }
    }

    /// The request may reach a deposed leader or arrive after its timeout, and the response may be lost.
    private mutating func send(_ change: BackupChange, from runner: SimulatedBackupRunner) {
        let deadline = now + Self.backupRequestTimeout
        runner.waitsUntil = deadline
        guard let node = controllerLeaders.randomElement(using: &random), !chance(network.lossPercent) else { return }
        after(delay(!isCalm && chance(10) ? 5_000 : 100), on: node) { world in
            world.apply(.backup(change), on: node) { world, registry in
                guard world.now < deadline, !world.chance(world.network.lossPercent) else { return }
                (runner.response, runner.waitsUntil) = (registry, 0)
                guard case .claim(let host, _, _) = change, let run = registry.backup?.running, run.host == host
                else { return }
                world.note(at: host, "starts backup \(run.number)")
                runner.job = (run.number, world.now + world.delay(4_000), world.now)
                world.managed.backupFiles[run.number] = false
            }
        }
    }

    /// Every listed backup is complete, and one expires only when a newer one replaces it.
    func checkBackups(in registry: HostRegistry) throws {
        let (old, new) = (managed.registry.backup?.backups ?? [], registry.backup?.backups ?? [])
        for run in new where managed.backupFiles[run.number] != true && !managed.vanishedBackups.contains(run.number) {
            try violate("the listed backup \(run.number) is incomplete or deleted")
        }
        if options.takesCuts {
            let keep = registry.backup?.settings.keep ?? 0
            let hasExpired = old.contains { run in run.isUsable && !new.contains { $0.number == run.number } }
            if hasExpired, new.count(where: { $0.isUsable && $0.readBackID == nil }) < keep {
                try violate("a backup of \(old.map(\.number)) expires before \(keep) others are verified")
            }
            return
        }
        if new.map(\.number) != Set((old + new).map(\.number)).sorted().suffix(Self.backupsKept) {
            try violate("the backups \(old.map(\.number)) are replaced by \(new.map(\.number))")
        }
    }

    func checkBackupsResumed() throws {
        if let run = managed.registry.backup?.usable.first(where: { managed.backupFiles[$0.number] != true }) {
            try violate("the backup \(run.number) is still reported long after it has vanished")
        }
        guard managed.registry.backup?.backups.last?.startedAt ?? 0 < options.faultyTime * Self.backupSpeed else {
            return
        }
        try violate("no backup is verified after the faults")
    }
}
