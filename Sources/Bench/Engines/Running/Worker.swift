internal import Engines
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc

/// What the conductor asks of a worker, one line of JSON each.
struct WorkerRequest: Codable {
    enum Verb: String, Codable { case prepare, round, finish, unload }

    var verb: Verb
    var cell: Cell?
    var round: Int?
    var source: SourceCopy?
}

struct WorkerReply: Codable {
    var error: BenchError?
    /// Missing after a round that the subject can't do.
    var result: RoundResult?
    /// The source's reader sends its progress, and then the copy.
    var bytesRead: UInt64?
    var source: SourceCopy?

    func send() throws { try StandardOutput.write(Array(try JSONEncoder().encode(self)) + [10]) }
}

/// The other end of `WorkerProcess`: carries out requests until its input ends, which it does with the conductor.
struct Worker {
    static let sourceName: String = "source"
    /// Damaged files must not make their reader exhaust the machine's memory. Mapped files do not count.
    private static let sourceHeapBytesMax: UInt = 4 << 30

    let runner: RoundRunner

    /// Copies the source on the first request, and keeps the copy until the input ends.
    static func serveSource(_ path: String, _ plan: BenchPlan, directory: String) {
        guard readLine() != nil else { return }
        defer { removeTree(directory, itself: true) }
        var limit = rlimit(rlim_cur: sourceHeapBytesMax, rlim_max: sourceHeapBytesMax)
        setrlimit(__rlimit_resource_t(RLIMIT_DATA.rawValue), &limit)
        // Reading SQLite's files makes temporary copies, which must be removed with the run's directory.
        setenv("TMPDIR", directory, 1)
        var reply = WorkerReply()
        do {
            try makeDirectory(directory)
            reply.source = try SourceCopy.make(from: path, in: directory, for: plan) {
                try? WorkerReply(bytesRead: $0).send()
            }
        } catch {
            reply.error = error as? BenchError ?? BenchError("\(error)")
        }
        try? reply.send()
        _ = readLine()
    }

    func serve() {
        defer { try? runner.unload() }
        while let line = readLine() {
            var reply = WorkerReply()
            do {
                reply = try carryOut(try JSONDecoder().decode(WorkerRequest.self, from: Data(line.utf8)))
            } catch EngineError.corruption where runner.plan.source != nil {
                // The engine's message may quote a user's key.
                reply.error = BenchError("the engine's temporary files are damaged; check the disk")
            } catch {
                reply.error = BenchError("\(error)")
            }
            do { try reply.send() } catch { return }
        }
    }

    private func carryOut(_ request: WorkerRequest) throws -> WorkerReply {
        var reply = WorkerReply()
        if request.verb == .unload {
            try runner.unload()
            return reply
        }
        guard let cell = request.cell else { throw BenchError("a request without a cell") }
        if let source = request.source { runner.plan.use(source) }
        switch request.verb {
        case .prepare: try runner.prepare(cell)
        case .round: reply.result = try runner.round(cell, number: request.round ?? 0)
        case .finish: try runner.finish(cell)
        case .unload: break
        }
        return reply
    }
}
