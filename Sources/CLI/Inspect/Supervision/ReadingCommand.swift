internal import ArgumentParser
internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import FlotillaSystem

/// A command that reads what may be damaged.
protocol ReadingCommand: ParsableCommand {
    var limits: ReadingLimits { get }
    /// Runs in the child. Throws an `EngineError` for what can't be read, or an exit code.
    func read(_ worker: Worker) throws
}

extension ReadingCommand {
    func supervise() throws {
        if let worker = Worker.current(limits) {
            try Self.finish(worker) { try read(worker) }
            return
        }
        var supervisor = Supervisor(limits)
        try Self.explain(try Self.reporting { try supervisor.run { _ in } }, supervisor)
    }

    /// Runs the child's part; an error becomes one line and its exit code.
    static func finish(_ worker: Worker, _ body: () throws -> Void) throws {
        do {
            try body()
            try worker.output.flush()
        } catch let error as EngineError {
            // What was read before it counts.
            try? worker.output.flush()
            worker.note("flotilla: \(worker.describe(error))")
            throw error.exitCode
        } catch let error as Failure {
            worker.note("flotilla: \(error)")
            throw Exit.failed
        } catch let error as OutputFailure {
            worker.note("flotilla: \(error)")
            throw Exit.failed
        } catch is Output.ReaderGone {
            // It has what it wanted.
        }
        worker.clearBar()
    }

    static func reporting<Result>(_ body: () throws -> Result) throws -> Result {
        do { return try body() } catch let error as Failure {
            note("flotilla: \(error)")
            throw Exit.failed
        }
    }

    /// Ends as the child did.
    static func explain(_ end: Supervisor.End, _ supervisor: Supervisor) throws {
        switch end {
        case .exited(0): return
        case .exited(let code): throw ExitCode(code)
        case .interrupted(let signal):
            note("flotilla: interrupted")
            throw ExitCode(128 + signal)
        case .crashed, .stalled:
            let source = supervisor.source.map { ", in \($0)" } ?? ""
            note("flotilla: damaged data: \(supervisor.problem(end)) (\(supervisor.stage))\(source)")
            throw Exit.notFound
        }
    }
}

extension Supervisor {
    /// What ended a child that couldn't say so itself.
    func problem(_ end: End) -> String {
        switch end {
        case .crashed(let signal):
            "reading it ended with \(Self.name(ofSignal: signal)), within \(limits.memory) MiB of memory"
        case .stalled: "reading it made no progress for \(plain(limits.timeout)) seconds"
        case .exited(let code): "reading it ended with exit code \(code)"
        case .interrupted: "reading it was interrupted"
        }
    }
}
