internal import ArgumentParser
internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaSimulator
internal import FlotillaSystem
internal import Foundation

struct SimulatorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "flotilla-sim",
        abstract: "Simulate Raft groups deterministically under faults and check their invariants.",
        discussion: """
            With --world it runs a whole cluster: a controller, groups, and clients whose histories must be \
            linearizable.
            Exit codes: 0 nothing found, 1 a violation was found (its seed is printed), 64 usage.
            A trace has one line for each event: virtual milliseconds, node, event. n1->n2 is a message, t3 a \
            term, 5@3 the log position with index 5 and term 3. In a world c0 is a node of the controller, g1n0 \
            one of group 1, k0 a client and #7 one of the clients' operations.
            """,
        version: "flotilla-sim 0.5.0")

    @Option(help: "Run this one seed; with --for, begin with it.") var seed: UInt64?
    @Option(help: "Run all seeds of a range, as A..B (both included).") var seeds: String?
    @Option(name: .customLong("for"), help: "Run seeds for this duration, such as 90s, 30m or 8h.") var time: String?
    @Option(help: "Number of parallel worker processes.") var jobs: Int = 1
    @Flag(help: "Print every event of the run.") var trace = false
    @Flag(help: "Run a whole cluster instead of one group.") var world = false
    @Flag(help: "List the injectable bugs with their descriptions and sources.") var plants = false
    @Option(
        help: "Inject a bug from --plants. Default seeds: 1..2000.")
    var plant: String?
    @Flag(help: "With --plant: skip seeds that fail on an invariant other than the expected one.")
    var ownReason = false
    @Option(help: "Replay a minimized failure with its printed settings, such as faults=3,skip=1+2.")
    var reduce: String?
    @Flag(inversion: .prefixedNo, help: "Minimize a failure before printing it.") var shrink = true
    @Option(help: "With --world: put the nodes on \(EngineName.choices), in temporary directories.") var engine: String?
    @Option(
        help:
            "With --world: run the archived-log, backup, bulk-deletes, fault-pairs, growth, host-recovery, hosts, many-hosts, hot-shard, long-copy, paused-gateway, redis, rolling-wipe, stalled-voter, upgrade or watch scenario."
    )
    var scenario: String?
    @Flag(help: .hidden) var worker = false

    /// Months of running; more than so many can't be counted up.
    private static let seedsMax: UInt64 = 1_000_000_000
    private static let jobsMax = 256
    /// Each planted bug is found by one of these.
    private static let plantSeeds: ClosedRange<UInt64> = 1...2_000

    func validate() throws {
        if plants || worker { return }
        if let time {
            guard seeds == nil else {
                throw ValidationError("Give either --seeds or --for; --seed N says where to begin.")
            }
            guard Self.seconds(time) != nil else {
                throw ValidationError("--for takes a duration such as 90s, 30m or 8h.")
            }
        } else if seed != nil && seeds != nil || seed == nil && seeds == nil && plant == nil {
            throw ValidationError("Give either --seed N, --seeds A..B or --for TIME.")
        }
        if let seeds {
            guard let range = Self.range(seeds) else {
                throw ValidationError("--seeds takes A..B with A <= B, as in 1..200.")
            }
            if range.upperBound - range.lowerBound >= Self.seedsMax {
                throw ValidationError("--seeds takes at most \(Self.seedsMax) seeds.")
            }
        }
        guard (1...Self.jobsMax).contains(jobs) else {
            throw ValidationError("--jobs takes a number from 1 to \(Self.jobsMax).")
        }
        if trace, seed == nil || time != nil { throw ValidationError("--trace goes with --seed N.") }
        if ownReason, plant == nil { throw ValidationError("--own-reason goes with --plant.") }
        try checkPlant()
        if let engine {
            guard isWorld else { throw ValidationError("--engine goes with --world.") }
            guard RealDisks(engine: engine, path: "") != nil else {
                throw ValidationError("--engine takes \(EngineName.choices), not \"\(engine)\".")
            }
        }
        _ = isWorld ? try options(of: World.self, 0).seed : try options(of: Simulation.self, 0).seed
    }

    private func checkPlant() throws {
        guard let plant else { return }
        switch (Simulation.Plant(rawValue: plant), World.Plant(rawValue: plant)) {
        case (nil, nil): throw ValidationError("There is no injectable bug \"\(plant)\"; --plants lists them.")
        case (_?, nil) where world:
            throw ValidationError("\"\(plant)\" applies to the single-group simulation; leave out --world.")
        default: return
        }
    }

    private var isWorld: Bool { world || plant.map { World.Plant(rawValue: $0) != nil } ?? false }

    /// "90s", "30m", "8h".
    private static func seconds(_ text: String) -> UInt64? {
        let units: [Character: UInt64] = ["s": 1, "m": 60, "h": 3_600]
        guard let unit = text.last.flatMap({ units[$0] }), let count = UInt64(text.dropLast()), count > 0,
            count <= 1_000_000
        else { return nil }
        return count * unit
    }

    private static func range(_ text: String) -> ClosedRange<UInt64>? {
        guard let dots = text.firstIndex(of: "."), text[dots...].hasPrefix(".."),
            let first = UInt64(text[..<dots]), let last = UInt64(text[dots...].dropFirst(2)), first <= last
        else { return nil }
        return first...last
    }

    /// What is run of one seed.
    private func options<Run: SimulatedRun>(
        of run: Run.Type, _ seed: UInt64, in directory: String? = nil
    ) throws -> Run.Options {
        var options = Run.Options(seed: seed, plant: plant.flatMap(Run.Options.Plant.init(rawValue:)))
        if let scenario, !options.use(scenario: scenario) {
            throw ValidationError(
                "There is no scenario \"\(scenario)\"; --world knows archived-log, backup, bulk-deletes, fault-pairs, growth, host-recovery, hosts, many-hosts, hot-shard, long-copy, paused-gateway, redis, rolling-wipe, stalled-voter, upgrade and watch."
            )
        }
        for text in (reduce ?? "").split(separator: ",") {
            guard let reduction = Reduction(text: String(text)), options.reduce(reduction) else {
                throw ValidationError("Invalid --reduce value \"\(text)\"; use the settings printed with a failure.")
            }
        }
        if let engine, let directory, let disks = RealDisks(engine: engine, path: directory) {
            _ = options.use(disks)
        }
        return options
    }

    func run() throws {
        if plants { return try printPlants() }
        if isWorld { try run(World.self) } else { try run(Simulation.self) }
    }

    private func run<Run: SimulatedRun>(_ run: Run.Type) throws {
        if worker { return Worker<Run>.serve() }
        let command =
            "flotilla-sim" + (isWorld ? " --world" : "") + (engine.map { " --engine \($0)" } ?? "")
            + (scenario.map { " --scenario \($0)" } ?? "")
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent("flotilla-sim-\(UUID())").path
        defer { if engine != nil { removeTree(directory, itself: true) } }
        let search = Search<Run>(
            jobs: jobs, isWorld: isWorld, command: command, shrinks: shrink, wantsOwnReason: ownReason
        ) { try? options(of: Run.self, $0, in: directory) }
        let isClean: Bool
        if let time, let seconds = Self.seconds(time) {
            isClean = try search.run(from: seed ?? 1, seconds: seconds)
        } else if let seed, trace {
            isClean = try search.trace(seed)
        } else {
            isClean = try search.run(seed.map { $0...$0 } ?? seeds.flatMap(Self.range) ?? Self.plantSeeds)
        }
        if !isClean { throw ExitCode(1) }
    }

    private func printPlants() throws {
        func show<Plant: PlantedBug>(_ title: String, _ plants: [Plant]) throws {
            try StandardOutput.writeLine(title)
            for plant in plants {
                let name = plant.rawValue
                let gap = String(repeating: " ", count: max(1, 30 - name.count))
                let defence = plant.description.defence.map { "; not observable: " + $0 } ?? ""
                try StandardOutput.writeLine(
                    "  \(name)\(gap)\(plant.description.wrong) (\(plant.description.source))\(defence)")
            }
        }
        if !world { try show("One group:", Array(Simulation.Plant.allCases)) }
        try show("A whole cluster:", Array(World.Plant.allCases))
    }
}
