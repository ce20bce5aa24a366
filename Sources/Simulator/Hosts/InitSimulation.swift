internal import Engines
internal import FlotillaPlacement
internal import Keyspace
internal import RaftLog

/// Repeated and concurrent `init` commands on hosts that crash, lose messages and are wiped. Exactly one cluster must
/// result.
package struct InitSimulation {
    private final class Host {
        var identity: HostIdentity
        /// It is down before this time.
        var startsAt: UInt64 = 0
        var command: Command?

        init(_ identity: HostIdentity) { self.identity = identity }
    }

    private struct Command {
        var survey: InitSurvey
        var resumesAt: UInt64 = 0
    }

    private static let seedAddresses: [String] = ["h0:1000", "h1:1000", "h2:1000"]
    private static let tick: UInt64 = 250
    private static let reportInterval: UInt64 = 2_000
    private static let phaseTime: UInt64 = 40_000

    private var random: SplitMix64
    private var now: UInt64 = 0
    private var hosts: [Host] = []
    /// The ID of every registry that a host has stored.
    private var clusters: Set<String> = []
    private var hasFaults: Bool = true

    /// Returns the violation, if there is one.
    package static func run(seed: UInt64) -> String? {
        var simulation = InitSimulation(random: SplitMix64(seed: seed))
        return simulation.run()
    }

    private mutating func run() -> String? {
        for number in 0..<Int.random(in: 4...5, using: &random) { hosts.append(emptyHost(number)) }
        runPhase()
        hasFaults = false
        runPhase()
        // Only the calls of the remaining hosts can tell these of their cluster.
        for number in Self.seedAddresses.indices { hosts[number] = emptyHost(number) }
        runPhase()
        if clusters.count != 1 { return "init has created \(clusters.count) clusters" }
        return hosts.first { $0.identity.registry == nil }.map { "\($0.identity.address) never joins its cluster" }
    }

    private mutating func emptyHost(_ number: Int) -> Host {
        let (id, address) = ("\(random.next())", "h\(number):1000")
        let join = Self.seedAddresses + (happens(oneIn: 2) ? [address] : [])
        let host = Host(HostIdentity(id: id, address: address, zone: "", processID: id, join: join))
        host.startsAt = now
        return host
    }

    private mutating func happens(oneIn count: UInt64) -> Bool { random.next() % count == 0 }

    private mutating func runPhase() {
        for _ in 0..<Self.phaseTime / Self.tick {
            now += Self.tick
            for host in hosts where host.startsAt <= now { step(host) }
        }
    }

    private mutating func step(_ host: Host) {
        if hasFaults, happens(oneIn: 300) {
            (host.startsAt, host.command, host.identity.callers) = (now + random.next() % 8_000, nil, [])
            return
        }
        if now % Self.reportInterval == 0 { callPeers(of: host) }
        if host.command == nil, happens(oneIn: 4) {
            let empty = HostRegistry(id: "\(random.next())", settings: HostRegistry.Settings())
            host.command = Command(survey: InitSurvey(on: identify(host), creating: empty, hostsMin: 3))
        }
        for _ in 0...random.next() % 4 { advanceCommand(on: host) }
    }

    private func identify(_ host: Host) -> HostIdentity {
        host.identity.uptimeMilliseconds = now - host.startsAt
        return host.identity
    }

    private mutating func reach(_ address: String) -> Host? {
        if hasFaults, happens(oneIn: 8) { return nil }
        return hosts.first { $0.identity.address == address && $0.startsAt <= now }
    }

    /// As `HostAgent.fetchRegistry` and `announce` do.
    private mutating func callPeers(of host: Host) {
        for address in host.identity.join + host.identity.callers {
            guard let peer = reach(address) else { continue }
            if let registry = peer.identity.registry {
                join(host, registry)
            } else if !peer.identity.callers.contains(host.identity.address) {
                peer.identity.callers.append(host.identity.address)
            }
        }
    }

    private mutating func join(_ host: Host, _ registry: HostRegistry) {
        guard host.identity.registry == nil else { return }
        host.identity.registry = registry
        clusters.insert(registry.id)
    }

    /// As `ClusterInitializer` does.
    private mutating func advanceCommand(on host: Host) {
        guard var command = host.command, command.resumesAt <= now else { return }
        host.command = nil
        switch try? command.survey.next() {
        case .identify(let address):
            if let peer = reach(address) {
                command.survey.record(identify(peer), at: address)
            } else {
                command.survey.record(failure: "no response", at: address)
            }
            host.command = command
        case .wait(let milliseconds): host.command = Command(survey: command.survey, resumesAt: now + milliseconds)
        case .join(let registry): join(host, registry)
        case .create(let registry, let address):
            guard let arbiter = reach(address) else { return }
            join(arbiter, registry)
            // The response may be lost too.
            if reach(address)?.identity.registry?.id == registry.id { join(host, registry) }
        case nil: break
        }
    }
}
