import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaSharding
internal import Keyspace

/// Follows one migration for `controller move --wait`, and prints its progress to standard error.
struct MoveWaiter {
    private static let pollInterval: Duration = .milliseconds(400)
    /// An unchanged line is repeated after this time.
    private static let silenceMax: Duration = .seconds(10)

    let cluster: ClusterOptions
    let shard: ShardID
    let target: GroupID
    private let start: ContinuousClock.Instant = .now

    /// Returns the first config in which the migration is complete. Throws if it ends in any other way.
    func wait(from first: HeldMap, _ client: ControllerClient) async throws -> HeldMap {
        var (config, estimate) = (first, CopyEstimate())
        var printed = (line: "", time: start)
        let statuses = cluster.makeStatusClient()
        while true {
            let line: String
            if let move = config.map.row(shard)?.move, move.to == target {
                let nodes = await nodes(of: move, in: config.map, statuses)
                estimate.record(
                    nodes.flatMap(\.copySteps).filter { $0.shard == shard && $0.epoch == move.epoch },
                    now: UInt64((.now - start) / .milliseconds(1)))
                line = describe(move, nodes, estimate)
            } else if let hold = config.hold, hold.waiting[shard] == target {
                line = "waiting, because migrations are held by \(hold.holder)"
            } else {
                break
            }
            if line != printed.line || .now - printed.time >= Self.silenceMax {
                note("shard \(shard): \(line)")
                printed = (line, .now)
            }
            config = try await next(after: config, client)
        }
        let owner = config.map.row(shard)?.gid ?? .none
        guard owner == target else {
            note(
                "flotilla: the migration of shard \(shard) to group \(target) was aborted, and group \(owner) has the shard; "
                    + "see `controller history` and the target's log")
            throw Exit.failed
        }
        return config
    }

    private func next(after config: HeldMap, _ client: ControllerClient) async throws -> HeldMap {
        do { return try await client.query(newerThan: config.map.number, wait: Self.pollInterval) } catch {
            note("flotilla: \(error.message); the migration continues, and `controller moves` shows it")
            throw Exit.outcomeUnknown
        }
    }

    /// Leaves out the nodes that do not respond promptly.
    private func nodes(of move: ShardMap.Move, in map: ShardMap, _ client: StatusClient) async -> [NodeStatus] {
        let addresses = [move.from, move.to].flatMap { map.groups[$0]?.addresses ?? [] }
        return await withTaskGroup(of: [NodeStatus]?.self) { tasks in
            for address in addresses { tasks.addTask { (try? await [client.node(address)]) ?? [] } }
            tasks.addTask {
                try? await Task.sleep(for: Self.pollInterval * 2)
                return nil
            }
            defer { tasks.cancelAll() }
            var nodes: [NodeStatus] = []
            for _ in addresses {
                guard case let response?? = await tasks.next() else { break }
                nodes += response
            }
            return nodes
        }
    }

    private func describe(_ move: ShardMap.Move, _ nodes: [NodeStatus], _ estimate: CopyEstimate) -> String {
        let ledGroups = nodes.filter { $0.role == .leader }.map(\.gid)
        if let gid = [move.from, move.to].first(where: { !ledGroups.contains($0) }) {
            return "no leader of group \(gid) responds; see `flotilla health`"
        }
        if move.phase.isEnding { return "aborting" }
        if move.phase == .collecting { return "served by group \(target); deleting the copy in group \(move.from)" }
        guard let arrival = nodes.flatMap(\.arrivals).first(where: { $0.shard == shard && $0.epoch == move.epoch })
        else { return "waiting for group \(target)" }
        return switch arrival.step {
        case .copying: describe(estimate)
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
