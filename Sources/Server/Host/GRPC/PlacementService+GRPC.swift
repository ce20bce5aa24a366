package import GRPCCore

extension PlacementService: RegistrableRPCService {
    package var services: [any RegistrableRPCService] { [self] }

    package func registerMethods(with router: inout RPCRouter<some ServerTransport>) {
        ControllerRPC.list.serve(with: &router) { _ in try await self.list() }
        ControllerRPC.change.serve(with: &router) { try await self.apply($0) }
        ControllerRPC.report.serve(with: &router) { try await self.receive($0) }
    }
}
