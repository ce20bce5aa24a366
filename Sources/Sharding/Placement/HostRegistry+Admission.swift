package import Keyspace

extension HostRegistry {
    package static let hostsMax: Int = 1_024

    package static let outdatedCopyRejection: String =
        "its directory is an outdated copy, which may lack acknowledged writes; use the original, or \(rejoinRemedy)"
    private static let rejoinRemedy: String = "start the host on an empty --data-dir to add it again"

    /// Registers a host or updates its entry. Returns why the host must stop instead.
    package mutating func admit(_ report: HostReport) -> String? {
        if let problem = ManagedHost.problem(address: report.address, zone: report.zone) { return problem }
        guard var host = self[host: report.id] else {
            if let problem = conflict(withNewHost: report.address) { return problem }
            hosts.append(ManagedHost(id: report.id, address: report.address, zone: report.zone))
            return admit(report)
        }
        let remedy = Self.rejoinRemedy
        guard host.address == report.address || host.address == report.movedFrom else {
            return "its directory belongs to \(host.address); \(remedy)"
        }
        if report.isStarting, report.starts < host.starts { return Self.outdatedCopyRejection }
        if host.state == .removed, replicas(on: host.id).isEmpty { return "it was removed from the cluster; \(remedy)" }
        (host.zone, host.starts) = (report.zone, max(host.starts, report.starts))
        let hasMoved = host.address != report.address
        if hasMoved, let problem = conflict(moving: host.id, to: report.address) { return problem }
        self[host: host.id] = host
        if hasMoved, !report.isStarting { move(host.id, to: report.address) }
        return nil
    }

    func conflict(withNewHost text: String) -> String? {
        let others = hosts.filter { $0.state != .removed }.compactMap { Address($0.address) }
        guard others.count < Self.hostsMax else { return "a cluster has at most \(Self.hostsMax) hosts; remove one" }
        guard let new = Address(text) else { return nil }
        for other in others where other != new {
            if other.isLoopback != new.isLoopback {
                return
                    "\(new) and \(other) cannot reach each other; give every host a non-loopback --listen address, with --moved if it has data"
            }
            if ManagedHost.portsOverlap("\(other)", text) {
                return "the ports of \(new) and \(other) overlap; choose ports at least \(ManagedHost.portSpan) apart"
            }
        }
        return nil
    }

    /// Completes the registry that `init` made. If it adopts a controller, it also adopts the groups in the map.
    package mutating func bind(to map: ShardMap) {
        (clusterID, settings.shards) = (map.clusterID, map.shardCount)
        guard adoptsNodes else { return }
        for (gid, mapped) in map.groups.sorted(by: { $0.key < $1.key }) {
            var group = ManagedGroup(gid: gid, isJoined: true)
            group.adoptedAddresses = mapped.addresses
            self[group: gid] = group
        }
    }

    package var adoptsNodes: Bool { self[group: .controller]?.adoptedAddresses.isEmpty == false }
}

extension ManagedHost {
    private static let zoneBytesMax: Int = 63

    package static func problem(address: String, zone: String) -> String? {
        guard let parsed = Address(toCall: address), parsed.port + portSpan <= 65_536 else {
            return "a host needs an address HOST:PORT that others can reach, with a port up to \(65_536 - portSpan)"
        }
        guard zone.utf8.count <= zoneBytesMax,
            zone.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) })
        else { return "--zone takes up to \(zoneBytesMax) letters, digits, dots, hyphens and underscores" }
        return nil
    }
}

extension HostRegistry.Settings {
    package var problem: String? {
        let limits = [
            ("--replicas", replicas, Self.replicasRange), ("--shards", shards, 1...Limits.shardCountMax),
            ("--replace-after", replaceAfterSeconds, Self.replaceAfterRange),
        ]
        return limits.first { !$2.contains($1) }.map { "\($0) takes \($2.lowerBound) to \($2.upperBound), not \($1)" }
    }
}
