internal import GRPCCore
internal import GRPCProtobuf
internal import SwiftProtobuf

extension RPCRouter {
    /// For a process that serves only some methods of a service.
    mutating func serve<Request: Message, Response: Message>(
        _ method: MethodDescriptor, _ handler: @escaping @Sendable (Request) async throws -> Response
    ) {
        registerHandler(
            forMethod: method, deserializer: ProtobufDeserializer<Request>(), serializer: ProtobufSerializer<Response>()
        ) { stream, _ in
            let response = try await handler(ServerRequest(stream: stream).message)
            return StreamingServerResponse(single: ServerResponse(message: response))
        }
    }
}
