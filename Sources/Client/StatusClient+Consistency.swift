internal import GRPCCore
package import Keyspace
internal import Wire

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// The requests of `flotilla group check`.
extension StatusClient {
    package struct CheckResult: Sendable {
        /// `outvoted` is empty if no majority agrees.
        package var mismatches: [(scope: String, outvoted: [UInt64])]
        /// The members that did not respond.
        package var unchecked: [UInt64]
    }

    /// A check reads all data of the group. A node that hangs is given up within seconds.
    private static let checkTimeout: Duration = .seconds(86_400)

    package func check(_ party: Party, at address: String, trustsNode: Bool) async throws(ClientError) -> CheckResult {
        guard let endpoint = Address(toCall: address) else {
            throw ClientError(.invalidArgument, "\"\(address)\" is not an address; give HOST:PORT")
        }
        let response: Flotilla_V1_CheckResponse = try await call(address, timeout: Self.checkTimeout) {
            client, options in
            try await Liveness(connections: connections.makeSeparatePool()).whileAlive(endpoint) {
                var request: Flotilla_V1_CheckRequest = Flotilla_V1_CheckRequest()
                (request.party, request.trustOwnCopy) = (party.wire, trustsNode)
                return try await Flotilla_V1_Consistency.Client(wrapping: client).check(request, options: options)
            }
        }
        return CheckResult(
            mismatches: response.mismatches.map { ($0.scope, $0.outvoted) }, unchecked: response.unchecked)
    }

    /// The encoded state of one controller node.
    package func controllerState(of party: Party, at address: String) async throws(ClientError) -> [UInt8] {
        try await call(address, timeout: timeout) {
            Array(try await Flotilla_V1_Upgrade.Client(wrapping: $0).readControllerState(party.wire, options: $1).state)
        }
    }
}
