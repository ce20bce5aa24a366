import Client
import FlotillaClientCommands
internal import FlotillaCommandSupport
internal import FlotillaSharding
internal import FlotillaSystem
import FoundationEssentials
internal import Keyspace

/// A verb that changes the shard map, and tells what has come of it.
protocol ControllerChange {
    var cluster: ClusterOptions { get }
    /// What it tells may be that keys are lost.
    var mayLose: Bool { get }
}
extension ControllerVerb.Join: ControllerChange {}
extension ControllerVerb.Leave: ControllerChange {}
extension ControllerVerb.GiveUp: ControllerChange { var mayLose: Bool { true } }

extension ControllerChange {
    var mayLose: Bool { false }

    /// - Parameter told: what people hear of it besides the config's number, if anything. Of a verb that may lose keys it gets what
    ///   has changed since the verb began.
    func change(
        _ body: (ControllerClient) async throws(ClientError) -> HeldMap,
        told: (HeldMap, [MapChange]) async -> String = { _, _ in "" }
    ) async throws {
        let client = cluster.makeController()
        // The answer may be of a later version than the change, or of one from before, if nothing was left to change.
        let before = mayLose ? try await report { () throws(ClientError) in try await client.query() } : nil
        let config = try await report { () throws(ClientError) in try await body(client) }
        let changes = await changes(from: before?.map ?? config.map, to: config.map, client)
        if cluster.format == .json {
            try confirmJSON(ConfigOutput(config))
            // The map doesn't show it.
            if mayLose, case let words = await told(config, changes), !words.isEmpty { note(words) }
        } else {
            let words = await told(config, changes)
            try StandardOutput.confirm("OK, config \(config.map.number)\(words.isEmpty ? "" : "; \(words)")")
            noteHold(config)
            let moves = config.map.moves
            if !moves.isEmpty { note("migrating shards: \(moves.count); `controller moves` shows them") }
        }
        guard mayLose else { return }
        note(
            """
            Make sure that the lost group's old nodes are stopped, and disable their automatic restart. They fence \
            themselves only when they reach the controller. Until then they can return old values and acknowledge \
            writes that will be lost.
            """)
    }
}

/// Says which shards were taken from a target that had served them; empty: none.
func setbacks(among changes: [MapChange]) -> String {
    changes.compactMap { change in
        guard case .shards(let shards, .goesBack(let gid)) = change else { return nil }
        return """
            shards \(shards.map(\.description).joined(separator: ", ")): back at group \(gid) with their frozen \
            data, or empty if the group had already deleted it (see its log)
            """
    }.joined(separator: "; ")
}

/// Version by version, as far as the controller gives them; from there on in one step.
private func changes(from first: ShardMap, to last: ShardMap, _ client: ControllerClient) async -> [MapChange] {
    var (changes, map): ([MapChange], ShardMap) = ([], first)
    while map.number + 1 < last.number, let next = try? await client.query(map.number + 1).map, next.number > map.number
    {
        changes += next.changes(since: map)
        map = next
    }
    return map.number < last.number ? changes + last.changes(since: map) : changes
}

/// Says that moves wait, if they do.
func noteHold(_ config: HeldMap) {
    guard let hold = config.hold else { return }
    let waiting = hold.waiting.count
    let what =
        switch waiting {
        case 0: "new migrations start then"
        case 1: "the requested migration starts then"
        default: "the \(waiting) requested migrations start then"
        }
    let balance = config.map.isBalancePending ? "; rebalancing starts then" : ""
    note("waits: moves are held by \(hold.holder) until \(holdEnd(hold)); \(what)\(balance)")
}

/// A hold is prolonged again and again: the end is the one that is known now.
private func holdEnd(_ hold: MoveHold) -> String { timeText(hold.until) }

/// "2026-11-25T04:29:11Z", from Unix milliseconds.
func timeText(_ milliseconds: UInt64) -> String {
    Date(timeIntervalSince1970: Double(milliseconds) / 1000).formatted(.iso8601)
}
