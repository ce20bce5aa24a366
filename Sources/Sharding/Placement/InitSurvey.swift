package import Keyspace

/// A host's response to Hosts/Identify.
package struct HostIdentity: Codable, Sendable {
    package let id: HostID
    package let address: String
    package let zone: String
    /// Differs between two processes on copies of one directory.
    package let processID: String
    package var uptimeMilliseconds: UInt64 = 0
    package let join: [String]
    /// Hosts that have called it before `init`.
    package var callers: [String] = []
    package var registry: HostRegistry?
    /// The shard groups whose leaders it reaches. `nil` before release 0.4.0.
    package var reachedGroups: Set<GroupID>?

    package init(id: HostID, address: String, zone: String, processID: String, join: [String]) {
        (self.id, self.address, self.zone, self.processID, self.join) = (id, address, zone, processID, join)
    }
}

/// Decides whether `flotilla init` may create a cluster.
///
///     identify every host ─┬─> create
///             ^            ├─> join
///             └── wait <───┘
///
/// Every host in a `--join` list must respond and belong to no cluster.
package struct InitSurvey: Sendable {
    package enum Step: Sendable, Equatable {
        /// Pass the result to `record`.
        case identify(address: String)
        case wait(milliseconds: UInt64)
        /// An earlier attempt of the same command has created this cluster.
        case join(HostRegistry)
        /// The arbiter stores only one first registry, which decides between concurrent commands.
        case create(HostRegistry, arbiter: String)
    }

    /// Milliseconds within which a running cluster calls a wiped host.
    package static let rejoinTime: UInt64 = 7_000
    private static let waitsMax: Int = 3

    private let own: HostIdentity
    private let empty: HostRegistry
    private let hostsMin: Int
    private let uptimeMin: UInt64
    /// By the called address. A host may have several.
    private var responses: [String: HostIdentity] = [:]
    private var failures: [String: String] = [:]
    private var waits: Int = 0

    /// - Parameter empty: has the new cluster's ID and settings.
    package init(on own: HostIdentity, creating empty: HostRegistry, hostsMin: Int, uptimeMin: UInt64 = rejoinTime) {
        (self.own, self.empty, self.hostsMin, self.uptimeMin) = (own, empty, hostsMin, uptimeMin)
    }

    /// Part of the protocol, because `init --if-needed` identifies the refusal by it.
    private static let initializedSuffix: String = " is already initialized; see `flotilla host list`"

    package static func alreadyInitialized(_ address: String) -> KvError {
        KvError(.failedPrecondition, "the cluster of \(address)\(initializedSuffix)")
    }

    package static func isAlreadyInitialized(_ message: String) -> Bool { message.hasSuffix(initializedSuffix) }

    package mutating func record(_ host: HostIdentity, at address: String) { responses[address] = host }
    package mutating func record(failure: String, at address: String) { failures[address] = failure }

    package mutating func next() throws(KvError) -> Step {
        let identities = [own] + responses.sorted { $0.key < $1.key }.map(\.value)
        for host in identities {
            guard let existing = host.registry else { continue }
            guard existing.id == empty.id else { throw Self.alreadyInitialized(host.address) }
            return .join(existing)
        }
        let hosts = Dictionary(identities.map { ($0.processID, $0) }) { $1 }.values.sorted {
            ($0.id, $0.processID) < ($1.id, $1.processID)
        }
        let required = Set(hosts.flatMap { $0.join + [$0.address] })
        let unasked = required.union(hosts.flatMap(\.callers)).filter { responses[$0] == nil && failures[$0] == nil }
        if hosts.count <= HostRegistry.hostsMax, let address = unasked.min() { return .identify(address: address) }
        if let (address, reason) = failures.filter({ required.contains($0.key) }).min(by: <) {
            throw KvError(.unavailable, "init needs the host \(address): \(reason); start it, or correct --join")
        }
        let youngest = hosts.min { $0.uptimeMilliseconds < $1.uptimeMilliseconds } ?? own
        guard youngest.uptimeMilliseconds < uptimeMin else {
            return .create(try admit(hosts), arbiter: arbiter(among: hosts))
        }
        guard waits < Self.waitsMax else {
            throw KvError(.unavailable, "the host \(youngest.address) has only just started; repeat the command")
        }
        (responses, failures, waits) = ([:], [:], waits + 1)
        return .wait(milliseconds: uptimeMin - youngest.uptimeMilliseconds)
    }

    private func admit(_ hosts: [HostIdentity]) throws(KvError) -> HostRegistry {
        var registry = empty
        for host in hosts {
            if let problem = registry.admit(HostReport(id: host.id, address: host.address, zone: host.zone)) {
                throw KvError(.failedPrecondition, "\(host.address) cannot join: \(problem)")
            }
        }
        guard hosts.count < hostsMin else { return registry }
        let addresses = hosts.map(\.address).sorted().joined(separator: ", ")
        throw KvError(
            .unavailable,
            """
            \(hostsMin) replicas need as many hosts, but only \(addresses) responded; start more hosts with --join, \
            or lower --replicas
            """)
    }

    /// Another command may miss a host that no list names. Every command finds the hosts at which the lists end.
    private func arbiter(among hosts: [HostIdentity]) -> String {
        hosts.map { (reachableCount(from: $0), $0.id, $0.address) }.min(by: <)?.2 ?? own.address
    }

    private func reachableCount(from host: HostIdentity) -> Int {
        var (reached, pending) = (Set([host.id]), host.join)
        while let address = pending.popLast() {
            if let listed = responses[address], reached.insert(listed.id).inserted { pending += listed.join }
        }
        return reached.count
    }
}
