internal import FoundationEssentials
internal import Glibc
internal import Synchronization

/// Another process of this program, or of a `Tool`.
///
/// It is in a group of its own, so that Ctrl-C reaches its parent alone, and has none of its parent's files but the three that
/// it is given.
package final class ChildProcess: Sendable {
    /// A program that stays in its parent's process group, so that one signal ends both.
    package struct Tool: Sendable {
        package let name: String
        /// Without a slash, it is looked up in `PATH`.
        let path: String
        package var environment: [String: String]
        /// Further descriptors that it inherits.
        package var keptFiles: Set<Int32> = []
        /// They get their default action even if this process ignores them.
        package var resetSignals: [Int32] = [SIGINT, SIGTERM, SIGPIPE]

        package init(name: String, path: String, environment: [String: String]) {
            (self.name, self.path, self.environment) = (name, path, environment)
        }
    }

    package let arguments: [String]
    /// Its number in the system.
    package let id: Int32
    /// Its exit code, or 128 and the signal that ended it; `nil` while it runs.
    private let ending = Mutex<Int32?>(nil)

    /// - Parameters:
    ///   - input: a descriptor that becomes its standard input, and so on. They stay open here.
    ///   - whenEnded: called once, on a thread of its own.
    package init(
        _ arguments: [String], of tool: Tool? = nil, input: Int32, output: Int32, errors: Int32,
        whenEnded: @escaping @Sendable () -> Void = {}
    ) throws(ChildFailure) {
        self.arguments = arguments
        id = try Self.spawn(tool ?? Self.ownProgram, arguments, [input, output, errors], inNewGroup: tool == nil)
        do throws(ThreadFailure) {
            try HostThread.detach(name: "undertaker") { [self] in
                Self.awaitEnd(of: id)
                // It is buried with the lock held: until then nobody else has its number.
                ending.withLock { ending in
                    let status = Self.bury(id)
                    ending = status & 0x7f == 0 ? (status >> 8) & 0xff : 128 + status & 0x7f
                }
                whenEnded()
            }
        } catch {
            Glibc.kill(id, SIGKILL)
            _ = Self.bury(id)
            throw ChildFailure(reason: "\(error)")
        }
    }

    /// Returns once a child has ended. It keeps its number until it is buried.
    package static func awaitEnd(of child: Int32) {
        var information = siginfo_t()
        while waitid(P_PID, id_t(child), &information, WEXITED | WNOWAIT) != 0, errno == EINTR {}
    }

    /// How a child has ended, as `waitpid` says it. Nobody says it twice.
    package static func bury(_ child: Int32) -> Int32 {
        var status: Int32 = 0
        while waitpid(child, &status, 0) < 0 {
            precondition(
                errno == EINTR, "nobody knows how process \(child) has ended: \(StandardStreams.reason(errno))")
        }
        return status
    }

    /// `nil` while it runs.
    package var exitCode: Int32? { ending.withLock { $0 } }
    package var isRunning: Bool { exitCode == nil }

    package func terminate() { send(SIGTERM) }
    package func kill() { send(SIGKILL) }

    private func send(_ signal: Int32) {
        ending.withLock { if $0 == nil { _ = Glibc.kill(id, signal) } }
    }

    package static var ownProgram: Tool {
        let link = "/proc/self/exe"
        let name = (try? FileManager.default.destinationOfSymbolicLink(atPath: link)) ?? CommandLine.arguments[0]
        // An upgrade may have replaced the file.
        return Tool(
            name: name, path: access(name, F_OK) == 0 ? name : link, environment: ProcessInfo.processInfo.environment)
    }

    private static func spawn(_ program: Tool, _ arguments: [String], _ streams: [Int32], inNewGroup: Bool)
        throws(ChildFailure) -> Int32
    {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        for (number, stream) in streams.enumerated() {
            posix_spawn_file_actions_adddup2(&actions, stream, Int32(number))
        }
        // Most would close by themselves; a library's may not. Some may be opened while this is written, and that one isn't
        // there is no mistake.
        let last = (directoryEntries("/proc/self/fd") ?? []).lazy.compactMap { Int32($0) }.max() ?? 0
        for file in Int32(streams.count)...last + 64 where !program.keptFiles.contains(file) {
            posix_spawn_file_actions_addclose(&actions, file)
        }
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        let group = inNewGroup ? POSIX_SPAWN_SETPGROUP : 0
        posix_spawnattr_setflags(&attributes, Int16(group | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        posix_spawnattr_setpgroup(&attributes, 0)
        // Threads of the pool hold signals back, and this program ignores some: neither is for its children.
        var signals = sigset_t()
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        for signal in program.resetSignals { sigaddset(&signals, signal) }
        posix_spawnattr_setsigdefault(&attributes, &signals)
        let words = ([program.name] + arguments).map { strdup(ArgumentText.bytes(of: $0) + [0]) } + [nil]
        let variables = program.environment.map { strdup("\($0.key)=\($0.value)") } + [nil]
        defer { for text in words + variables { free(text) } }
        var child: pid_t = 0
        let code = posix_spawnp(&child, program.path, &actions, &attributes, words, variables)
        guard code == 0 else { throw ChildFailure(reason: StandardStreams.reason(code), isMissing: code == ENOENT) }
        return child
    }
}

/// The system starts no process.
package struct ChildFailure: Error, CustomStringConvertible {
    package let reason: String
    /// The program was not found.
    package var isMissing: Bool = false

    package var description: String { "a process can't be started: \(reason)" }
}

/// The ends of a pipe that no other program inherits.
package func makePipe() throws(ChildFailure) -> (reading: Int32, writing: Int32) {
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else { throw ChildFailure(reason: StandardStreams.reason(errno)) }
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    return (ends[0], ends[1])
}
