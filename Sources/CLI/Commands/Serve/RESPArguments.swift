import ArgumentParser
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaServer
internal import FlotillaSystem
import Keyspace

/// Whether and how a node serves Redis' clients.
struct RESPArguments: ParsableArguments {
    @Option(
        help:
            "Serve Redis clients on this port, 0 to 65535; 0 picks a free port (see docs/guides/redis.md)."
    )
    var respPort: Int?
    @Option(
        help: "The HOST:PORT at which Redis clients reach this node (default: its host in --cluster and --resp-port).")
    var respAdvertise: String?
    @Option(
        help: "Require Redis clients to authenticate with the password on this file's first line.",
        transform: ArgumentText.path
    )
    var respPasswordFile: String?
    @Flag(help: "Forward Redis commands to the owning group, for clients without cluster support.")
    var respProxy = false
    @Flag(help: "Act as one ordinary Redis server with 16 databases. Each database lives in one shard.")
    var respStandalone: Bool = false
    @Flag(help: "Allow FLUSHALL and FLUSHDB. With --resp-proxy they delete all keys of the cluster.") var respFlush =
        false

    func validate() throws {
        if let respPort { try require("--resp-port", respPort, in: ArgumentLimits.port) }
        if let respAdvertise { try requireAddress(respAdvertise, "--resp-advertise") }
        if respProxy, respStandalone {
            throw ValidationError("--resp-proxy and --resp-standalone map keys differently; give one.")
        }
        let alone = [
            ("--resp-advertise", respAdvertise != nil),
            ("--resp-password-file", respPasswordFile != nil), ("--resp-proxy", respProxy), ("--resp-flush", respFlush),
            ("--resp-standalone", respStandalone),
        ].first { $0.1 }
        if respPort == nil, let alone { throw ValidationError("\(alone.0) is for --resp-port; give both.") }
    }

    func complete(_ options: inout ServeOptions) throws {
        guard let respPort else { return }
        options.respPort = respPort
        options.respAdvertised = respAdvertise.flatMap { Address(toCall: $0) }
        options.respProxy = respProxy
        options.respStandalone = respStandalone
        options.respFlush = respFlush
        if let respPasswordFile { options.respPassword = try Self.password(in: respPasswordFile) }
    }

    private static func password(in path: String) throws -> [UInt8] {
        do throws(ValidationError) { return try PasswordFile.read(path) } catch {
            note("flotilla: " + error.message)
            throw Exit.usage
        }
    }
}
