internal import FlotillaPipeline
internal import Keyspace
internal import Wire

/// A service some of whose calls are served on the event loop; grpc-swift never hears of them.
protocol SpeakingService {
    typealias MakeCall = @Sendable (StreamAccount, Caller) -> StreamCall

    /// By their paths.
    var calls: [String: MakeCall] { get }
}

extension KvService: SpeakingService {
    var calls: [String: MakeCall] {
        let unary = UnaryCalls(handler)
        return [
            CallPath.session: { [handler] in StreamCall(KvStream(handler, $0, from: $1), budget: $0, greets: true) },
            CallPath.call: { StreamCall(KvUnaryCall(among: unary, $0, from: $1), budget: $0, greets: false) },
        ]
    }
}

extension PeerService: SpeakingService {
    var calls: [String: MakeCall] {
        [
            CallPath.raft: { [node] account, _ in StreamCall(RaftStream(node, account), budget: account, greets: true)
            },
            CallPath.readExport: { account, caller in
                let call = ExportReadCall(account) { try await readExport($0, for: caller, $1) }
                return StreamCall(call, budget: account, greets: false)
            },
        ]
    }
}
