internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc

/// Measures one engine through a managed host on loopback. Each round is a run of `flotilla bench cluster`.
final class TemporaryHost: RoundWorker {
    private struct ClientResult: Decodable {
        let operations: Int
        let seconds: Double
        let firstError: String?
        let serverCPUPerThousand: Double?
        let histogram: Latencies
    }

    private static let timeoutSeconds: Double = 60
    private static let startAttempts: Int = 3
    private static let outputBytesMax: Int = 16 << 20

    private let engine: EngineName
    private let plan: BenchPlan
    private let place: WorkPlace
    /// The host stops when its input is closed, so it cannot outlive the benchmark.
    private var host: (process: ChildProcess, input: Int32, address: String)?

    private var directory: String { "\(place.path)/\(engine)" }

    init(_ engine: EngineName, _ plan: BenchPlan, in place: WorkPlace) {
        (self.engine, self.plan, self.place) = (engine, plan, place)
    }

    func ask(_ request: WorkerRequest, timeoutSeconds: Double, waiting: () -> Void) throws -> RoundResult? {
        switch (request.verb, request.cell) {
        case (.unload, _): stop()
        case (.prepare, let cell?) where host == nil:
            try start(waiting)
            _ = try runClient(["--work=load"], cell, timeoutSeconds, waiting)
        case (.round, let cell?): return try measure(cell, number: request.round ?? 0, timeoutSeconds, waiting)
        default: break
        }
        return nil
    }

    func stop() {
        guard let (process, input, _) = host.take() else { return }
        close(input)
        wait(for: process, seconds: Self.timeoutSeconds) { false }
        removeTree(directory, itself: true)
    }

    private func measure(_ cell: Cell, number: Int, _ timeout: Double, _ waiting: () -> Void) throws -> RoundResult {
        let flags = [
            "--work=\(cell.workload == .write ? "put" : cell.workload.rawValue)", "--loaded", "--seed=\(number + 1)",
            "--clients=\(plan.threads)", "--seconds=\(plan.seconds)",
            "--zipf=\([.write, .get].contains(cell.workload) ? 0 : plan.skew)",
        ]
        let result = try runClient(flags, cell, timeout, waiting)
        var round = RoundResult()
        (round.latencies, round.keys) = (result.histogram, result.operations)
        round.busyNanoseconds = UInt64(result.seconds * 1e9)
        round.cpuNanoseconds = UInt64((result.serverCPUPerThousand ?? 0) * Double(result.operations) * 1e3)
        round.anonymousBytes = (host.map { ProcessStat.tree(of: $0.process.id) } ?? []).reduce(0) {
            $0 + (procNumber("/proc/\($1.id)/status", "RssAnon:") ?? 0) * 1_024
        }
        round.diskBytes = directoryBytes(directory)
        return round
    }

    /// Tries other addresses, because a port may be in use.
    private func start(_ waiting: () -> Void) throws {
        var failure = ""
        for _ in 0..<Self.startAttempts {
            try makeDirectory(directory)
            let address =
                "127.\(Int.random(in: 1...254)).\(Int.random(in: 1...254)).1:\(Int.random(in: 100..<320) * 100)"
            let options = plan.engineOptions.filter { EngineOption.isSupported($0, by: engine) }
            let flags = [
                "start", "--exit-with-parent", "--engine=\(engine)", "--data-dir=\(directory)/data",
                // The controller takes 32 MiB.
                "--listen=\(address)", "--cache-size=\(plan.cacheMebibytes + 32)",
            ]
            let (process, input) = try spawn(flags + options.map { "--engine-option=\($0)" }, as: "host")
            host = (process, input, address)
            let isListening = wait(for: process, seconds: Self.timeoutSeconds) {
                waiting()
                return procText("\(directory)/host.log").contains("gRPC on \(address)")
            }
            if isListening { return try awaitHealth(waiting) }
            failure = lastLine(of: "host")
            stop()
        }
        throw BenchError("\(engine): the host did not start: \(failure)")
    }

    private func awaitHealth(_ waiting: () -> Void) throws {
        let deadline = ContinuousClock.now + .seconds(Self.timeoutSeconds)
        while try !run(["health"], Self.timeoutSeconds, waiting) {
            guard ContinuousClock.now < deadline else {
                throw BenchError("\(engine): the host did not become healthy: \(lastLine(of: "host"))")
            }
            usleep(200_000)
        }
    }

    private func runClient(_ flags: [String], _ cell: Cell, _ timeout: Double, _ waiting: () -> Void) throws
        -> ClientResult
    {
        let data = ["--key-space=\(plan.loadedKeys(cell.valueBytes))", "--value-size=\(cell.valueBytes)"]
        guard try run(["bench", "cluster", "--as-round", "-w", "json"] + data + flags, timeout, waiting) else {
            throw BenchError("\(engine): \(cell.description): the client failed: \(lastLine(of: "client"))")
        }
        let output = Data(try readFile("\(directory)/client.out", limit: Self.outputBytesMax))
        let result = try JSONDecoder().decode([ClientResult].self, from: output)[0]
        if let error = result.firstError { throw BenchError("\(engine): \(cell.description): \(error)") }
        settle()
        return result
    }

    /// Waits up to 5 s for compactions to end, which would slow down the next engine's round.
    private func settle() {
        guard let id = host?.process.id else { return }
        for _ in 0..<50 {
            let before = ProcessStat.ticks(ofTree: id)
            usleep(100_000)
            if ProcessStat.ticks(ofTree: id) - before <= 2 { return }
        }
    }

    private func run(_ words: [String], _ timeout: Double, _ waiting: () -> Void) throws -> Bool {
        guard let host, host.process.isRunning else {
            throw BenchError("\(engine): the host exited: \(lastLine(of: "host"))")
        }
        let (process, input) = try spawn(words + ["--endpoints=\(host.address)"], as: "client")
        defer { close(input) }
        wait(for: process, seconds: timeout) {
            waiting()
            return false
        }
        return process.exitCode == 0
    }

    private func spawn(_ words: [String], as name: String) throws -> (process: ChildProcess, input: Int32) {
        let files = ["out", "log"].map { creat("\(directory)/\(name).\($0)", 0o600) }
        defer { for file in files { close(file) } }
        guard !files.contains(-1) else { throw BenchError.system("creating a file in \(directory)") }
        // The user's addresses and credentials belong to another cluster.
        var program = ChildProcess.ownProgram
        program.environment = program.environment.filter { !$0.key.hasPrefix("FLOTILLA_") }
        let input = try makePipe()
        defer { close(input.reading) }
        let process = try ChildProcess(words, of: program, input: input.reading, output: files[0], errors: files[1])
        place.endOnSignal(process)
        return (process, input.writing)
    }

    /// Returns false if the process exits first. Kills it after the timeout.
    @discardableResult
    private func wait(for process: ChildProcess, seconds: Double, until isDone: () -> Bool) -> Bool {
        let deadline = ContinuousClock.now + .seconds(seconds)
        while process.isRunning, ContinuousClock.now < deadline {
            if isDone() { return true }
            usleep(50_000)
        }
        process.kill()
        return false
    }

    private func lastLine(of name: String) -> String {
        String(procText("\(directory)/\(name).log").split(separator: "\n").last ?? "no output")
    }
}
