internal import FlotillaPipeline
internal import FlotillaSharding
internal import Keyspace

/// A managed host's gateway. It runs beside a controller node, and shares that node's crashes, pauses and partitions.
final class SimulatedGateway: SimulatedHost, GatewayPeer, @unchecked Sendable {
    /// A lower bound on the controller's version.
    var knownVersion: ClusterVersion = ClusterFeature.managedHosts.version

    var refusal: KvError? { node.map == nil ? KvError(.unavailable, "the host is not initialized") : nil }
}

extension World {
    /// As `MapFollower` does.
    mutating func followMap(onGateway node: Int) throws {
        guard !isEnding else { return }
        try askController(.map(newerThan: nodes[node].map?.number), by: node, within: 8_000) { world, result in
            if case .success(.map(let map)) = result {
                world.nodes[node].map = map
                world.shareMap(on: node)
            }
            world.after(50, on: node) { try $0.followMap(onGateway: node) }
        }
    }
}
