import ArgumentParser
import Client
import FlotillaBench
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaSystem
internal import Keyspace

struct BenchVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench", abstract: "Benchmark a cluster or the storage engines.",
        subcommands: [Cluster.self, Count.self, Move.self, EnginesCommand.self])

    struct Cluster: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "cluster", abstract: "Measure a cluster's throughput, latency and CPU use.",
            discussion: """
                Server CPU time is reported for nodes on this machine.

                The YCSB workloads are A (50% reads, 50% updates), B (95% reads), C (only reads), E (95% scans of up to \
                100 keys, 5% inserts) and F (50% reads, 50% read-modify-writes). They first load --key-space keys.

                Example:
                  flotilla bench cluster --work put --clients 1,64 --seconds 10
                """)
        @OptionGroup var cluster: ClusterOptions
        @Option(help: "put, get, mix (half and half), load, ycsb-a, ycsb-b, ycsb-c, ycsb-e or ycsb-f.") var work:
            String = "put"
        @Flag(help: "Use all keys of an earlier --work load. Without it, get and mix use at most 20000 keys.")
        var loaded: Bool = false
        @Flag(help: "Load and use keys without hash tags, so that every scan spans all shards.")
        var untagged: Bool = false
        @Option(help: "Write every Nth key with a TTL of one day; N is at least 1.") var ttlEvery: Int?
        @Flag(help: "Send gets and puts as unary calls over plaintext gRPC, with the clients spread over --endpoints.")
        var unary: Bool = false
        @Option(help: "Benchmark etcd instead, over plaintext gRPC, with the clients spread over HOST:PORT,…")
        var etcd: String?
        @Option(help: "Selects the sequence of keys and operations.") var seed: UInt64 = 0
        @Option(help: "Concurrent clients, 1 to 1024. A list such as 1,16,64 gives one row each.") var clients = "16"
        @Option(help: "Value size, 1B to 8MiB (default: 256B).", transform: Units.bytes)
        var valueSize: Int = 256
        @Option(help: "Duration of each row, greater than 0 (default: 10s).", transform: Units.seconds)
        var seconds: Double = 10.0
        @Option(help: "Operations for each row, instead of --seconds; at least 1.") var count: Int?
        @Option(help: "Number of distinct keys, at least 1.") var keySpace = 100_000
        @Option(help: "Zipf exponent of the key distribution, 0 (uniform) to 10 (default: 0.99 for YCSB, otherwise 0).")
        var zipf: Double?
        @Option(
            help: "Open-loop rate in operations per second, 0.1 to 10000000 (default: closed loop).")
        var rate: Double?
        @Option(
            name: [.customLong("connections"), .long], help: "Connections to each node, with a stream each, at least 1."
        )
        var streams = 1
        @Option(help: "Number of keys to watch, up to 100000. Reports the time from put to event.") var watchers: Int =
            0
        @Option(help: "Let all --watchers watch this prefix instead. The keys start with bench:.") var watchPrefix:
            String?
        /// Set by `bench engines --cluster`, which has its own warm-up round.
        @Flag(help: .private) var asRound: Bool = false

        func validate() throws {
            if ClusterBench.Work(rawValue: work) == nil {
                throw ValidationError(
                    "--work takes one of \(ClusterBench.Work.allCases.map(\.rawValue).joined(separator: ", ")).")
            }
            if let etcd { _ = try addressList(etcd, "--etcd") }
            if let ttlEvery { try require("--ttl-every", ttlEvery, atLeast: 1) }
            let numbers = clients.split(separator: ",").map { Int($0) ?? 0 }
            if numbers.isEmpty || numbers.contains(where: { !(1...1024).contains($0) }) {
                throw ValidationError(
                    "--clients takes numbers from 1 to 1024, separated by commas; not \"\(clients)\".")
            }
            try require("--value-size", valueSize, in: 1...Limits.valueBytesMax, "bytes")
            try require("--seconds", positiveSeconds: seconds)
            if let count { try require("--count", count, atLeast: 1) }
            try require("--key-space", keySpace, atLeast: 1)
            if let zipf { try require("--zipf", zipf, in: 0...10) }
            if let rate { try require("--rate", rate, in: 0.1...10_000_000, "operations per second") }
            try require("--connections (--streams)", streams, atLeast: 1)
            try require("--watchers", watchers, in: (watchPrefix == nil ? 0 : 1)...100_000)
            if watchers > 0 { try require("--value-size", valueSize, atLeast: WatchBench.valueBytesMin) }
        }

        private static func show(_ done: Int) {
            StandardError.write("\r\(done) operations ")
        }

        func run() async throws {
            // Each of at most 1,024 callers uses one stream.
            let connections: Int = min(streams, 1_024)
            if let etcd {
                let members = try addressList(etcd, "--etcd").compactMap { Address(toCall: $0) }
                let target = try await EtcdTarget(members, connections: connections, grantsLease: ttlEvery != nil)
                return try await print(measure(target, servers: []))
            }
            let client = cluster.makeClient(streamsPerNode: connections)
            let controller = cluster.makeController()
            let config = try await report { () throws(ClientError) in try await controller.query() }
            let servers = findServerPIDs(Set(config.map.groups.values.flatMap(\.addresses)))
            let endpoints = cluster.addresses.compactMap { Address(toCall: $0) }
            let target: any BenchTarget =
                unary ? UnaryTarget(endpoints, connections: connections, client: client) : FlotillaTarget(client)
            let results = try await measure(target, servers: servers)
            await client.shutdown()
            try print(results)
        }

        private func measure(_ target: any BenchTarget, servers: [Int32]) async throws -> [ClusterBench.Result] {
            var results: [ClusterBench.Result] = []
            for number in clients.split(separator: ",").compactMap({ Int($0) }) {
                var bench = ClusterBench()
                bench.work = ClusterBench.Work(rawValue: work) ?? .put
                bench.clients = number
                bench.valueBytes = valueSize
                bench.seconds = min(seconds, ArgumentLimits.waitSecondsMax)
                bench.count = count
                bench.keySpace = keySpace
                bench.skew = zipf ?? (bench.work.isYCSB ? OperationMix.ycsbSkew : 0)
                bench.usesDataSet = loaded || bench.work.isYCSB || bench.work == .load
                bench.seed = seed &+ UInt64(results.count) << 32
                bench.usesHashTags = !untagged
                bench.ttlInterval = ttlEvery
                bench.rate = rate
                bench.serverPIDs = servers
                if asRound { (bench.warmupSeconds, bench.reportsHistogram) = (0.1, true) }
                let isTerminal = StandardError.isTerminal
                var show: (@Sendable (Int) -> Void)?
                if isTerminal { show = { @Sendable done in Self.show(done) } }
                if bench.work.isYCSB, !loaded, results.isEmpty {
                    var load: ClusterBench = bench
                    (load.work, load.clients, load.rate) = (.load, 16, nil)
                    note("loading \(counted(keySpace, "key"))")
                    try Self.checkLoad(await load.run(on: target, progress: show))
                }
                let result =
                    watchers == 0
                    ? await bench.run(on: target, progress: show)
                    : try await WatchBench(target).run(
                        bench, watchers: watchers, prefix: watchPrefix.map { Array($0.utf8) }, progress: show)
                if isTerminal { note("\r") }
                if bench.work == .load { try Self.checkLoad(result) }
                results.append(result)
            }
            return results
        }

        private static func checkLoad(_ result: ClusterBench.Result) throws {
            if let error = result.firstError { throw ClientError(.unavailable, "loading the keys failed: \(error)") }
        }

        private func print(_ results: [ClusterBench.Result]) throws {
            if cluster.format == .json { try writeJSON(results) } else { try StandardOutput.write(text(results)) }
            for result in results {
                guard let rest = result.notBegun, rest > result.operations / 1_000 else { continue }
                note(
                    """
                    flotilla: \(rest) operations were due but never started, and are excluded from the latencies; \
                    the cluster or the \(result.clients) clients cannot sustain this --rate
                    """)
            }
            guard let idle = results.first(where: { $0.operations == 0 }) else { return }
            note("flotilla: no operation succeeded: \(idle.firstError ?? "the time was too short")")
            throw Exit.unavailable
        }
    }

    struct Move: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "move",
            abstract: "Migrate a shard back and forth under load and measure the pause.",
            discussion: "Requires two groups. Writes keys named \"move:N\" and does not delete them.")
        @OptionGroup var cluster: ClusterOptions
        @Option(help: "The shard to migrate.") var shard = 0
        @Option(help: "Data to load into the shard, 1MiB to 64GiB (default: 64MiB).", transform: Units.mebibytes)
        var size: Int = 64
        @Option(help: "Value size, 1B to 8MiB (default: random, 200B to 4KiB).", transform: Units.bytes)
        var valueSize: Int?
        @Flag(inversion: .prefixedNo, help: "Load the shard first. Not needed when repeating a run of the same size.")
        var fill =
            true
        @Option(help: "Number of migrations, 1 to 10000.") var moves = 20
        @Option(help: "Concurrent writers, 0 to 1024.") var writers = 16
        @Option(help: "Concurrent readers, 0 to 1024.") var readers = 16
        @Option(help: "Percentage of clients that use the migrating shard, 0 to 100.") var share = 25
        @Option(
            help: "Duration of the baseline measurement before each migration (default: 2s).", transform: Units.seconds)
        var pause: Double = 2.0

        func validate() throws {
            try require("--shard", shard, in: 0...Limits.shardCountMax - 1)
            try require("--size", size, in: 1...65_536, "MiB")
            if let valueSize { try require("--value-size", valueSize, in: 1...Limits.valueBytesMax, "bytes") }
            try require("--moves", moves, in: 1...10_000)
            try require("--writers", writers, in: 0...1_024)
            try require("--readers", readers, in: 0...1_024)
            try require("--share", share, in: 0...100)
            try require("--pause", pause, in: ArgumentLimits.seconds, "seconds")
        }

        func run() async throws {
            var bench = MoveBench()
            bench.shard = ShardID(clamping: shard)
            bench.mebibytes = size
            if let valueSize { bench.valueBytes = valueSize...valueSize }
            bench.isFilled = !fill
            bench.moves = moves
            bench.writers = writers
            bench.readers = readers
            bench.share = share
            bench.pauseSeconds = pause
            let (client, controller) = (cluster.makeClient(), cluster.makeController())
            let result: MoveBench.Result
            do {
                result = try await bench.run(client, controller) { move in
                    note(
                        "group \(move.from) to \(move.to): \(milliseconds(move.arrived)), longest gap of writes "
                            + "\(milliseconds(move.writeGap)), of reads \(milliseconds(move.readGap))")
                }
            } catch let obstacle as MoveBench.Obstacle {
                note("flotilla: \(obstacle)")
                throw Exit.failed
            } catch let error as ClientError {
                try await report { () throws(ClientError) in throw error }
                throw Exit.failed
            }
            await client.shutdown()
            if cluster.format == .json { try writeJSON(result) } else { try StandardOutput.write(text(result)) }
        }
    }

    /// eRaft's form: `bench N [CLIENTS]`.
    struct Count: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "count", abstract: "Put N keys and report throughput and latency.")
        @OptionGroup var cluster: ClusterOptions
        @Argument(help: "Operations, at least 1.") var count: Int
        @Argument(help: "Concurrent clients, 1 to 1024.") var clients = 1

        func validate() throws {
            try require("COUNT", count, atLeast: 1)
            try require("CLIENTS", clients, in: 1...1024)
        }

        func run() async throws {
            var bench = ClusterBench()
            bench.clients = clients
            bench.count = count
            bench.warmupSeconds = 0
            let client = cluster.makeClient()
            let result = await bench.run(client)
            await client.shutdown()
            if cluster.format == .json { try writeJSON(result) } else { try StandardOutput.write(text([result])) }
            if result.errors > 0 {
                note("flotilla: \(result.errors) operations failed: \(result.firstError ?? "")")
                throw Exit.failed
            }
        }
    }
}

private func milliseconds(_ value: Double?) -> String { value.map { "\(decimal($0, 0)) ms" } ?? "-" }

/// The least, the median and the most of all moves.
private func text(_ result: MoveBench.Result) -> String {
    func row(_ name: String, _ values: [Double?], _ show: (Double?) -> String = milliseconds) -> [String] {
        let sorted = values.compactMap(\.self).sorted()
        guard let last = sorted.last else { return [name, "-", "-", "-"] }
        return [name, show(sorted[0]), show(sorted[sorted.count / 2]), show(last)]
    }
    let moves = result.moves
    return tableText(
        ["\(moves.count) MOVES OF \(result.mebibytes) MIB", "LEAST", "MEDIAN", "MOST"],
        [
            row("longest gap of writes", moves.map(\.writeGap)), row("longest gap of reads", moves.map(\.readGap)),
            row("gap of writes at the cutover", moves.map(\.cutoverGap)),
            row("longest gap of writes without a move", moves.map(\.writeGapBefore)),
            row("until the target serves", moves.map(\.arrived)),
            row("until the source's copy is gone", moves.map(\.collected)),
            row("rate, MiB/s", moves.map { Double(result.mebibytes) * 1_000 / max(1, $0.arrived) }) {
                decimal($0 ?? 0, 0)
            },
            row("other shards' throughput vs. baseline", moves.map(\.others)) { decimal($0 ?? 0, 2) },
            row("other shards' p99 vs. baseline", moves.map(\.othersP99)) { decimal($0 ?? 0, 1) },
        ]) + (result.errors > 0 ? "\(result.errors) operations failed: \(result.firstError ?? "")\n" : "")
}

private func text(_ results: [ClusterBench.Result]) -> String {
    func number(_ value: Double) -> String { decimal(value, 2) }
    return tableText(
        [
            "WORK", "CLIENTS", "OPS/S", "P50 MS", "P99 MS", "P99.9 MS", "MAX MS", "SERVER CPU µS/OP",
            "CLIENT CPU µS/OP", "ERRORS",
        ] + (results.first?.watch == nil ? [] : ["EVENTS", "EVENT P50 MS", "EVENT P99 MS"]),
        results.map { result in
            let events = result.watch.map { ["\($0.events)", number($0.p50), number($0.p99)] } ?? []
            return [
                result.work, "\(result.clients)", decimal(result.operationsPerSecond, 0),
                number(result.p50),
                number(result.p99), number(result.p999), number(result.max),
                result.serverCPUPerThousand.map { decimal($0, 0) } ?? "-",
                decimal(result.clientCPUPerThousand, 0), "\(result.errors)",
            ] + events
        })
}
