internal import FlotillaAuth
internal import FlotillaPipeline
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import SwiftProtobuf
internal import Wire

/// The methods that let clients use a gateway's address like that of a controller's follower.
struct GatewayService: RegistrableRPCService {
    private typealias Auth = Flotilla_V1_Auth.Method
    private typealias Status = Flotilla_V1_Status.Method
    private typealias Upgrade = Flotilla_V1_Upgrade.Method

    private static let redirected: [MethodDescriptor] =
        Flotilla_V1_Controller.Method.descriptors + [
            Auth.List.descriptor, Auth.Change.descriptor, Auth.FetchPolicy.descriptor, Status.Members.descriptor,
            Status.ChangeMembers.descriptor, Status.TransferLeader.descriptor, Upgrade.Activate.descriptor,
            Upgrade.RebuildMap.descriptor, Flotilla_V1_Peer.Method.OpenExport.descriptor,
        ]

    let state: GatewayState
    let locator: ControllerLocator
    let meters: RedisMeters
    let discovery: Discovery

    func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {
        for method in Self.redirected {
            router.serve(method) { (_: Google_Protobuf_Empty) -> Google_Protobuf_Empty in
                throw await locator.redirect()
            }
        }
        router.serve(Auth.WhoAmI.descriptor) { (_: Flotilla_V1_WhoAmIRequest) in
            if let refusal = state.refusal { throw refusal }
            return try Flotilla_V1_WhoAmIResponse(RoutedCall.principal, state.access.authorizer)
        }
        router.serve(Auth.PushPolicy.descriptor, pushPolicy)
        router.serve(Status.Node.descriptor, status)
    }

    /// Lists the controller's addresses as members, so that tools find them while the controller has no leader.
    private func status(_ request: Flotilla_V1_NodeStatusRequest) async throws -> Flotilla_V1_NodeStatus {
        if request.discovery {
            return .with { ($0.clusterID, $0.discovery) = (Data(state.clusterID), discovery.report.wire) }
        }
        var status = state.status
        status.leaderAddress = await locator.leader() ?? ""
        if !request.brief { status.redis = meters.report }
        var response = status.wire
        response.members = (state.cluster?.controllers ?? []).map { address in .with { $0.address = address } }
        if request.checkRestart {
            response.restartProblem = try await offload { state.options.restartProblem?() ?? "" }
        }
        return response
    }

    private func pushPolicy(_ request: Flotilla_V1_PushPolicyRequest) throws -> Flotilla_V1_PushPolicyResponse {
        guard !request.clusterID.isEmpty, request.clusterID.array == state.clusterID else {
            throw KvError.anotherCluster
        }
        guard RoutedCall.principal == .node else { throw Authorizer.needsNodeCertificate }
        if request.hasPolicy { state.access.offer(try AuthPolicy(encoded: request.policy.array), confirms: true) }
        return .with { $0.requiresTls = state.options.requiresTLS }
    }
}
