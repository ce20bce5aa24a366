import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

/// Follows the migrations of `controller move --wait`, and prints their progress to standard error.
struct MoveWaiter {
    private static let pollInterval: Duration = .milliseconds(400)
    /// Without a terminal, an unchanged line is repeated after this time.
    private static let silenceMax: Duration = .seconds(10)

    private let cluster: ClusterOptions
    private let shards: [ShardID]
    private let target: GroupID
    private let start: ContinuousClock.Instant = .now
    private let bar: TerminalBar = TerminalBar()
    private var estimates: [ShardID: CopyEstimate] = [:]
    /// The highest values seen, so that the bar does not go back.
    private var progress: [ShardID: (bytes: UInt64, fraction: Double)] = [:]
    private var printed: (line: String, time: ContinuousClock.Instant) = ("", .now)

    init(cluster: ClusterOptions, shards: [ShardID], target: GroupID) {
        (self.cluster, self.shards, self.target) = (cluster, shards, target)
    }

    /// Returns the first config in which all migrations are complete. Throws if one ends in any other way.
    mutating func wait(from first: HeldMap, _ client: ControllerClient) async throws -> HeldMap {
        var config = first
        let statuses = cluster.makeStatusClient()
        while case let pending = shards.filter({ [config] in isPending($0, in: config) }), !pending.isEmpty {
            let groups = Set(pending.compactMap { config.map[$0].move }.flatMap { [$0.from, $0.to] })
            let nodes = await statuses.promptStatuses(
                groups.flatMap { config.map.groups[$0]?.addresses ?? [] }, within: Self.pollInterval * 2)
            record(nodes, of: pending, in: config.map)
            show(line(for: pending, config, nodes), pending: Set(pending))
            config = try await next(after: config, client)
        }
        bar.clear()
        let aborted = Dictionary(grouping: shards) { config.map[$0].gid }.filter { $0.key != target }
        for (owner, shards) in aborted.sorted(by: { $0.key < $1.key }) {
            note(
                "flotilla: the migration of \(shardsText(shards)) to group \(target) was aborted, and group \(owner) has the "
                    + "data; see `controller history` and the target's log")
        }
        guard aborted.isEmpty else { throw Exit.failed }
        return config
    }

    private func isPending(_ shard: ShardID, in config: HeldMap) -> Bool {
        config.map[shard].move?.to == target || config.hold?.waiting[shard] == target
    }

    private mutating func record(_ nodes: [NodeStatus], of pending: [ShardID], in map: ShardMap) {
        let sizes = ShardSizes.bytes(in: map, nodes)
        let steps = Dictionary(grouping: nodes.flatMap(\.copySteps), by: \.shard)
        let transfers = Dictionary(grouping: nodes.flatMap(\.transfers), by: \.shard)
        for shard in pending {
            guard let move = map[shard].move else { continue }
            estimates[shard, default: CopyEstimate()].record(
                (steps[shard] ?? []).filter { $0.epoch == move.epoch }, now: UInt64((.now - start) / .milliseconds(1)))
            let copied = (transfers[shard] ?? []).filter { $0.epoch == move.epoch && $0.totalBytes > 0 }
                .map { Double($0.copiedBytes) / Double($0.totalBytes) }
            let old = progress[shard] ?? (0, 0)
            progress[shard] = (
                max(old.bytes, sizes[shard] ?? 0), max(old.fraction, move.phase == .collecting ? 1 : copied.min() ?? 0)
            )
        }
    }

    /// Describes one shard, if possible one that is being copied.
    private func line(for pending: [ShardID], _ config: HeldMap, _ nodes: [NodeStatus]) -> String {
        let shard = pending.first { estimates[$0]?.step != nil } ?? pending[0]
        let state =
            if let move = config.map[shard].move, move.to == target { describe(move, of: shard, nodes) } else {
                "waiting, because migrations are held by \(config.hold?.holder ?? "a backup")"
            }
        let count = shards.count > 1 ? "\(shards.count - pending.count) of \(shards.count) shards done; " : ""
        return "\(count)shard \(shard): \(state)"
    }

    private mutating func show(_ line: String, pending: Set<ShardID>) {
        var (done, total) = (0.0, 0.0)
        for shard in shards {
            // An empty shard takes time too.
            let weight = Double(max(progress[shard]?.bytes ?? 0, 1 << 20))
            done += weight * (pending.contains(shard) ? min(0.99, progress[shard]?.fraction ?? 0) : 1)
            total += weight
        }
        bar.show(UInt64(done), of: UInt64(total), line)
        guard !StandardError.isTerminal, line != printed.line || .now - printed.time >= Self.silenceMax else { return }
        note(line)
        printed = (line, .now)
    }

    private func next(after config: HeldMap, _ client: ControllerClient) async throws -> HeldMap {
        do { return try await client.query(newerThan: config.map.number, wait: Self.pollInterval) } catch {
            bar.clear()
            note("flotilla: \(error.message); the migration continues, and `controller moves` shows it")
            throw Exit.outcomeUnknown
        }
    }

    private func describe(_ move: ShardMap.Move, of shard: ShardID, _ nodes: [NodeStatus]) -> String {
        let ledGroups = nodes.filter { $0.role == .leader }.map(\.gid)
        if let gid = [move.from, move.to].first(where: { !ledGroups.contains($0) }) {
            return "no leader of group \(gid) responds; see `flotilla health`"
        }
        if move.phase.isEnding { return "aborting" }
        if move.phase == .collecting { return "served by group \(target); deleting the copy in group \(move.from)" }
        guard let arrival = nodes.flatMap(\.arrivals).first(where: { $0.shard == shard && $0.epoch == move.epoch })
        else { return "waiting for group \(target)" }
        return switch arrival.step {
        case .copying: describe(estimates[shard] ?? CopyEstimate())
        case .following: "catching up, \(humanBytes(arrival.behindBytes)) behind"
        case .deciding, .collecting: "switching to group \(target)"
        case .ending: "aborting"
        }
    }

    private func describe(_ estimate: CopyEstimate) -> String {
        guard let step = estimate.step else { return "copying" }
        return "\(step.kind): "
            + progressText(step.doneBytes, of: step.totalBytes, bytesPerSecond: estimate.bytesPerSecond)
    }
}
