internal import ArgumentParser
internal import Client
internal import FlotillaClientCommands
internal import FlotillaCommandSupport
internal import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

struct MoveCommand: AsyncParsableCommand, ControllerChange {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "move", abstract: "Migrate shards to a group, or abort their migrations.",
        discussion: """
            The source serves a shard during the copy. Requests wait during a short final freeze.

            --abort leaves a shard at its source. Once the shard is frozen, aborting needs a quorum of the \
            target. If the target is permanently lost, use --force-abort, which is refused while any target \
            node responds.

            Example:
              flotilla controller move 0-7,12 101 --wait
            """)

    private struct ShardList {
        let shards: [ShardID]
    }

    @OptionGroup var cluster: ClusterOptions
    @Argument(
        help: ArgumentHelp("A shard, or ranges such as 0-7,12.", valueName: "shards"),
        transform: { ShardList(shards: try shardList($0)) })
    private var list: ShardList
    @Argument(help: "The target group. Omit with --abort or --force-abort.") var gid: GroupID?
    @Flag(help: "Wait until the migrations end, and print their progress. Ctrl-C does not abort them.")
    var wait: Bool = false
    @Flag(help: "Abort the migration if the target has not activated the shard.") var abort: Bool = false
    @Flag(help: "Abort the migration of one shard whose target is permanently lost.") var forceAbort: Bool = false
    @Flag(help: "Accept losing data that only the target has: the whole shard, if the source has deleted its copy.")
    var acceptLoss: Bool = false

    var mayLose: Bool { forceAbort }
    private var shards: [ShardID] { list.shards }

    func validate() throws {
        if wait && (abort || forceAbort) { throw ValidationError("--wait does not apply to an abort; leave it out.") }
        if abort && forceAbort { throw ValidationError("Give --abort or --force-abort, not both.") }
        if forceAbort && shards.count > 1 { throw ValidationError("--force-abort takes one shard at a time.") }
        if forceAbort && !acceptLoss {
            throw ValidationError(
                """
                If the target has activated \(shardsText(shards)), its writes since then would be lost, or the whole \
                shard if the source has deleted its copy; confirm with --accept-loss, or use --abort.
                """)
        }
        if acceptLoss && !forceAbort { throw ValidationError("--accept-loss goes with --force-abort.") }
        if gid != nil && (abort || forceAbort) {
            throw ValidationError("An abort takes no target group; leave the GID out.")
        }
        if gid == nil && !abort && !forceAbort {
            throw ValidationError("Missing expected argument '<gid>': the target group of \(shardsText(shards)).")
        }
    }

    func run() async throws {
        guard let gid else { return try await change(abortAll, told: describeAbort) }
        guard wait else {
            return try await change { (client) throws(ClientError) in
                try await start(to: gid, client)
            } told: { config, _ in
                let present = shards.filter { config.map.row($0).map { $0.gid == gid && $0.move == nil } ?? false }
                return present == shards
                    ? "\(shardsText(shards)): group \(gid) has \(shards.count > 1 ? "them" : "it") already" : ""
            }
        }
        let client = cluster.makeController()
        let started = try await report { () throws(ClientError) in try await start(to: gid, client) }
        if shards.allSatisfy({ started.map[$0].gid == gid && started.map[$0].move == nil }) {
            note("nothing needs to move")
        }
        var waiter = MoveWaiter(cluster: cluster, shards: shards, target: gid)
        let config = try await waiter.wait(from: started, client)
        if cluster.format == .json { return try confirmJSON(ConfigOutput(config)) }
        try StandardOutput.confirm(
            "OK, config \(config.map.number); \(shardsText(shards)) \(shards.count > 1 ? "are" : "is") in group \(gid)")
    }

    /// A list that exceeds the shard count changes nothing. Any other refusal ends it at that shard.
    private func start(to gid: GroupID, _ client: ControllerClient) async throws(ClientError) -> HeldMap {
        let last = shards[shards.count - 1]
        let isValid = shards.count > 1 ? try await client.query().map.row(last) != nil : false
        for (index, shard) in shards.dropLast().enumerated() where isValid {
            try await submit(shard, after: shards[..<index], to: gid, client)
        }
        return try await submit(last, after: isValid ? shards.dropLast() : [], to: gid, client)
    }

    @discardableResult
    private func submit(
        _ shard: ShardID, after earlier: ArraySlice<ShardID>, to gid: GroupID, _ client: ControllerClient
    )
        async throws(ClientError) -> HeldMap
    {
        do { return try await client.move(shard: shard, to: gid) } catch {
            if !earlier.isEmpty { note("the request took effect for \(shardsText(earlier)), and can be repeated") }
            throw error
        }
    }

    /// In a list, a shard whose target has activated it meanwhile is no error.
    private func abortAll(_ client: ControllerClient) async throws(ClientError) -> HeldMap {
        if shards.count == 1 { return try await client.abortMove(of: shards[0], acceptsLoss: forceAbort) }
        var config = try await client.query()
        func isAbortable(_ shard: ShardID) -> Bool {
            config.hold?.waiting[shard] != nil || config.map.row(shard).map { $0.move?.phase == .moving } ?? true
        }
        // The last shards usually migrate last, so most of them can still be stopped.
        for shard in shards.reversed() where isAbortable(shard) {
            do { config = try await client.abortMove(of: shard) } catch {
                config = try await client.query()
                if isAbortable(shard) { throw error }
            }
        }
        return config
    }

    private func describeAbort(_ config: HeldMap, _ changes: [MapChange]) -> String {
        let back = forceAbort ? setbacks(among: changes) : ""
        guard back.isEmpty else { return back }
        return Dictionary(grouping: shards) { outcome(of: $0, config, changes) }.sorted { $0.value[0] < $1.value[0] }
            .map { "\(shardsText($0.value)): \($0.key)" }.joined(separator: "; ")
    }

    private func outcome(of shard: ShardID, _ config: HeldMap, _ changes: [MapChange]) -> String {
        // Its source had been given up.
        for case .shards(let shards, .begins) in changes where shards.contains(shard) { return "lost" }
        let row = config.map[shard]
        if shards.count > 1, row.move?.phase != .rejected {
            return row.move?.phase == .aborting ? "aborting" : "in group \(row.gid)"
        }
        guard let move = row.move else { return "it stays where it is" }
        return switch move.phase {
        case .aborting: "the move to group \(move.to) is being aborted"
        case .rejected:
            """
            the move to group \(move.to) ends once group \(move.from) responds; if that group is lost, run \
            `controller give-up \(move.from)`
            """
        case .moving, .collecting: "that move has ended, and another one has begun, to group \(move.to)"
        }
    }
}
