import ArgumentParser
import FlotillaCommandSupport

struct EventLoopOptions: ParsableArguments {
    @Option(help: "Threads that serve connections in each process, 1 to 16 (default: half of its cores, at most 8).")
    var eventLoops: Int?
    @Option(help: "Connections that an event loop takes before the next is used; 1 spreads them evenly (default: 128).")
    var loopConnections: Int?

    var arguments: [String] {
        HostTuningOptions.flags(["event-loops": eventLoops, "loop-connections": loopConnections])
    }

    func validate() throws {
        if let eventLoops { try require("--event-loops", eventLoops, in: 1...16) }
        if let loopConnections { try require("--loop-connections", loopConnections, in: 1...1_000_000) }
    }
}
