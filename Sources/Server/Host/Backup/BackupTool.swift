internal import FlotillaCommandSupport
internal import Glibc
internal import Synchronization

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

/// A program that a `BackupWorker` runs in its own process group, so that one signal ends both.
struct BackupTool {
    static let isRunning: Atomic<Bool> = Atomic(false)
    private static let pollMicroseconds: UInt32 = 20_000

    let name: String
    let program: String
    let environment: [String: String]

    /// Returns the lines of its output.
    ///
    /// - Parameter check: is called while it runs, and stops it by throwing.
    @discardableResult
    func run(_ arguments: [String], check: () throws -> Void = {}) throws -> [String] {
        try check()
        let (output, errors) = try (OutputPipe(bytesMax: 16 << 20), OutputPipe(bytesMax: 16 << 10))
        Self.isRunning.store(true, ordering: .sequentiallyConsistent)
        defer { Self.isRunning.store(false, ordering: .sequentiallyConsistent) }
        let child = try spawn(arguments, output: output.writing, errors: errors.writing)
        var status: Int32 = -1
        var stopped: (any Error)?
        while waitpid(child, &status, WNOHANG) == 0 {
            for pipe in [output, errors] { pipe.drain() }
            do { if stopped == nil { try check() } } catch {
                stopped = error
                kill(child, SIGTERM)
            }
            usleep(Self.pollMicroseconds)
        }
        for pipe in [output, errors] { pipe.drain() }
        if let stopped { throw stopped }
        guard status == 0 else {
            // rclone continues a message on further lines.
            let lines = errors.lines
            let start = lines.lastIndex { !$0.hasPrefix("\t") && !$0.hasPrefix("caused by") }
            throw BackupError(
                start.map { lines[$0...].joined(separator: " ") } ?? "\(name) ended with status \(status)")
        }
        guard !output.isTruncated else { throw BackupError("\(name) listed too many files; give a longer prefix") }
        return output.lines
    }

    private func spawn(_ arguments: [String], output: Int32, errors: Int32) throws(BackupError) -> pid_t {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
        posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO)
        posix_spawn_file_actions_adddup2(&actions, errors, STDERR_FILENO)
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        var signals = sigset_t()
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        sigaddset(&signals, SIGTERM)
        posix_spawnattr_setsigdefault(&attributes, &signals)
        let words = ([name] + arguments).map { strdup($0) } + [nil]
        let variables = environment.map { strdup("\($0.key)=\($0.value)") } + [nil]
        defer { for text in words + variables { free(text) } }
        var child: pid_t = 0
        let code = posix_spawnp(&child, program, &actions, &attributes, words, variables)
        guard code != ENOENT else { throw BackupError("\(name) is not installed; install it on every host") }
        guard code == 0 else { throw BackupError("cannot start \(name): \(String(cString: strerror(code)))") }
        return child
    }
}
