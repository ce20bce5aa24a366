internal import Client
internal import FlotillaTransfer
internal import FoundationEssentials
internal import GRPCCore
internal import GRPCProtobuf
internal import SwiftProtobuf

extension StatusClient {
    func readLog(_ request: LogRequest, at address: String, timeout: Duration) async throws(ClientError) -> LogPage {
        try await call(address, timeout: timeout) { client, options in
            try await client.unary(
                request: ClientRequest(message: Google_Protobuf_BytesValue(Data(request.encoded))),
                descriptor: MethodDescriptor(fullyQualifiedService: "flotilla.v1.Log", method: "Read"),
                serializer: ProtobufSerializer<Google_Protobuf_BytesValue>(),
                deserializer: ProtobufDeserializer<Google_Protobuf_BytesValue>(), options: options
            ) { try LogPage(encoded: Array($0.message.value)) }
        }
    }
}
