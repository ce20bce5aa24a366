package import Client
package import FlotillaPlacement
internal import GRPCCore

extension ControllerClient {
    /// Returns `nil` if the cluster has no managed hosts.
    package func hosts(timeout: Duration? = nil) async throws(ClientError) -> HostListing? {
        try await callLeader(patience: timeout) { client, options in
            do {
                return try await ControllerRPC.list.call(NoContent(), on: client, options: options)
            } catch let error as RPCError where error.code == .unimplemented {
                return nil
            }
        }
    }

    @discardableResult
    package func change(_ change: HostChange) async throws(ClientError) -> HostRegistry {
        try await callLeader(changes: true) { try await ControllerRPC.change.call(change, on: $0, options: $1) }
    }
}
