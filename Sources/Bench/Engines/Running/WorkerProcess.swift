internal import Dispatch
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc

/// A process of this program with one subject. It ends when its input does, so it never outlives the conductor.
final class WorkerProcess: RoundWorker {
    private static let stopSecondsMax: Int = 60

    private let name: String
    private let process: ChildProcess
    private let isGone = DispatchSemaphore(value: 0)
    private let requests: Int32
    private let replies: Int32
    private var received: [UInt8] = []

    /// Starts the program again with the same arguments and, hidden, the subject and its directory.
    init(_ name: String, in place: WorkPlace) throws {
        self.name = name
        do throws(ChildFailure) {
            let (input, output) = (try makePipe(), try makePipe())
            defer {
                close(input.reading)
                close(output.writing)
            }
            requests = input.writing
            replies = output.reading
            process = try ChildProcess(
                CommandLine.arguments.dropFirst() + ["--worker", "\(name)=\(place.path)/\(name)"], input: input.reading,
                output: output.writing, errors: STDERR_FILENO
            ) { [isGone] in isGone.signal() }
        } catch {
            throw BenchError(error.description)
        }
        place.endOnSignal(process)
    }

    func send(_ request: WorkerRequest) throws {
        let line = try JSONEncoder().encode(request) + [10]
        // Less than what a pipe takes at once.
        guard line.withUnsafeBytes({ write(requests, $0.baseAddress, $0.count) }) == line.count else { throw ended }
    }

    func ask(_ request: WorkerRequest, timeoutSeconds: Double, waiting: () -> Void) throws -> RoundResult? {
        try send(request)
        let reply = try receive(timeoutSeconds: timeoutSeconds, waiting: waiting)
        if let error = reply.error {
            throw BenchError("\(name): \(request.cell?.description ?? request.verb.rawValue): \(error)")
        }
        return reply.result
    }

    /// Waits until it has closed its engine and is gone.
    func stop() {
        close(requests)
        if isGone.wait(timeout: .now() + .seconds(Self.stopSecondsMax)) == .timedOut { process.kill() }
        close(replies)
    }

    private var ended: BenchError { BenchError("\(name): the worker process exited") }

    /// Calls `waiting` at least once per second, and kills a worker that does not reply in time.
    func receive(timeoutSeconds: Double, waiting: () -> Void) throws -> WorkerReply {
        var idleSeconds = 0.0
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            if let end = received.firstIndex(of: 10) {
                let line = Array(received[..<end])
                received.removeFirst(end + 1)
                return try JSONDecoder().decode(WorkerReply.self, from: Data(line))
            }
            guard idleSeconds < timeoutSeconds else {
                process.kill()
                throw BenchError("\(name): the worker process did not reply for \(Int(timeoutSeconds)) s")
            }
            waiting()
            var readable = pollfd(fd: replies, events: Int16(POLLIN), revents: 0)
            guard poll(&readable, 1, 1_000) > 0 else {
                idleSeconds += 1
                continue
            }
            let count = read(replies, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw ended }
            received += buffer[..<count]
        }
    }
}
