package import Keyspace

/// The value of `flotilla start --moved`: the new addresses of hosts that have kept their directories.
///
/// A host applies it to its copy of the registry, but stores only the controller's copy. A wrong value thus changes nothing.
package struct AddressChanges: Sendable, Equatable {
    private var newByOld: [String: String] = [:]

    /// - Parameter pairs: each is `OLD=NEW`.
    package init(_ pairs: [String]) throws(KvError) {
        for pair in pairs {
            let parts = pair.split(separator: "=", omittingEmptySubsequences: false).map { Address(toCall: String($0)) }
            guard parts.count == 2, let old = parts[0], let new = parts[1],
                ManagedHost.problem(address: "\(new)", zone: "") == nil
            else {
                let shown = String(pair.prefix(2 * Limits.addressBytesMax)).debugDescription
                throw KvError(.invalidArgument, "--moved takes OLD_HOST:PORT=NEW_HOST:PORT,…, not \(shown)")
            }
            if old == new { continue }
            guard newByOld["\(old)"] == nil, !newByOld.values.contains("\(new)") else {
                throw KvError(.invalidArgument, "--moved names \(old) or \(new) twice")
            }
            newByOld["\(old)"] = "\(new)"
        }
        // A group changes one address at a time, and no two members may share one in between.
        for new in newByOld.values.sorted() {
            guard let old = newByOld.keys.sorted().first(where: { ManagedHost.portsOverlap($0, new) }) else { continue }
            throw KvError(
                .invalidArgument,
                "--moved: the ports of \(new) overlap those of the old address \(old); choose a new port at least "
                    + "\(ManagedHost.portSpan) away")
        }
    }

    package init() {}

    package func oldAddress(of address: String) -> String? { newByOld.first { $0.value == address }?.key }

    /// Skips a pair whose new address is in use, because the controller has already stored it.
    package func applied(to stored: HostRegistry) -> HostRegistry {
        var registry = stored
        for host in stored.hosts where !newByOld.isEmpty {
            guard let new = newByOld[host.address],
                !stored.hosts.contains(where: { $0.address == new && $0.state != .removed })
            else { continue }
            registry.move(host.id, to: new)
        }
        return registry
    }

    /// Describes a pair of which neither address belongs to a host. A wrong new address appears once that host has moved.
    package func unknownPair(in stored: HostRegistry) -> String? {
        let known = stored.hosts.map(\.address)
        return newByOld.sorted(by: <).first { !known.contains($0.key) && !known.contains($0.value) }.map {
            "--moved has \($0)=\($1), but the hosts are \(known.joined(separator: ", ")); start this host with a corrected list"
        }
    }

    /// Why the host cannot take its new address.
    package func problem(of id: HostID, at address: String, in stored: HostRegistry) -> String? {
        if let problem = unknownPair(in: stored) { return problem }
        var others = applied(to: stored)
        others[host: id] = nil
        return stored.conflict(moving: id, to: address) ?? others.conflict(withNewHost: address)
    }
}

extension HostRegistry {
    func conflict(moving id: HostID, to address: String) -> String? {
        let present = hosts.filter { $0.id != id && ($0.state != .removed || !replicas(on: $0.id).isEmpty) }
        return present.first { ManagedHost.portsOverlap($0.address, address) }.map {
            "the ports of \(address) overlap those of the host \($0.address); choose another port"
        }
    }

    /// The replicas keep their offsets from the host's port.
    mutating func move(_ id: HostID, to address: String) {
        guard let old = self[host: id].flatMap({ Address($0.address) }), let new = Address(address) else { return }
        self[host: id]?.address = address
        for replica in replicas(on: id) {
            guard let port = Address(replica.address)?.port else { continue }
            self[group: replica.gid]?[replica: replica.id]?.address =
                Address(host: new.host, port: port - old.port + new.port).description
        }
    }
}
