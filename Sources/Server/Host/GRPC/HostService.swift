internal import GRPCCore

/// The Hosts service on a host's address.
struct HostService: RegistrableRPCService {
    let agent: HostAgent

    func registerMethods(with router: inout RPCRouter<some ServerTransport>) {
        HostRPC.identify.serve(with: &router) { await agent.identify($0) }
        HostRPC.claim.serve(with: &router) {
            try await agent.join($0)
            return NoContent()
        }
        HostRPC.initialize.serve(with: &router) { try await agent.initialize($0) }
        BackupInspection.rpc.serve(with: &router, endsWithCaller: true) { try await $0.execute(on: agent) }
        BackupTask.rpc.serve(with: &router, endsWithCaller: true) { try await $0.execute(on: agent) }
        HostRPC.list.serve(with: &router) { request in
            guard request.stored == true else { throw await agent.redirect() }
            return await agent.identify()
        }
        ControllerRPC.change.serve(with: &router) { _ in throw await agent.redirect() }
        ControllerRPC.report.serve(with: &router) { _ in throw await agent.redirect() }
    }
}
