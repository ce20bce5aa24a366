internal import ArgumentParser
internal import Client
internal import FlotillaClientCommands
internal import FlotillaCommandSupport
internal import FlotillaHost
internal import FlotillaPlacement
internal import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

struct HostSetCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "set", abstract: "Change the number of replicas or groups, or the replacement delay.",
        discussion: """
            The cluster keeps serving.

            Examples:
              flotilla host set --replicas 3 --wait
              flotilla host set --groups 2 --wait
            """)

    @Option(help: "Replicas of each group and of the controller, 1 to 7.") var replicas: Int?
    @Option(help: "Keep at least this many shard groups, or let the number of hosts decide with auto.")
    var groups: String?
    @Option(
        help: "Rebuild a host's replicas when it has been down for this time, such as 10m.",
        transform: Units.wholeSeconds)
    var replaceAfter: Int?
    @Flag(help: "Confirm a lower replica count.") var force: Bool = false
    @Flag(help: "Wait until placement is complete.") var wait: Bool = false
    @OptionGroup var cluster: ClusterOptions

    private var groupMinimum: Int? { groups.flatMap { Int($0) } }

    func validate() throws {
        if replicas == nil, groups == nil, replaceAfter == nil {
            throw ValidationError("Give --replicas, --groups or --replace-after.")
        }
        if replicas != nil, groups != nil {
            throw ValidationError("Change --replicas and --groups one after the other.")
        }
        if let replicas { try require("--replicas", replicas, in: HostRegistry.Settings.replicasRange) }
        if let groups, groups != "auto", !(1...Limits.shardCountMax).contains(groupMinimum ?? 0) {
            throw ValidationError("--groups takes auto, or a number from 1 to the number of shards, not \"\(groups)\".")
        }
        if let replaceAfter {
            try require("--replace-after", replaceAfter, in: HostRegistry.Settings.replaceAfterRange, "seconds")
        }
    }

    func run() async throws {
        if groups != nil { try await setGroups() }
        let change = HostChange.configure(replicas: replicas, replaceAfterSeconds: replaceAfter, mayLower: force)
        // Balancing may wait for disk space although every group has its replicas.
        try await cluster.submit(change, waits: wait) { listing in
            let (overview, joined) = (listing.overview, listing.registry.groups.filter(\.isJoined))
            return overview.ready && overview.activities.allSatisfy(\.waiting)
                && joined.allSatisfy { $0.addresses.count == listing.registry.settings.replicas }
                && joined.flatMap(\.replicas).allSatisfy { $0.state != .leaving }
                && joined.count { $0.gid != .controller } >= groupMinimum ?? 0
        }
    }

    private func setGroups() async throws {
        let client = cluster.makeController()
        let registry: HostRegistry
        do { registry = try await client.change(.setGroups(minimum: groupMinimum)) } catch {
            // An older controller cannot decode the request.
            guard error.message.contains("\(HostChange.self)") else { throw error }
            throw ClientError(.failedPrecondition, "--groups needs release 0.5.0; upgrade the hosts, and finalize")
        }
        guard let map = try? await client.query().map else { return }
        if case let fixed = map.pinned.union(map.movedByOperator), !fixed.isEmpty {
            note(
                "an operator has placed \(shardsText(fixed)); `flotilla controller unpin \(rangesText(fixed))` releases them"
            )
        }
        let kept = map.groups.filter { $0.value.weight != .one || map.pinned.map(map.destination).contains($0.key) }
        let wanted = max(groupMinimum ?? 1, registry.settings.automaticGroups(forHosts: registry.activeHostCount))
        for gid in kept.keys.sorted() where map.groups.count > wanted {
            note("group \(gid) is not dissolved while it has a pinned shard, or a weight other than 1")
        }
        if groupMinimum ?? 1 > 1 { await warnIfGroupsCannotHelp(registry, map) }
    }

    private func warnIfGroupsCannotHelp(_ registry: HostRegistry, _ map: ShardMap) async {
        let addresses = map.groups.values.flatMap(\.addresses)
        let sizes = ShardSizes.bytes(in: map, await cluster.makeStatusClient().promptStatuses(addresses))
        let total = sizes.values.reduce(0, +)
        if total >= 1 << 20, let (shard, size) = sizes.max(by: { $0.value < $1.value }), size > total / 2 {
            note(
                "shard \(shard) has \(size * 100 / total)% of the data, and a shard is never split, so more groups "
                    + "cannot spread it. A hash tag, or a standalone Redis database, is in one shard.")
        } else if total < 1 << 20, registry.settings.redisMode == .standalone {
            note("a standalone Redis database is in one shard, so more groups do not make it faster")
        }
    }
}
