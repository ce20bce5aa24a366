internal import Keyspace

package struct ManagedHost: Sendable, Equatable, Codable {
    package enum State: String, Sendable, Codable {
        case active
        case draining
        /// Its replicas are replaced without the usual delay. Once it has none, it cannot rejoin with its directory.
        case removed
    }

    /// Replicas use ports up to this far above the host's port.
    package static let portSpan: Int = 100
    /// Each replica has a gRPC port at an even offset from 4, and the next port for Redis cluster mode.
    package static let replicasMax: Int = (portSpan - 4) / 2

    package let id: HostID
    /// The advertised gRPC address.
    package internal(set) var address: String
    /// Empty if the host has none.
    package var zone: String
    package var state: State = .active
    /// The highest start count that the host has reported. An outdated copy of its directory has a lower one.
    package var starts: UInt64 = 0
    /// The paths of its diverged directories, as last reported; `nil` if there are none. Since cluster version 6.
    package var diverged: [String]?
    /// Ports rotate, so that a stale shard map rarely leads to another replica.
    private var nextSlot: Int = 0

    package init(id: HostID, address: String, zone: String) { (self.id, self.address, self.zone) = (id, address, zone) }

    static func portsOverlap(_ one: String, _ other: String) -> Bool {
        guard let one = Address(one), let other = Address(other) else { return false }
        return one.numericHost == other.numericHost && abs(one.port - other.port) < portSpan
    }

    /// Whether the address is among those of its replicas.
    func owns(_ replicaAddress: String) -> Bool {
        guard let base = Address(address), let other = Address(replicaAddress) else { return false }
        return base.host == other.host && (1...Self.portSpan).contains(other.port - base.port)
    }

    mutating func takeAddress(avoiding used: Set<String>) -> String? {
        guard let base = Address(address) else { return nil }
        for _ in 0..<Self.replicasMax {
            let candidate = Address(host: base.host, port: base.port + 4 + 2 * nextSlot).description
            nextSlot = (nextSlot + 1) % Self.replicasMax
            if !used.contains(candidate) { return candidate }
        }
        return nil
    }
}
