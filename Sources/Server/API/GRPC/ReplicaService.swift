internal import FoundationEssentials
internal import GRPCCore
internal import SwiftProtobuf
internal import Wire

/// Gives a host its replica's metrics and readiness, so that the replica needs no HTTP port.
struct ReplicaService: RegistrableRPCService {
    let pages: NodeHTTP

    func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {
        router.serve(ReplicaCalls.metrics) { (_: Flotilla_V1_HostsDocument) in try await document(pages.metrics()) }
        router.serve(ReplicaCalls.readiness) { (_: Flotilla_V1_HostsDocument) in try await document(pages.readiness()) }
    }

    private func document(_ value: some Encodable) throws -> Flotilla_V1_HostsDocument {
        try .with { $0.json = String(decoding: try JSONEncoder().encode(value), as: UTF8.self) }
    }
}
