extension HostListing {
    /// The problems of hosts, placement and backups.
    func problems(now: UInt64) -> [HealthProblem] {
        let remedy = overview.paused ? "run `flotilla host resume`" : ClusterHealth.placementRemedy
        let waits = overview.activities.filter(\.waiting).map {
            HealthProblem(.placementWaiting, $0.subject, $0.text, remedy: remedy)
        }
        return overview.hosts.flatMap { directoryProblems(of: $0) + outageProblems(of: $0) } + waits
            + scheduleProblems(now: now)
    }

    /// A host that is down makes each of its replicas unready, and each of their groups wait.
    func markEffectsOfOutages(in problems: inout [HealthProblem]) {
        for host in overview.hosts {
            guard let cause = outageProblems(of: host).first, cause.kind == .hostDown else { continue }
            for (index, problem) in problems.enumerated() {
                let isEffect =
                    switch problem.kind {
                    case .replicaUnready: host.replicas.contains { problem.subject.hasPrefix($0.address + " ") }
                    case .placementWaiting: problem.problem.contains(" on \(host.address) ")
                    default: false
                    }
                if isEffect { problems[index].causedBy = cause.subject }
            }
        }
    }

    private func directoryProblems(of host: HostOverview.Host) -> [HealthProblem] {
        (host.setAside ?? []).map { Self.setAside($0, on: "host \(host.address)") }
    }

    private func outageProblems(of host: HostOverview.Host) -> [HealthProblem] {
        guard host.status == .down || host.status == .dead else { return [] }
        let subject = "host \(host.address)"
        // It has restarted on an empty directory, so only its replicas are missing.
        guard self.host(at: host.address)?.id == host.id else { return [] }
        let (text, removal) = ("it is \(host.status.rawValue)", "run `flotilla host remove \(host.id)`")
        return [
            host.replicas.isEmpty
                ? HealthProblem(
                    .emptyHostDown, subject, text + ", and has no replicas", remedy: "start it, or \(removal)")
                : HealthProblem(
                    .hostDown, subject, text, remedy: "start it; if it is lost, start another host and \(removal)")
        ]
    }

    private static func setAside(_ path: String, on subject: String) -> HealthProblem {
        let hasKeys = path.split(separator: "/").last?.hasPrefix("group") == true
        let word = path.shellWord
        let reading =
            hasKeys
            ? "on that host, `flotilla group recover --db \(word) --force-new-membership` applies its log, and "
                + "`flotilla snapshot dump \(word)` prints its keys; " : ""
        let remedy = reading + "delete the directory when you no longer need it"
        guard path.hasSuffix(ManagedReplica.divergedSuffix) else {
            let text = "\(path) is set aside, and may have writes that the cluster lacks"
            return HealthProblem(.directorySetAside, subject, text, remedy: remedy)
        }
        let text =
            "acknowledged writes may be lost: \(path) has committed entries that its group lacks, probably because "
            + "another host started from an older copy of its disk"
        return HealthProblem(.writesMayBeLost, subject, text, remedy: remedy)
    }

    private func scheduleProblems(now: UInt64) -> [HealthProblem] {
        let paused = HealthProblem(
            .backupPaused, "backup", "the schedule is paused", remedy: "run `flotilla backup schedule resume`")
        return (registry.backup?.isPaused == true ? [paused] : [])
            + backupProblems(now: now).map { problem in
                let kind: HealthProblem.Kind =
                    switch problem.kind {
                    case .failing: .backupFailing
                    case .target: .backupTarget
                    case .lost: .backupLost
                    case .inconsistent: .backupInconsistent
                    case .logLag: .backupLogLag
                    case .logGap: .backupLogGap
                    }
                return HealthProblem(kind, "backup", problem.text, remedy: problem.remedy)
            }
    }
}

extension String {
    /// Quoted if necessary, for a command in a remedy.
    package var shellWord: String {
        if allSatisfy({ $0.isLetter || $0.isNumber || "/._-".contains($0) }) { return self }
        return "'" + map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
    }
}
