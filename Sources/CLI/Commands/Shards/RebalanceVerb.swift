import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaPlacement
import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

extension ControllerVerb {
    struct Rebalance: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rebalance",
            abstract: "Balance groups by shard count, data size or request rate.",
            discussion: """
                Migrates the largest shards first and waits for completion. Pinned shards stay. If interrupted, \
                running migrations finish and no new ones start. On hand-run nodes, the next join or leave \
                balances by shard count again. Managed hosts balance by bytes on their own.

                Example:
                  flotilla controller rebalance --by bytes --dry-run
                """)

        enum Measure: String, ExpressibleByArgument, CaseIterable {
            case count, bytes, load
        }

        @OptionGroup var cluster: ClusterOptions
        @Option(help: "Quantity to balance: count (shards), bytes, or load (requests).") var by = Measure.count
        @Option(help: "Maximum concurrent migrations in the cluster, 1 to 64.") var atOnce = 1
        @Option(help: "Tolerated deviation from a group's share of bytes or load, 1 to 100 percent.")
        var within = 20
        @Option(help: "How long to sample the request rate, 1s to 1h (default: 5s).", transform: Units.wholeSeconds)
        var sample: Int = 5
        @Flag(help: "Print the plan without executing it.") var dryRun = false

        /// Fewer requests say nothing about the next ones.
        private static let requestsMin: UInt64 = 100

        func validate() throws {
            try require("--at-once", atOnce, in: 1...64)
            try require("--within", within, in: 1...100, "percent")
            try require("--sample", sample, in: 1...3_600, "seconds")
        }

        func run() async throws {
            let client = cluster.makeController()
            let (plan, held) = try await plan(client)
            if dryRun || plan.moves.isEmpty {
                return try cluster.format == .json ? writeJSON(plan) : StandardOutput.write(plan.text)
            }
            let moved = try await carryOut(plan, held, client)
            if by != .bytes, held.map.isPlacedBySize, !moved.isEmpty {
                let shards = moved.map(\.shard).sorted().map { "\($0)" }.joined(separator: " ")
                note("the hosts leave these shards in place until you run `flotilla controller unpin \(shards)`")
            }
            let isWhole = moved.count == plan.moves.count
            if cluster.format == .json {
                try confirmJSON(plan.only(moved))
            } else {
                try StandardOutput.confirm(
                    "\(isWhole ? "OK, " : "")\(moved.count) of \(counted(plan.moves.count, "shard")) moved")
            }
            if !isWhole { throw Exit.failed }
        }

        // MARK: - What to move

        /// With the map that it goes by.
        private func plan(_ client: ControllerClient) async throws -> (RebalanceOutput, HeldMap) {
            let query = { try await report { () throws(ClientError) in try await client.query() } }
            var held = try await query()
            if by != .load { return (try await plan(held.map), held) }
            let first = try await look(held.map)
            note("counting requests for \(sample) s")
            try await Task.sleep(for: .seconds(sample))
            // Others may have moved shards meanwhile.
            held = try await query()
            return (try await plan(held.map, since: first), held)
        }

        private func plan(_ map: ShardMap, since first: [NodeStatus] = []) async throws -> RebalanceOutput {
            switch by {
            case .count:
                let moves = map.planBalance()
                return RebalanceOutput(
                    map, moves, by, sizes: Dictionary(uniqueKeysWithValues: map.shardIDs.map { ($0, 1) }))
            case .bytes:
                let nodes = try await look(map)
                let disks = try await cluster.makeController().hosts().map { HostDisks($0.registry, nodes) }
                return output(map, ShardSizes.bytes(in: map, nodes), on: disks)
            case .load:
                let sizes = ShardSizes.requests(between: first, and: try await look(map))
                let sum = sizes.values.reduce(UInt64(0)) { $0 &+ $1 }
                guard sum >= Self.requestsMin else {
                    note("\(sum) requests in \(sample) s are too few to estimate the load; raise --sample")
                    return RebalanceOutput(map, [], by, sizes: sizes)
                }
                return output(map, sizes)
            }
        }

        private func output(_ map: ShardMap, _ sizes: [ShardID: UInt64], on disks: HostDisks? = nil) -> RebalanceOutput
        {
            var shortage: String?
            func allows(_ move: PlannedMove, after earlier: [PlannedMove]) -> Bool {
                // It would release the shard to automatic placement.
                if by == .bytes, map.movedByOperator.contains(move.shard) { return false }
                guard disks?.keepsFaultTolerance(move) != false else { return false }
                guard let reason = disks?.shortage(for: move, after: earlier, sizes: sizes) else { return true }
                shortage = reason
                return false
            }
            let plan = LoadPlan(
                map, sizes: sizes, within: Double(within) / 100, layout: disks?.layout(for: map), allows: allows)
            if let shortage { note("some migrations do not fit: \(shortage)") }
            return RebalanceOutput(map, plan.moves, by, sizes: sizes)
        }

        /// What every node says. A group of which nobody answers would look empty, and be filled.
        private func look(_ map: ShardMap) async throws -> [NodeStatus] {
            var nodes: [NodeStatus] = []
            for (gid, group) in map.groups.sorted(by: { $0.key < $1.key }) {
                let asked = await cluster.probe.nodeStatuses(group.addresses, gid: gid)
                let found = asked.compactMap(\.status).filter { $0.gid == gid }
                guard found.contains(where: { $0.role == .leader }) else {
                    try asked.throwRefusal()
                    note(
                        "flotilla: no leader of group \(gid) answers, so its load is unknown; nothing is moved")
                    throw Exit.unavailable
                }
                nodes += found
            }
            return nodes
        }

        // MARK: - Moving it

        private func carryOut(
            _ plan: RebalanceOutput, _ held: HeldMap, _ client: ControllerClient
        ) async throws -> [PlannedMove] {
            var queue = MoveQueue(plan.planned, atOnce: atOnce)
            var held = held
            var moved: [PlannedMove] = []
            noteHold(held)
            while true {
                for step in queue.follow(held) {
                    switch step {
                    case .begin(let move):
                        let answer = try await report { () throws(ClientError) -> HeldMap? in
                            do throws(ClientError) {
                                return try await client.move(shard: move.shard, to: move.to)
                            } catch {
                                // Somebody has changed the map; the others may still go.
                                guard [.failedPrecondition, .invalidArgument, .notFound].contains(error.code) else {
                                    throw error
                                }
                                note("flotilla: \(error.message)")
                                return nil
                            }
                        }
                        guard let answer else {
                            queue.refused(move)
                            continue
                        }
                        if answer.map.number > held.map.number { held = answer }
                        note("shard \(move.shard): on its way from group \(move.from) to group \(move.to)")
                    case .arrived(let move):
                        moved.append(move)
                        // Automatic placement has the same goal, so it may move the shard again.
                        if by == .bytes, held.map.isPlacedBySize { _ = try await client.unpin([move.shard]) }
                        note("shard \(move.shard): moved")
                    case .cameToNothing(let move): note("shard \(move.shard): stays at group \(move.from)")
                    case .isOutdated(let move): note("shard \(move.shard): left out, because the shard map has changed")
                    }
                }
                if queue.isDone { return moved }
                let number = held.map.number
                held = try await report { () throws(ClientError) in
                    try await client.query(newerThan: number, wait: .seconds(2))
                }
            }
        }
    }
}

/// What is moved, and what groups carry before and after.
private struct RebalanceOutput: Encodable {
    struct Move: Encodable {
        var shard: ShardID
        var from: GroupID
        var to: GroupID
        /// Shards, bytes, or requests while they were counted.
        var size: UInt64
    }

    struct Group: Encodable {
        var gid: GroupID
        var now: UInt64
        var then: UInt64
    }

    var by: String
    var moves: [Move]
    var groups: [Group]

    init(_ map: ShardMap, _ planned: [PlannedMove], _ by: ControllerVerb.Rebalance.Measure, sizes: [ShardID: UInt64]) {
        self.by = by.rawValue
        moves = planned.map { Move(shard: $0.shard, from: $0.from, to: $0.to, size: sizes[$0.shard, default: 0]) }
        let targets = Dictionary(uniqueKeysWithValues: planned.map { ($0.shard, $0.to) })
        groups = map.groups.keys.sorted().map { Group(gid: $0, now: 0, then: 0) }
        for place in groups.indices {
            for shard in map.shardIDs {
                let size = sizes[shard, default: 0]
                if map.destination(shard) == groups[place].gid { groups[place].now &+= size }
                if targets[shard] ?? map.destination(shard) == groups[place].gid { groups[place].then &+= size }
            }
        }
    }

    var planned: [PlannedMove] { moves.map { PlannedMove(shard: $0.shard, from: $0.from, to: $0.to) } }

    func only(_ moved: [PlannedMove]) -> RebalanceOutput {
        var output = self
        output.moves.removeAll { move in !moved.contains { $0.shard == move.shard } }
        return output
    }

    var text: String {
        func size(_ number: UInt64) -> String { by == "bytes" ? humanBytes(number) : "\(number)" }
        let unit = by == "count" ? "SHARDS" : by == "bytes" ? "BYTES" : "REQUESTS"
        let carried = tableText(
            ["GROUP", "\(unit) NOW", "THEN"], groups.map { ["\($0.gid)", size($0.now), size($0.then)] })
        guard !moves.isEmpty else { return "nothing needs to move\n\n" + carried }
        return tableText(
            ["SHARD", "FROM", "TO", unit], moves.map { ["\($0.shard)", "\($0.from)", "\($0.to)", size($0.size)] })
            + "\n" + carried
    }
}
