internal import Engines
internal import Foundation
internal import Synchronization

/// How a child process ended, and what it had said by then.
package struct ChildOutcome: Sendable {
    package enum End: Sendable, Equatable, CustomStringConvertible {
        case exited(Int32)
        case signalled(Int32)
        case timedOut

        package var description: String {
            switch self {
            case .exited(let code): "exit \(code)"
            case .signalled(let number): "signal \(number)"
            case .timedOut: "no end in time"
            }
        }
    }

    package var end: End
    package var output: String
    package var lines: [Substring] { output.split(separator: "\n") }
}

/// A program that runs the engine in a process of its own, so that a crash does not end the tests.
package struct ChildProgram: Sendable {
    /// Its file lies beside the running program's. It passes the arguments after `engine` to `runCrashChild`.
    let name: String

    package init(_ name: String) { self.name = name }

    /// The running program.
    static func current() throws -> ChildProgram { ChildProgram(try executable().lastPathComponent) }

    private static func executable() throws -> URL {
        URL(fileURLWithPath: try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe"))
    }

    /// The path of a build product beside the running program.
    package static func path(_ name: String) throws -> String {
        let path = try executable().deletingLastPathComponent().appendingPathComponent(name).path
        guard FileManager.default.fileExists(atPath: path) else {
            throw BrokenRule("\(path) is missing; build it first")
        }
        return path
    }

    /// Runs `NAME engine ARGUMENTS`; kills it after `seconds`, or once it has said `killAfterLines` lines.
    package func run(
        _ arguments: [String], environment: [String: String] = [:], seconds: Double = 60, killAfterLines: Int? = nil
    ) throws -> ChildOutcome {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: try Self.path(name))
        process.arguments = ["engine"] + arguments
        // The runtime's own report of a crash takes seconds.
        process.environment = ProcessInfo.processInfo.environment
            .merging(["SWIFT_BACKTRACE": "enable=no"]) { $1 }.merging(environment) { $1 }
        let pipe = Pipe()
        process.standardOutput = pipe
        process.standardError = FileHandle.nullDevice
        process.standardInput = FileHandle.nullDevice
        try process.run()
        let isLate = Mutex(false)
        let identifier = process.processIdentifier
        let timer = DispatchSource.makeTimerSource()
        timer.schedule(deadline: .now() + seconds)
        timer.setEventHandler {
            isLate.withLock { $0 = true }
            kill(identifier, SIGKILL)
        }
        timer.resume()
        defer { timer.cancel() }
        var output = Data()
        var isKilled = false
        // Ends when the child is gone: everything that it has said counts.
        while true {
            let more = pipe.fileHandleForReading.availableData
            if more.isEmpty { break }
            output.append(more)
            if let killAfterLines, !isKilled, output.count(where: { $0 == UInt8(ascii: "\n") }) >= killAfterLines {
                kill(identifier, SIGKILL)
                isKilled = true
            }
        }
        process.waitUntilExit()
        timer.cancel()
        let end: ChildOutcome.End =
            isLate.withLock { $0 }
            ? .timedOut
            : process.terminationReason == .uncaughtSignal
                ? .signalled(process.terminationStatus) : .exited(process.terminationStatus)
        // What stands behind the last line break was not said completely.
        let said = output.lastIndex(of: UInt8(ascii: "\n")).map { output[...$0] } ?? Data()
        return ChildOutcome(end: end, output: String(decoding: said, as: UTF8.self))
    }
}

/// A directory that is gone when `body` returns.
package func withScratchDirectory<Result>(_ body: (String) throws -> Result) throws -> Result {
    let path = FileManager.default.temporaryDirectory.appendingPathComponent("flotilla-test-\(UUID())").path
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    defer { removeTree(path, itself: true) }
    return try body(path)
}

package func emptyDirectory(_ path: String) throws {
    try? FileManager.default.removeItem(atPath: path)
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
}
