internal import FlotillaSharding
internal import Keyspace

/// Finds the problems of one group and its replicas.
struct GroupDiagnosis {
    private static let clockJumpMin: UInt64 = 1_000
    private static let freePercentMin: UInt64 = 10

    let group: GroupHealth
    let observation: HealthObservation
    let judgesLag: Bool

    var problems: [HealthProblem] {
        let counted = members.map(\.address)
        return groupProblems
            + group.members.flatMap { member in
                problems(of: member).filter { counted.contains(member.address) || $0.kind == .replicasDisagree }
            }
    }

    private var managed: ManagedGroup? { observation.hosts?.registry[group: group.gid] }
    private var isManaged: Bool { observation.hosts == nil ? observation.isManaged : managed != nil }

    /// Placement reports on the replicas that it adds and removes, so only the voters of a managed group count.
    private var members: [GroupHealth.Member] {
        guard managed != nil, let voters = group.leader?.status?.members.filter(\.isVoter) else { return group.members }
        return group.members.filter { member in
            voters.contains { $0.address == member.address || $0.id == member.status?.id }
        }
    }

    private var groupProblems: [HealthProblem] {
        var problems: [HealthProblem] = []
        func add(_ kind: HealthProblem.Kind, _ text: String, _ remedy: String) {
            problems.append(HealthProblem(kind, group.name, text, remedy: remedy, group: group.gid))
        }
        if let shard = observation.differingShards[group.gid] {
            add(
                .replicasDisagree, "the replicas of shard \(shard) differed in its last content check",
                "run `flotilla group check --gid \(group.gid)`, then check the shard again")
        }
        guard let leader = group.leader?.status else {
            add(.noLeader, "no leader", quorumRemedy)
            return problems
        }
        // A group without shards gets no writes.
        let ownsShards = group.gid == .controller || observation.map?.shards.contains { $0.gid == group.gid } != false
        if leader.refusesWrites, ownsShards {
            add(
                .writesRefused, "writes are refused for lack of disk space",
                "delete keys, or free disk space" + fullestDisk)
        }
        if let (text, remedy) = oversizedShard { add(.shardTooLarge, text, remedy) }
        // The observer may not know a new voter yet.
        let voters = leader.members.filter { voter in
            voter.isVoter && (!voter.isInactive || group.members.contains { $0.address == voter.address })
        }
        // Two voters on one host fail together.
        let copies = Set(voters.map { host(of: $0.address)?.address ?? $0.address }).count
        if managed != nil, let overview = observation.hosts?.overview, copies < overview.settings.replicas {
            add(
                .underReplicated, "it has \(copies) of \(counted(overview.settings.replicas, "replica"))",
                Self.replicationRemedy(overview))
        } else if leader.members.count(where: \.isVoter) == 1 {
            add(
                .singleVoter, "it has only one voter, and tolerates no failure",
                isManaged
                    ? threeReplicasRemedy
                    : "add two nodes with `flotilla group member add ID HOST:PORT --gid \(group.gid)`")
        } else if leader.members.count(where: \.isVoter) == 2 {
            add(
                .twoVoters, "it has only two voters, and stops if either fails",
                isManaged
                    ? threeReplicasRemedy
                    : "add a node with `flotilla group member add ID HOST:PORT --gid \(group.gid)`")
        }
        return problems
    }

    private var threeReplicasRemedy: String {
        let command = "run `flotilla host set --replicas 3`"
        let running = observation.hosts?.overview.hosts.count { $0.status == .up } ?? 0
        return running >= 3
            ? command : "for production, start more hosts with --join until three are up, and \(command)"
    }

    private var quorumRemedy: String {
        guard isManaged else {
            return "start a majority of its nodes; if their disks are lost, see `flotilla group recover --help`"
        }
        guard let mapped = observation.map?.groups[group.gid], group.members.allSatisfy({ $0.status == nil }) else {
            return "start a majority of its hosts; if their disks are lost or outdated, stop the other hosts, and on "
                + "each run `flotilla host recover --data-dir DIR --lost HOSTS`"
        }
        return mapped.hasReported
            ? "start its hosts; if all their disks are lost, run `flotilla controller give-up \(group.gid) --lose-data`"
                + ", and restore its keys as in docs/operations/backup.md"
            : "it holds no data, and placement reassigns its shards after a minute; see `flotilla host list`"
    }

    /// A shard that takes most of the used space on a filling disk. Placement cannot divide it.
    private var oversizedShard: (text: String, remedy: String)? {
        for status in members.compactMap(\.status)
        where status.isShortOfSpace || status.storageFree < status.storageCapacity / 4 {
            guard let largest = status.shards.max(by: { $0.bytes < $1.bytes }), largest.bytes > 0 else { continue }
            let fraction = Double(largest.bytes) / status.shards.reduce(0) { $0 + Double($1.bytes) }
            let bytes = fraction * (Double(status.storageBytes) - Double(status.reusableBytes))
            guard 2 * bytes > Double(status.storageCapacity) - Double(status.storageFree) else { continue }
            let databases = (0..<16).filter { number in
                observation.hosts?.overview.settings.redisMode == .standalone
                    && observation.map.map { Slot.shard(of: Array("{db\(number)}".utf8), shardCount: $0.shardCount) }
                        == largest.shard
            }
            let content =
                databases.isEmpty ? "" : " (Redis database \(databases.map { "\($0)" }.joined(separator: " or ")))"
            return (
                "shard \(largest.shard)\(content) fills the disk of \(host(of: status.address)?.address ?? status.address); "
                    + "a shard is never split, so more hosts of this size will not help",
                "use larger disks, or "
                    + (databases.isEmpty
                        ? "spread its keys over more hash tags"
                        : "load a dump of the database into a cluster in proxy mode; see docs/operations/scaling.md")
            )
        }
        return nil
    }

    private var fullestDisk: String {
        members.compactMap(\.status).min { $0.storageFree < $1.storageFree }.map {
            "; \(host(of: $0.address)?.address ?? $0.address) has the least, \($0.storageFree >> 20) MiB"
        } ?? ""
    }

    private static func replicationRemedy(_ overview: HostOverview) -> String {
        let running = overview.hosts.filter { $0.status == .up }
        guard running.count < overview.settings.replicas else { return "run `flotilla host resume --wait`" }
        let restart = overview.hosts.contains { $0.status == .down } ? "start the hosts that are down, or " : ""
        return "\(restart)add hosts until \(overview.settings.replicas) are up, each with "
            + "`flotilla start --data-dir DIR --listen HOST:PORT --join \(running.first?.address ?? "HOST:PORT")`"
    }

    // MARK: - Replicas

    private func host(of address: String) -> HostOverview.Host? {
        observation.hosts?.overview.hosts.first { $0.replicas.contains { $0.address == address } }
    }

    private func problems(of member: GroupHealth.Member) -> [HealthProblem] {
        var problems: [HealthProblem] = []
        func add(_ kind: HealthProblem.Kind, _ text: String, _ remedy: String) {
            problems.append(
                HealthProblem(kind, "\(member.address) (\(group.name))", text, remedy: remedy, group: group.gid))
        }
        if let (text, remedy) = unreadiness(of: member) { add(.replicaUnready, text, remedy) }
        guard let status = member.status else { return problems }
        for alarm in status.alarms {
            let isDispute = [.damagedShard, .shardMismatch, .controllerMismatch].contains(alarm.kind)
            add(isDispute ? .replicasDisagree : .alarm, "alarm \(alarm.kind.rawValue)", alarm.message)
        }
        if status.isShortOfSpace {
            add(.diskFull, "the disk is nearly full", "free disk space")
        } else if status.storageFree < status.storageCapacity / 100 * Self.freePercentMin {
            add(
                .diskFilling, "less than \(Self.freePercentMin)% of the disk is free",
                "free disk space, or grow the disk")
        }
        if status.isControllerUnreachable {
            add(
                .controllerUnreachable, "it cannot reach the controller",
                "check the network" + (isManaged ? " between the hosts" : " and its --controllers"))
        }
        if status.clockAhead.magnitude >= Self.clockJumpMin {
            add(.clockJump, "its clock has jumped by \(status.clockAhead / 1_000) s", "correct the system time")
        }
        if let warning = status.certificateWarning {
            add(.certificate, warning, "replace the file; it is reloaded within 1 s")
        }
        return problems
    }

    private func unreadiness(of member: GroupHealth.Member) -> (text: String, remedy: String)? {
        switch group.unreadiness(of: member) {
        case nil, .noLeader: return nil
        case .refusesConnection(let reason): return ("no secure connection", reason)
        case .unreachable: return outage(at: member.address)
        case .notParticipating(let reason): return (reason, "if this persists, read its log")
        case .cutOffFromLeader: return ("the leader cannot reach it", "check the network and the firewall between them")
        case .behind(let entries):
            guard judgesLag else { return nil }
            let outlook = host(of: member.address).flatMap { _ in observation.hosts?.overview.settings }.map {
                "; after \($0.replaceAfterSeconds) s without progress, it moves to a spare host"
            }
            return (
                "\(counted(entries, "entry")) behind the leader",
                "if it does not catch up, check its disk" + (outlook ?? "")
            )
        }
    }

    private func outage(at address: String) -> (text: String, remedy: String) {
        if let host = host(of: address) {
            let rebuild =
                group.leader == nil
                ? "it can be rebuilt only when its group has a leader"
                : "`flotilla host resume --wait` waits until it is rebuilt"
            if observation.hosts?.host(at: host.address)?.id != host.id {
                return ("it was lost with the directory of host \(host.address)", rebuild)
            }
            if host.status == .up, managed?[replica: managed?.restarting]?.address == address {
                return ("it is restarting with a new engine or memory share", ClusterHealth.placementRemedy)
            }
            guard host.status == .up, let failure = host.replicas.first(where: { $0.address == address })?.problem
            else {
                return ("unreachable", "check host \(host.address) and its log")
            }
            return ("unreachable: \(failure)", "check the disk of host \(host.address); \(rebuild)")
        }
        if observation.hosts == nil, isManaged { return ("unreachable", "start its host") }
        let id = group.leader?.status?.members.first { $0.address == address }.map { "\($0.id)" } ?? "ID"
        return (
            "unreachable",
            "start the node; if its disk is lost, start it empty and run "
                + "`flotilla group member replace \(id) --gid \(group.gid)`"
        )
    }
}
