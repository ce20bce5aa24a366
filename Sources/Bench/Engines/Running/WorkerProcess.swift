internal import Dispatch
internal import FlotillaCommandSupport
internal import FoundationEssentials
internal import Glibc

/// A process of this program with one subject. It ends when its input does, so it never outlives the conductor.
final class WorkerProcess {
    let name: SubjectName
    let process: ChildProcess
    private let isGone = DispatchSemaphore(value: 0)
    private let requests: Int32
    private let replies: Int32
    private var received: [UInt8] = []

    /// Starts the program again with the same arguments and, hidden, the subject and its directory.
    init(_ name: SubjectName, directory: String) throws {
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
                CommandLine.arguments.dropFirst() + ["--worker", "\(name)=\(directory)"], input: input.reading,
                output: output.writing, errors: STDERR_FILENO
            ) { [isGone] in isGone.signal() }
        } catch {
            throw BenchError(error.description)
        }
    }

    func ask(_ verb: WorkerRequest.Verb, _ cell: Cell? = nil, round: Int? = nil) throws -> RoundResult? {
        let request = WorkerRequest(verb: verb, cell: cell, round: round)
        let line = try JSONEncoder().encode(request) + [10]
        // Less than what a pipe takes at once.
        guard line.withUnsafeBytes({ write(requests, $0.baseAddress, $0.count) }) == line.count else { throw ended }
        let reply = try JSONDecoder().decode(WorkerReply.self, from: Data(try readLine()))
        if let error = reply.error { throw BenchError("\(name): \(cell?.description ?? verb.rawValue): \(error)") }
        return reply.result
    }

    /// Waits until it has closed its engine and is gone.
    func stop() {
        close(requests)
        isGone.wait()
        close(replies)
    }

    private var ended: BenchError { BenchError("\(name): the worker process exited") }

    private func readLine() throws -> [UInt8] {
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            if let end = received.firstIndex(of: 10) {
                let line = Array(received[..<end])
                received.removeFirst(end + 1)
                return line
            }
            let count = read(replies, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw ended }
            received += buffer[..<count]
        }
    }
}
