package import Keyspace

/// A requested change of the registry. Repeating one has no further effect.
package enum HostChange: Sendable, Equatable, Codable {
    case drain(host: String)
    case undrain(host: String)
    case remove(host: String)
    case pause
    case resume
    case backup(BackupChange)
    /// `nil` keeps a setting. Since cluster version 5; `ReplicaPlanner.check` must accept it too.
    case configure(replicas: Int?, replaceAfterSeconds: Int?, mayLower: Bool)
    /// Since cluster version 6; `ReplicaPlanner.check` must accept it too.
    case setGroups(minimum: Int?)
}

extension HostRegistry {
    package mutating func apply(_ change: HostChange) throws(KvError) {
        switch change {
        case .drain(let name): try set(name, to: .draining)
        case .undrain(let name): try set(name, to: .active)
        case .remove(let name): try set(name, to: .removed)
        case .pause: isPaused = true
        case .resume: isPaused = false
        case .backup(let change): try changeBackups(change)
        case .configure(let replicas, let seconds, let mayLower):
            var new = settings
            (new.replicas, new.replaceAfterSeconds) = (replicas ?? new.replicas, seconds ?? new.replaceAfterSeconds)
            if let problem = new.problem { throw KvError(.invalidArgument, problem) }
            guard mayLower || new.replicas >= settings.replicas else {
                throw KvError(
                    .failedPrecondition,
                    "going from \(settings.replicas) replicas to \(new.replicas) deletes copies of every key; add --force to confirm"
                )
            }
            settings = new
        case .setGroups(let minimum):
            if let minimum, !(1...settings.shards).contains(minimum) {
                throw KvError(
                    .invalidArgument, "--groups takes auto, or 1 to the number of shards, \(settings.shards)")
            }
            settings.groups = minimum
        }
    }

    /// Finds a host by its ID, its address, or its address without the port.
    package func host(named name: String) throws(KvError) -> ManagedHost {
        let all = hosts.filter { $0.id == name || $0.address == name || Address($0.address)?.host == name }
        let present = all.filter { $0.state != .removed }
        guard present.count <= 1 else {
            let ids = present.map(\.id).joined(separator: ", ")
            throw KvError(.invalidArgument, "\(name) names several hosts; give one of the IDs \(ids)")
        }
        guard let host = present.first ?? all.last else {
            let shown = String(name.prefix(Limits.addressBytesMax)).debugDescription
            throw KvError(.notFound, "there is no host \(shown); `flotilla host list` shows the hosts")
        }
        return host
    }

    private mutating func set(_ name: String, to state: ManagedHost.State) throws(KvError) {
        let host = try host(named: name)
        guard host.state != .removed || state == .removed || replicas(on: host.id).contains(where: \.state.runs) else {
            throw KvError(.failedPrecondition, "\(host.address) was removed; start it on an empty directory to add it")
        }
        self[host: host.id]?.state = state
    }
}
