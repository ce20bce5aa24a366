package import Client
package import FlotillaPlacement
internal import GRPCCore
package import Keyspace
internal import Wire

/// What a probe has found at an address.
package enum Presence<Identity: Sendable>: Sendable {
    case absent
    /// A server responds, but the handshake or the authorization has failed.
    case unidentified(reason: String)
    case identified(Identity)
}

extension StatusClient {
    /// With TLS, it needs a node certificate.
    package func probeHost(at address: String, timeout: Duration) async -> Presence<HostIdentity> {
        await probe(address, timeout: timeout) {
            try await HostRPC.identify.call(IdentifyRequest(), on: $0, options: $1)
        }
    }

    package func probeNode(at address: String, timeout: Duration) async -> Presence<NodeStatus> {
        await probe(address, timeout: timeout) { client, options in
            let node = Flotilla_V1_Status.Client(wrapping: client)
            return NodeStatus(try await node.node(Flotilla_V1_NodeStatusRequest(), options: options))
        }
    }

    private func probe<Identity: Sendable>(
        _ address: String, timeout: Duration,
        _ identify: @Sendable (GRPCClient<Connection.Transport>, CallOptions) async throws -> Identity
    ) async -> Presence<Identity> {
        do {
            return try await call(address, timeout: timeout) { client, options -> Presence<Identity> in
                do { return .identified(try await identify(client, options)) } catch {
                    // `call` would report some refusals like silence.
                    guard let refusal = KvError(carriedBy: error) else { throw error }
                    return .unidentified(reason: refusal.message)
                }
            }
        } catch { return error.code == .unavailable ? .absent : .unidentified(reason: error.message) }
    }
}
