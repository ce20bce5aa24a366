import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaHost
internal import FlotillaSystem
internal import Keyspace

extension ControllerVerb {
    struct Moves: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "moves", abstract: "Print running and recently completed migrations.",
            discussion: """
                COPIED is the progress of the most advanced target replica. BEHIND is the size of the changes \
                still to copy. OUTAGE is how long the shard was unavailable.
                """)
        @OptionGroup var cluster: ClusterOptions
        @Option(help: "Number of completed migrations to list, 0 to 1000.") var last = 10

        func validate() throws { try require("--last", last, in: 0...1_000) }

        func run() async throws {
            let client = cluster.makeController()
            let config = try await report { () throws(ClientError) in try await client.query() }
            let nodes = await withTaskGroup(of: [AskedNode].self) { tasks in
                for (gid, group) in config.map.groups {
                    tasks.addTask { await cluster.probe.nodeStatuses(group.addresses, gid: gid) }
                }
                return await tasks.reduce(into: []) { $0 += $1 }
            }
            if nodes.allSatisfy({ $0.status == nil }) { try nodes.throwRefusal() }
            let output = MovesOutput(config.map, nodes, last: last)
            if cluster.format == .json { return try writeJSON(output) }
            try StandardOutput.write(output.text)
            noteHold(config)
        }
    }
}

/// What the map has on the move, with what the targets' nodes say of it.
private struct MovesOutput: Encodable {
    struct Move: Encodable {
        var shard: ShardID
        var from: GroupID
        var to: GroupID
        var epoch: UInt64
        var phase: String
        /// As the source estimates them.
        var keys: UInt64?
        var keysEstimated: Bool?
        var keysText: String { keys.map { keysEstimated == true ? "~\($0)" : "\($0)" } ?? "-" }
        /// Of the target's leader; absent if it doesn't answer, or hasn't begun.
        var step: String?
        var sinceMs: UInt64?
        var behindBytes: UInt64?
        /// Of the member that has got farthest.
        var copiedBytes: UInt64?
        var totalBytes: UInt64?
        var bytesPerSecond: UInt64?
        /// Of the first copy.
        var remainingMs: UInt64?
    }

    struct Arrived: Encodable {
        var shard: ShardID
        var from: GroupID
        var to: GroupID
        var epoch: UInt64
        var tookMs: UInt64
        var outageMs: UInt64?
        var endedAt: String
    }

    var moves: [Move]
    var arrived: [Arrived]
    var priority: String

    init(_ map: ShardMap, _ nodes: [AskedNode], last: Int) {
        priority = map.movePriority.name
        let statuses = nodes.compactMap(\.status)
        moves = map.moves.map { shard, move in
            var row = Move(
                shard: shard, from: move.from, to: move.to, epoch: move.epoch, phase: phaseName(move.phase))
            let largest: ShardStatus? = statuses.filter { $0.gid == move.from }.flatMap(\.shards).filter {
                $0.shard == shard
            }.max { $0.keys < $1.keys }
            (row.keys, row.keysEstimated) = (largest?.keys, largest?.keysEstimated)
            let target = statuses.filter { $0.gid == move.to }
            let arrival = target.flatMap(\.arrivals).first { $0.shard == shard && $0.epoch == move.epoch }
            row.step = arrival?.step.rawValue
            row.sinceMs = arrival?.sinceMs
            row.behindBytes = arrival?.behindBytes
            let transfers = target.flatMap(\.transfers).filter { $0.shard == shard && $0.epoch == move.epoch }
            guard let farthest = transfers.max(by: { $0.copiedBytes < $1.copiedBytes }), farthest.totalBytes > 0
            else { return row }
            (row.copiedBytes, row.totalBytes) = (farthest.copiedBytes, farthest.totalBytes)
            guard let since = arrival?.sinceMs, since > 0, farthest.copiedBytes > 0 else { return row }
            let rate = Double(farthest.copiedBytes) / Double(since)
            row.bytesPerSecond = UInt64(clampedTo: rate * 1000)
            row.remainingMs = UInt64(
                clampedTo: Double(farthest.totalBytes - min(farthest.totalBytes, farthest.copiedBytes)) / rate)
            return row
        }
        let ended = statuses.flatMap { status in status.arrived.map { (to: status.gid, move: $0) } }
        arrived = ended.sorted { $0.move.endedAt > $1.move.endedAt }.prefix(last).map { to, move in
            Arrived(
                shard: move.shard, from: move.from, to: to, epoch: move.epoch, tookMs: move.tookMs,
                outageMs: move.outageMs,
                endedAt: timeText(move.endedAt))
        }
    }

    var text: String {
        var text = ""
        if moves.isEmpty {
            text += "no shard is migrating\n"
        } else {
            text += tableText(
                ["SHARD", "FROM", "TO", "PHASE", "STEP", "KEYS", "COPIED", "RATE", "BEHIND", "SINCE", "LEFT"],
                moves.map { move in
                    [
                        "\(move.shard)", move.from == .none ? "given up" : "\(move.from)", "\(move.to)", move.phase,
                        move.step ?? "-", move.keysText,
                        move.totalBytes.map { "\(humanBytes(move.copiedBytes ?? 0)) of \(humanBytes($0))" } ?? "-",
                        move.bytesPerSecond.map { "\(humanBytes($0))/s" } ?? "-",
                        move.behindBytes.map(humanBytes) ?? "-", move.sinceMs.map(seconds) ?? "-",
                        move.remainingMs.map(seconds) ?? "-",
                    ]
                })
        }
        if !moves.isEmpty || priority != MovePriority.normal.name { text += "priority: \(priority)\n" }
        guard !arrived.isEmpty else { return text }
        return text + "\n"
            + tableText(
                ["ARRIVED", "FROM", "TO", "TOOK", "OUTAGE", "ENDED"],
                arrived.map { move in
                    [
                        "\(move.shard)", "\(move.from)", "\(move.to)", seconds(move.tookMs),
                        move.outageMs.map { "\($0) ms" } ?? "-", move.endedAt,
                    ]
                })
    }

    private func seconds(_ milliseconds: UInt64) -> String {
        "\(decimal(Double(milliseconds) / 1000, 1)) s"
    }
}

extension UInt64 {
    fileprivate init(clampedTo value: Double) {
        self = value.isFinite && value > 0 ? UInt64(Swift.min(value, 1e18)) : 0
    }
}
