import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

extension ControllerVerb {
    struct Plan: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "plan",
            abstract: "Preview the migrations that a join, leave or weight change would cause.",
            discussion: "Combined changes are planned in this order: joins, weights, leaves.")
        @OptionGroup var cluster: ClusterOptions
        @Option(parsing: .upToNextOption, help: "Groups that would join: GID=HOST:PORT,… for each.")
        var join: [String] = []
        @Option(parsing: .upToNextOption, help: "Groups that would leave.") var leave: [GroupID] = []
        @Option(parsing: .upToNextOption, help: "New weights: GID=WEIGHT for each.") var weight: [String] = []
        @Option(parsing: .upToNextOption, help: "Groups that would be drained.") var drain: [GroupID] = []

        func validate() throws {
            if try change() == PlacementChange() {
                throw ValidationError("Give a change to plan: --join, --leave, --weight or --drain.")
            }
        }

        private func change() throws -> PlacementChange {
            var weights = try groupWeights(weight)
            for gid in drain where weights.updateValue(.zero, forKey: gid) ?? .zero != .zero {
                throw ValidationError("Group \(gid) appears in both --drain and --weight; give only one.")
            }
            return PlacementChange(joining: try groupAddresses(join), leaving: leave, weighing: weights)
        }

        func run() async throws {
            let change = try change()
            let client = cluster.makeController()
            let (map, plan) = try await report { () throws(ClientError) in
                let map = try await client.query().map
                do throws(ControllerRefusal) { return (map, try PlacementPlan(map, change)) } catch {
                    throw ClientError(error)
                }
            }
            if map.isPlacedBySize { note("this plan counts shards; managed hosts place shards with data by size") }
            if cluster.format == .json {
                try writeJSON(PlanOutput(plan, config: map.number))
            } else {
                try StandardOutput.write(Self.text(plan))
            }
        }

        private static func text(_ plan: PlacementPlan) -> String {
            let groups = tableText(
                ["GROUP", "SHARDS NOW", "THEN"],
                plan.after.keys.sorted().map {
                    ["\($0)", "\(plan.before[$0, default: 0])", "\(plan.after[$0, default: 0])"]
                })
            guard !plan.moves.isEmpty else { return "nothing would move\n\n" + groups }
            let moves = plan.moves.map { move in
                ["\(move.shard)", move.from == .none ? "-" : "\(move.from)", "\(move.to)", plan.words(for: move)]
            }
            return tableText(["SHARD", "FROM", "TO", "WHY"], moves) + "\n" + groups
        }
    }
}

extension ClientError {
    /// As a controller would say it.
    init(_ refusal: ControllerRefusal) {
        let code: Code =
            switch refusal.kind {
            case .invalid: .invalidArgument
            case .notFound: .notFound
            case .precondition: .failedPrecondition
            case .busy: .unavailable
            }
        self.init(code, refusal.description)
    }
}

extension PlacementPlan {
    fileprivate func words(for move: PlannedMove) -> String {
        switch reason(for: move) {
        case .isNobodys: "no group has it yet"
        case .groupLeaves: "group \(move.from) leaves"
        case .groupIsDrained: "group \(move.from) is drained"
        case .groupHasMore:
            "group \(move.from) has \(counted(before[move.from, default: 0], "shard")), and its part is "
                + "\(after[move.from, default: 0])"
        }
    }
}

private struct PlanOutput: Encodable {
    struct Move: Encodable {
        var shard: ShardID
        var from: GroupID
        var to: GroupID
        var reason: String
    }

    struct Group: Encodable {
        var gid: GroupID
        var shardsNow: Int
        var shardsThen: Int
    }

    /// The version of the map that was looked at.
    var config: UInt64
    var moves: [Move]
    var groups: [Group]

    init(_ plan: PlacementPlan, config: UInt64) {
        self.config = config
        moves = plan.moves.map { Move(shard: $0.shard, from: $0.from, to: $0.to, reason: plan.words(for: $0)) }
        groups = plan.after.keys.sorted().map {
            Group(gid: $0, shardsNow: plan.before[$0, default: 0], shardsThen: plan.after[$0, default: 0])
        }
    }
}
