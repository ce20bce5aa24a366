import Engines
import FlotillaCommandSupport
internal import FlotillaSystem
import Glibc

/// This process's only child and all its descendants.
///
/// A process group would miss descendants that start their own, as `timeout` does, and would take the terminal away.
struct ProcessTree: Sendable {
    private static let setChildSubreaper: Int32 = 36
    private static let killRoundsMax: Int = 200

    /// Read it before this process opens any file.
    static let inheritedFiles: Set<Int32> = Set(
        (directoryEntries("/proc/self/fd") ?? []).compactMap { Int32($0) }.filter { fcntl($0, F_GETFD) == 0 })

    private let child: ChildProcess
    private let exit: Occurrence = Occurrence()

    init(_ tool: ChildProcess.Tool, _ arguments: [String]) throws(ChildFailure) {
        // Orphans then stay descendants of this process. Swift does not import the variadic prctl.
        typealias Prctl = @convention(c) (Int32, UInt, UInt, UInt, UInt) -> Int32
        _ = dlsym(nil, "prctl").map { unsafeBitCast($0, to: Prctl.self)(Self.setChildSubreaper, 1, 0, 0, 0) }
        var program = tool
        program.keptFiles.formUnion(Self.inheritedFiles)
        program.resetSignals = [SIGPIPE]
        child = try ChildProcess(arguments, of: program, input: 0, output: 1, errors: 2) { [exit] in exit.happen() }
    }

    var exitCode: Int32? { child.exitCode }

    /// Returns when the child has exited or `interruption` has returned.
    func waitForExit(or interruption: @escaping @Sendable () async -> Void) async {
        await withTaskGroup { tasks in
            tasks.addTask { await exit.wait() }
            tasks.addTask { await interruption() }
            await tasks.next()
            tasks.cancelAll()
        }
    }

    /// Signals the child, or after its exit the orphans that this process has adopted.
    func forward(_ signal: Int32, exceptToOwnGroup: Bool) {
        let targets = child.isRunning ? [child.id] : Self.descendants().filter { $0.parent == getpid() }.map { $0.id }
        for id in targets where !exceptToOwnGroup || getpgid(id) != getpgrp() { Glibc.kill(id, signal) }
    }

    /// Signals all descendants, and returns those that were running.
    @discardableResult
    func send(_ signal: Int32) -> [Int32] {
        let all = Self.descendants()
        for process in all { Glibc.kill(process.id, signal) }
        return all.filter { !$0.isZombie }.map { $0.id }
    }

    /// Returns the survivors, such as another user's processes. It repeats, because a process may fork meanwhile.
    @discardableResult
    func kill() -> [Int32] {
        for _ in 0..<Self.killRoundsMax {
            if send(SIGKILL).isEmpty { return [] }
            usleep(5_000)
        }
        return send(SIGKILL)
    }

    func reapOrphans() {
        for process in Self.descendants() where process.isZombie && process.id != child.id {
            waitpid(process.id, nil, WNOHANG)
        }
    }

    /// Whether a descendant is still running. Call it after the child's exit.
    func hasOrphans() -> Bool {
        var id: Int32
        repeat { id = waitpid(-1, nil, WNOHANG) } while id > 0
        return id == 0
    }

    private static func descendants() -> ArraySlice<ProcessStat> { ProcessStat.tree(of: getpid()).dropFirst() }
}
