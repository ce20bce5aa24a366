internal import Engines
internal import FlotillaClientCore
internal import FlotillaPlacement
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// How the cluster begins.
extension World {
    /// When a run begins, in Unix milliseconds.
    static let epoch: Int64 = 1_700_000_000_000

    /// The nodes have empty directories, and are started one after another; spare ones later. No group is known to the
    /// controller yet.
    mutating func found() throws {
        if isManaged { try startHosts() }
        for number in 0...knobs.groups where !isManaged {
            let gid = GroupID(UInt64(number))
            let founders = number == 0 ? knobs.controllers : Knobs.replicas(&random)
            try found(gid, founders: founders, spares: knobs.changesMembers ? 1 : 0)
        }
        // The others join in the middle of the run.
        let late = options.scenario == nil && groups.count > 2 && chance(50) ? 1 : 0
        administrator.founders = groups.filter { !$0.isController }.dropLast(late).map(\.gid)
        administrator.controllers = ControllerState(seed: random.next())
        for number in 0..<knobs.clients { clients.append(newClient(number, life: 1)) }
        report.nodes = nodes.count
        note(
            nil,
            "start \(nodes.count) nodes, \(knobs.controllers) controllers, \(knobs.groups) groups, \(knobs.shardCount) "
                + "shards, \(knobs.clients) clients, \(knobs.keys) keys, seed \(options.seed)")
    }

    private mutating func found(_ gid: GroupID, founders: Int, spares: Int) throws {
        var group = WorldGroup(gid: gid, founders: founders)
        for replica in 0..<founders + spares { group.nodes.append(try addNode(replica, of: gid)) }
        groups.append(group)
        foundAnew(gid)
    }

    mutating func addNode(_ replica: Int, of gid: GroupID, at address: String? = nil) throws -> Int {
        let name = gid == .controller ? "c\(replica)" : "g\(gid)n\(replica)"
        let address = address ?? "\(name):1"
        nodesByAddress[address] = nodes.count
        let disk =
            try options.disks.map { try SimulatedDisk($0.engine, at: "\($0.path)/\(options.seed)-\(nodes.count)") }
            ?? SimulatedDisk()
        nodes.append(
            WorldNode(
                group: gid, id: ReplicaID(UInt64(replica)), address: address,
                incarnation: Incarnation(high: random.next(), low: random.next()), name: name, disk: disk))
        return nodes.count - 1
    }

    /// Its founders have empty directories, and are started.
    mutating func foundAnew(_ gid: GroupID) {
        let founders = groups[gid].nodes.prefix(groups[gid].founders)
        let members = founders.map { node in
            Member(
                id: nodes[node].id, address: nodes[node].address, incarnation: nodes[node].incarnation, standing: .voter
            )
        }
        let clusterID = gid == .controller ? [] : groups[.controller].identity
        let record = BootstrapRecord(clusterID: clusterID, gid: gid, membership: Membership(members: members))
        (groups[gid].identity, groups[gid].record) = (record.hash, record)
        for node in founders { queue.schedule(.restart(node: node), at: now + delay(200)) }
    }

    /// What a node's clock shows.
    func wall(_ node: Int) -> UInt64 { UInt64(Self.epoch + Int64(now) + nodes[node].clockOffset) }

    var controllerAddresses: [String] {
        isManaged
            ? managed.moved.applied(to: managed.registry).controllers
            : groups[.controller].nodes.map { nodes[$0].address }
    }

    /// A node's state, for the end of a trace.
    func summary(_ node: Int) -> String {
        guard let shell = nodes[node].shell else { return "down" }
        let core = shell.driver.core
        let members = core.membership.members.map { "\($0.id) \($0.standing)" }.joined(separator: ", ")
        return "\(core.role) in t\(core.term), log to \(core.lastPosition), commit \(core.commit), applied "
            + "\(shell.applied.position.index); members as of \(core.membership.index): \(members)"
            + (nodes[node].pausedUntil > now ? "; paused" : "") + (shell.isWriting ? "; writing" : "")
    }
}
