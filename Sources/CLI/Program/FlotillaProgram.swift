public import Engines
internal import FlotillaCProcess
internal import FlotillaCommands
internal import Glibc

/// Runs the `flotilla` command line with further storage engines, and exits the process.
///
/// Call it first in `main`, and always with the same engines: hosts, benchmarks and the inspector run the executable
/// again as child processes. An invalid or duplicate engine name is reported as an error.
@MainActor
public func runFlotilla(engines: [EngineDescriptor] = []) async -> Never {
    // No executor switch may come first: its descriptors could take the place of closed standard streams.
    processBegins()
    Program.prepare(commit: String(cString: buildCommit())) { _exit($0) }
    exit(await Program.main(engines: engines))
}
