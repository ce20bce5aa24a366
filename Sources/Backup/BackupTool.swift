internal import FlotillaSystem
internal import Glibc
package import Synchronization

/// Collects the last bytes that a child process writes.
private final class OutputPipe {
    let writing: Int32
    private let reading: Int32
    private let bytesMax: Int
    private(set) var bytes: [UInt8] = []
    private(set) var isTruncated: Bool = false

    init(bytesMax: Int) throws(ChildFailure) {
        self.bytesMax = bytesMax
        (reading, writing) = try makePipe()
        _ = fcntl(reading, F_SETFL, O_NONBLOCK)
    }

    deinit { for end in [reading, writing] { close(end) } }

    var lines: [String] { bytes.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) } }

    /// Reads what has arrived, without waiting.
    func drain() {
        withUnsafeTemporaryAllocation(byteCount: 1 << 20, alignment: 1) { buffer in
            bytes += buffer.prefix(max(0, read(reading, buffer.baseAddress, buffer.count)))
        }
        if bytes.count > bytesMax { (bytes, isTruncated) = (bytes.suffix(bytesMax), true) }
    }
}

/// A program that works on backups.
package struct BackupTool: Sendable {
    package static let isRunning: Atomic<Bool> = Atomic(false)
    private static let pollMicroseconds: UInt32 = 20_000

    let name: String
    let program: String
    let environment: [String: String]

    package init(name: String, program: String, environment: [String: String]) {
        (self.name, self.program, self.environment) = (name, program, environment)
    }

    /// Returns the lines of its output.
    ///
    /// - Parameter check: is called while it runs, and stops it by throwing.
    @discardableResult
    package func run(_ arguments: [String], check: () throws -> Void = {}) throws -> [String] {
        try check()
        let (output, errors) = try (OutputPipe(bytesMax: 16 << 20), OutputPipe(bytesMax: 16 << 10))
        Self.isRunning.store(true, ordering: .sequentiallyConsistent)
        defer { Self.isRunning.store(false, ordering: .sequentiallyConsistent) }
        let child = try start(arguments, output: output.writing, errors: errors.writing)
        var stopped: (any Error)?
        while child.isRunning {
            for pipe in [output, errors] { pipe.drain() }
            do { if stopped == nil { try check() } } catch {
                stopped = error
                child.terminate()
            }
            usleep(Self.pollMicroseconds)
        }
        for pipe in [output, errors] { pipe.drain() }
        if let stopped { throw stopped }
        if let code = child.exitCode, code != 0 {
            // rclone continues a message on further lines.
            let lines = errors.lines
            let start = lines.lastIndex { !$0.hasPrefix("\t") && !$0.hasPrefix("caused by") }
            throw BackupError(
                start.map { lines[$0...].joined(separator: " ").replacing("\t", with: "") }
                    ?? "\(name) exited with code \(code)")
        }
        guard !output.isTruncated else { throw BackupError("\(name) listed too many files; give a longer prefix") }
        return output.lines
    }

    private func start(_ arguments: [String], output: Int32, errors: Int32) throws(BackupError) -> ChildProcess {
        let input = open("/dev/null", O_RDONLY | O_CLOEXEC)
        defer { close(input) }
        let tool = ChildProcess.Tool(name: name, path: program, environment: environment)
        do { return try ChildProcess(arguments, of: tool, input: input, output: output, errors: errors) } catch {
            if error.isMissing { throw BackupError("\(name) is not installed; install it wherever S3 is used") }
            throw BackupError("cannot start \(name): \(error.reason)")
        }
    }
}
