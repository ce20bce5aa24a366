package import Client
internal import FlotillaSystem
package import FoundationEssentials
package import Keyspace

/// A node that was asked, and what it said; nothing if it didn't answer.
package struct AskedNode {
    package var gid: GroupID
    package var number: Int
    package var address: String
    package var status: NodeStatus?
    package var askedAt = Date()
    /// Why the TLS handshake or the authorization failed.
    package var refusal: String?
    /// Why there is no status. A running node may lack the users and roles to authorize the call.
    package var failure: String?
}

/// A node has refused a request, and `ClusterProbe.warn` has received the cause.
package struct ReportedRefusal: Error {}

extension [AskedNode] {
    package func throwRefusal() throws {
        if contains(where: { $0.refusal != nil }) { throw ReportedRefusal() }
    }
}

/// Queries the replicas and hosts of a running cluster.
package struct ClusterProbe: Sendable {
    let addresses: [String]
    let deadline: Duration
    let security: ClientSecurity
    /// Receives a line about each problem that does not end the query.
    let warn: @Sendable (String) -> Void

    package init(
        endpoints: [String], deadline: Duration, security: ClientSecurity, warn: @escaping @Sendable (String) -> Void
    ) {
        (addresses, self.deadline, self.security, self.warn) = (endpoints, deadline, security, warn)
    }

    package func makeController() -> ControllerClient {
        ControllerClient(endpoints: addresses, deadline: deadline, security: security)
    }

    package func makeStatusClient() -> StatusClient { StatusClient(security: security) }

    /// The nodes at these addresses. The addresses of managed hosts stand for all members of their controller.
    package func resolvedStatuses(_ addresses: [String], gid: GroupID = .controller) async -> [AskedNode] {
        let nodes = await nodeStatuses(addresses, gid: gid)
        let gateways = nodes.compactMap(\.status).filter { $0.controllersBehindGateway != nil }
        // A host that is cut off may have an outdated list.
        let gateway = gateways.first { !$0.leaderAddress.isEmpty } ?? gateways.first
        guard let controllers = gateway?.controllersBehindGateway else { return nodes }
        return await nodeStatuses(controllers)
    }

    /// Warns of refusals, because the node would otherwise just look offline.
    package func nodeStatuses(_ addresses: [String], gid: GroupID = .controller, exact: Bool = false) async
        -> [AskedNode]
    {
        let client = makeStatusClient()
        return await withTaskGroup(of: AskedNode.self) { group in
            for (number, address) in addresses.enumerated() {
                group.addTask {
                    do throws(ClientError) {
                        let status: NodeStatus = try await client.node(address, exact: exact)
                        return AskedNode(gid: status.gid, number: number, address: address, status: status)
                    } catch {
                        let refusal: String? = error.code == .failedPrecondition ? error.message : nil
                        return AskedNode(
                            gid: gid, number: number, address: address, refusal: refusal, failure: error.message)
                    }
                }
            }
            var nodes: [AskedNode] = []
            for await node in group { nodes.append(node) }
            for refusal in Set(nodes.compactMap { $0.refusal }).sorted() { warn("flotilla: " + refusal) }
            return nodes.sorted { ($0.gid, $0.number) < ($1.gid, $1.number) }
        }
    }
}
