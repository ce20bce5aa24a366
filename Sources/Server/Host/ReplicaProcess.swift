internal import Engines
internal import FlotillaPlacement
internal import FlotillaServer
internal import FlotillaSystem
internal import Glibc
internal import Keyspace
internal import Logging

/// Performs the steps of `ReplicaSupervision` for one replica. Only its `HostAgent` uses it.
final class ReplicaProcess {
    private enum Job {
        case serve, convert, restore, compare
    }

    /// A node that has not drained after this many milliseconds is killed.
    static let stopTimeout: UInt64 = 15_000

    let path: String
    private let name: String
    private let log: Logger
    private let wakeup: Wakeup
    private var supervision: ReplicaSupervision = ReplicaSupervision()
    private var running: (process: SupervisedProcess, job: Job)?
    private var stoppingSince: UInt64?
    private var engine: EngineName
    private var share: HostMemory.Share?
    private var restart: HostReport.Replica.Restart?
    /// A failed conversion is not repeated before the host restarts.
    private var conversionProblem: String?
    private var convertsNext: Bool = false
    /// The directory has committed entries that its group lacks, and is not set aside yet.
    private var hasDiverged: Bool = false

    init(_ name: String, in directory: HostDirectory, wakeup: Wakeup, log: Logger) {
        (self.name, self.wakeup, self.log) = (name, wakeup, log)
        (path, engine) = ("\(directory.replicasPath)/\(name)", directory.contents.engine)
    }

    var isRunning: Bool { running?.process.child.isRunning == true }
    var processID: Int32? { running?.process.child.id }
    var hasDirectory: Bool {
        fileExists("\(path)/\(NodeDirectory.identityName)") || EngineConversion(path).isUnfinished
    }

    var report: HostReport.Replica {
        let isPreparing = running.map { $0.job != .serve } == true && supervision.condition != .failed
        var report = HostReport.Replica(isPreparing ? .preparing : supervision.condition, engine: engine.rawValue)
        report.problem = supervision.condition == .running ? conversionProblem : supervision.problem
        report.restart = restart
        return report
    }

    /// - Parameter arguments: `nil` if the registry no longer lists the replica.
    /// - Returns: whether the directory is to be deleted now.
    func reconcile(_ arguments: ReplicaArguments?, hadDirectory: Bool, mayRestart: Bool) -> Bool {
        collectExit()
        if hasDiverged { setAside() }
        let step = supervision.next(
            arguments?.replica.state, hasDirectory: running != nil || hasDirectory, hadDirectory: hadDirectory,
            hasForkPoints: arguments?.forkPoints.isEmpty == false, now: monotonicTime())
        if case .start(let bootstraps) = step, let arguments {
            do { try start(arguments, bootstraps: bootstraps) } catch { fail("\(error)") }
        } else if step == .compare, let arguments {
            let words = ["host", "compare-replica", "--", path] + arguments.forkPoints.map(\.description)
            do { try spawn(.compare, words) } catch { fail("\(error)") }
        }
        restart = arguments.flatMap(neededRestart)
        if step == .stop || stoppingSince != nil {
            stop()
        } else if mayRestart, let restart, running?.job == .serve {
            convertsNext = restart == .convert
            stop()
        }
        return step == .delete && !hasDiverged
    }

    /// Under its new name, the directory belongs to no replica, so no host starts or deletes it.
    private func setAside() {
        let newPath = path + ManagedReplica.divergedSuffix
        guard rename(path, newPath) == 0 else {
            let problem = "cannot set it aside: \(ioError("renaming \(path)"))"
            if supervision.problem != problem { fail(problem, isPermanent: true) }
            return
        }
        try? syncDirectory(String(path.dropLast(name.count)))
        hasDiverged = false
        log.error("replica \(name) is set aside as \(newPath); see `flotilla health`")
    }

    func kill() { running?.process.child.kill() }

    func stop() {
        guard let child = running?.process.child else { return }
        if let stoppingSince {
            if monotonicTime() >= stoppingSince + Self.stopTimeout { child.kill() }
        } else {
            stoppingSince = monotonicTime()
            child.terminate()
        }
    }

    private func neededRestart(_ arguments: ReplicaArguments) -> HostReport.Replica.Restart? {
        if arguments.options.converts, engine != arguments.options.engine, conversionProblem == nil { return .convert }
        return share == nil || share == arguments.share ? nil : .resize
    }

    private func start(_ arguments: ReplicaArguments, bootstraps: Bool) throws {
        if arguments.replica.state == .restoring, !hasDirectory {
            log.notice("restoring replica \(name)")
            return try spawn(.restore, ReplicaRestore.job(arguments, engine: engine, directory: path).words())
        }
        if convertsNext || EngineConversion(path).isUnfinished {
            let target = exchange(&convertsNext, with: false) ? arguments.options.engine : nil
            if let target { log.notice("converting replica \(name) from \(engine) to \(target)") }
            return try spawn(.convert, ["host", "convert-replica", "--", path] + (target.map { [$0.rawValue] } ?? []))
        }
        engine = try NodeDirectory.identity(at: path)?.engineName ?? engine
        share = arguments.share
        try spawn(.serve, arguments.words(directory: path, engine: engine, bootstraps: bootstraps))
    }

    private func spawn(_ job: Job, _ words: [String]) throws {
        running = (try SupervisedProcess(words) { [wakeup] in wakeup.signal() }, job)
    }

    private func collectExit() {
        guard let (process, job) = running, let code = process.child.exitCode else { return }
        let wasStopping = stoppingSince != nil
        (running, stoppingSince) = (nil, nil)
        hasDiverged = code == SupervisedProcess.divergence
        let isPermanent = hasDiverged || code == SupervisedProcess.storageFailure
        if code == 0 || (wasStopping && !isPermanent && job != .compare) { return supervision.stopped() }
        let reason = process.readFailure()
        if job == .convert { conversionProblem = "the conversion failed: \(reason)" }
        fail(reason, isPermanent: isPermanent)
    }

    private func fail(_ reason: String, isPermanent: Bool = false) {
        log.error("replica \(name) failed: \(reason)")
        supervision.failed(reason, isPermanent: isPermanent, now: monotonicTime())
    }
}
