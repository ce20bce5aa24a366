internal import Bytes
internal import FlotillaTransfer
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import SwiftProtobuf

/// Gives committed entries to the host that archives the log. `LogData` has the encoding of a `BytesValue`.
struct LogService: RegistrableRPCService {
    let node: any TransferNode

    func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {
        router.serve(MethodDescriptor(fullyQualifiedService: "flotilla.v1.Log", method: "Read")) {
            (message: Google_Protobuf_BytesValue) in
            guard let request = try? LogRequest(encoded: Array(message.value)) else {
                throw KvError(.invalidArgument, "the log request is malformed; use the cluster's release")
            }
            return Google_Protobuf_BytesValue(Data(try await node.readLog(request).encoded))
        }
    }
}
