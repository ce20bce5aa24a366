import Client
import CommandSupport
import FoundationEssentials
internal import Keyspace
internal import Sharding

/// A verb that changes the shard map, and tells what has come of it.
protocol ControllerChange {
    var cluster: ClusterOptions { get }
    /// What it tells may be that keys are lost.
    var mayLose: Bool { get }
}
extension ControllerVerb.Join: ControllerChange {}
extension ControllerVerb.Leave: ControllerChange {}
extension ControllerVerb.Move: ControllerChange { var mayLose: Bool { forceAbort } }
extension ControllerVerb.GiveUp: ControllerChange { var mayLose: Bool { true } }

extension ControllerChange {
    var mayLose: Bool { false }

    /// - Parameter told: what people hear of it besides the config's number, if anything.
    func change(
        _ body: (ControllerClient) async throws(ClientError) -> HeldMap, told: (HeldMap) async -> String = { _ in "" }
    ) async throws {
        let client = cluster.makeController()
        let config = try await report { () throws(ClientError) in try await body(client) }
        if cluster.format == .json {
            try confirmJSON(ConfigOutput(config))
            // The map doesn't show it.
            if mayLose, case let words = await told(config), !words.isEmpty { note(words) }
        } else {
            let words = await told(config)
            try StandardOutput.confirm("OK, config \(config.map.number)\(words.isEmpty ? "" : "; \(words)")")
            noteHold(config)
            let moves = config.map.moves
            if !moves.isEmpty { note("\(moves.count) shards are on the move; `query` shows them") }
        }
    }
}

/// Says which shards the last change has taken from a target that had served them; empty: none, or the controller doesn't say.
func setbacks(in config: HeldMap, _ client: ControllerClient) async -> String {
    await changes(in: config, client).compactMap { change in
        guard case .shards(let shards, .goesBack(let gid)) = change else { return nil }
        return "shards \(shards.map(\.description).joined(separator: ", ")): back at group \(gid) as they were frozen "
            + "there, or empty if its log says that it had removed them"
    }.joined(separator: "; ")
}

/// What has made this version of the map; nothing, if the one before can't be had.
func changes(in config: HeldMap, _ client: ControllerClient) async -> [MapChange] {
    guard config.map.number > 0, let before = try? await client.query(config.map.number - 1) else { return [] }
    return config.map.changes(since: before.map)
}

/// Says that moves wait, if they do.
func noteHold(_ config: HeldMap) {
    guard let hold = config.hold else { return }
    let waiting = hold.waiting.count
    let what =
        switch waiting {
        case 0: "what is asked for meanwhile starts then"
        case 1: "the move that was asked for starts then"
        default: "the \(waiting) moves that were asked for start then"
        }
    let balance = config.map.isBalancePending ? "; shards are spread over the groups then" : ""
    note("waits: moves are held by \(hold.holder) until \(holdEnd(hold)); \(what)\(balance)")
}

/// A hold is prolonged again and again: the end is the one that is known now.
private func holdEnd(_ hold: MoveHold) -> String { timeText(hold.until) }

/// "2026-11-25T04:29:11Z", from Unix milliseconds.
func timeText(_ milliseconds: UInt64) -> String {
    Date(timeIntervalSince1970: Double(milliseconds) / 1000).formatted(.iso8601)
}
