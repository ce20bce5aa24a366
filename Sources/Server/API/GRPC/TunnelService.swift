internal import FlotillaListeners
internal import FlotillaPipeline
internal import GRPCCore
internal import Keyspace
internal import NIOCore
internal import Wire

/// Forwards a client's connections to the hosts and replicas in the registry.
///
/// The host adds no identity of its own, so the destination sees only the credentials that the client sends inside.
struct TunnelService: RegistrableRPCService, SpeakingService {
    let state: GatewayState
    /// Limits the sockets, in total and for each client address.
    let sockets: ConnectionGate

    var calls: [String: MakeCall] {
        [
            CallPath.tunnel: { [self] account, caller in
                let host = TunnelHost(service: self, account: account, origin: caller.origin)
                return StreamCall(TunnelStream(on: host), budget: account, greets: false)
            }
        ]
    }

    func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {}
}

private final class TunnelHost: TunnelStream.Host {
    private let service: TunnelService
    private let account: StreamAccount
    private let origin: SessionOrigin

    init(service: TunnelService, account: StreamAccount, origin: SessionOrigin) {
        (self.service, self.account, self.origin) = (service, account, origin)
    }

    func destination(_ text: String) throws(RPCError) -> Address {
        guard let address = Address(toCall: text), service.state.cluster?.destinations.contains(address) == true else {
            throw RPCError(
                KvError(
                    .invalidArgument, "the address is not a host or replica of this cluster; see `flotilla host list`"))
        }
        return address
    }

    func admit(_ channel: any Channel) throws(RPCError) {
        let sockets = service.sockets
        guard sockets.admit(channel, from: "\(origin)", isInUse: true) else {
            throw RPCError(
                code: .resourceExhausted, message: "the host has too many tunnels; close some, or use another host")
        }
    }

    var wasPaused: Bool { PauseDetector.process.isSettling }

    func takeMessage() -> (any Sendable)? { account.takeMessage() }
}
