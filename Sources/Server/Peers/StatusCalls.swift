internal import FlotillaRESP
internal import FlotillaTLS
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import SwiftProtobuf
internal import Wire

/// Asks other nodes how they are.
struct StatusCalls: Sendable {
    private static let timeout: Duration = .seconds(1)
    private let connections: ConnectionPool

    init(security: OutgoingSecurity) { connections = ConnectionPool(security: security) }

    /// Closes the connections to all other nodes.
    func keepOnly(_ addresses: [String]) { connections.keepOnly(Set(addresses.compactMap { Address(toCall: $0) })) }

    /// `nil`: it doesn't answer.
    func status(of address: String, isBrief: Bool = false) async -> NodeStatus? {
        await send(.with { $0.brief = isBrief }, to: address).map { NodeStatus($0) }
    }

    func discoveryReport(of host: String, clusterID: [UInt8]) async -> MasterChoice.Response {
        let start = ContinuousClock.now
        guard let status = await send(.with { ($0.brief, $0.discovery) = (true, true) }, to: host) else {
            return .now - start < Self.timeout / 2 ? .failed : .timedOut
        }
        return status.clusterID.array == clusterID ? .report(MasterChoice.Report(status.discovery)) : .failed
    }

    private func send(_ request: Flotilla_V1_NodeStatusRequest, to address: String) async -> Flotilla_V1_NodeStatus? {
        guard let endpoint = Address(toCall: address) else { return nil }
        let client = Flotilla_V1_Status.Client(wrapping: connections.connection(to: endpoint).client)
        return try? await client.node(request, options: .flotilla(timeout: Self.timeout))
    }
}

extension MasterChoice.Report {
    fileprivate init?(_ wire: Flotilla_V1_Discovery) {
        guard let redis = Address(wire.redisAddress) else { return nil }
        self.init(redis: redis, sentinel: Address(wire.sentinelAddress))
        (isReady, master) = (wire.ready, wire.masterAddress.isEmpty ? nil : wire.masterAddress)
        (leaderTerm, isStableLeader) = (wire.leaderTerm, wire.stableLeader)
    }

    var wire: Flotilla_V1_Discovery {
        .with {
            ($0.redisAddress, $0.sentinelAddress) = ("\(redis)", sentinel?.description ?? "")
            ($0.ready, $0.masterAddress) = (isReady, master ?? "")
            ($0.leaderTerm, $0.stableLeader) = (leaderTerm, isStableLeader)
        }
    }
}
