package import FlotillaPlacement
internal import FoundationEssentials
internal import GRPCCore
internal import GRPCProtobuf
internal import Keyspace
internal import Wire

package struct NoContent: Codable, Sendable {
    package init() {}
}

/// One method of the Hosts service, with the types of its JSON documents.
package struct HostsRPC<Request: Codable & Sendable, Response: Codable & Sendable>: Sendable {
    private typealias Document = Flotilla_V1_HostsDocument

    private let method: MethodDescriptor

    init(_ name: String) { method = MethodDescriptor(fullyQualifiedService: "flotilla.v1.Hosts", method: name) }

    func call(_ request: Request, on client: GRPCClient<Connection.Transport>, options: CallOptions) async throws
        -> Response
    {
        try await client.unary(
            request: ClientRequest(message: Self.encode(request)), descriptor: method,
            serializer: ProtobufSerializer<Document>(), deserializer: ProtobufDeserializer<Document>(), options: options
        ) { try Self.decode($0.message) }
    }

    /// - Parameter endsWithCaller: cancels the handler when the caller disconnects.
    func serve(
        with router: inout RPCRouter<some ServerTransport>, endsWithCaller: Bool = false,
        _ handler: @escaping @Sendable (Request) async throws -> Response
    ) {
        router.registerHandler(
            forMethod: method, deserializer: ProtobufDeserializer<Document>(),
            serializer: ProtobufSerializer<Document>()
        ) { stream, _ in
            let request: Request = try await Self.decode(ServerRequest(stream: stream).message)
            let response = try await endsWithCaller ? Self.cancellable { try await handler(request) } : handler(request)
            return try StreamingServerResponse(single: ServerResponse(message: Self.encode(response)))
        }
    }

    /// gRPC does not cancel the task of a cancelled call.
    private static func cancellable(_ body: @escaping @Sendable () async throws -> Response) async throws -> Response {
        let task = Task { try await body() }
        return try await withTaskCancellationHandler {
            try await withRPCCancellationHandler(operation: { try await task.value }, onCancelRPC: task.cancel)
        } onCancel: {
            task.cancel()
        }
    }

    private static func encode(_ value: some Encodable) throws -> Document {
        var document = Document()
        document.json = String(decoding: try JSONEncoder().encode(value), as: UTF8.self)
        return document
    }

    private static func decode<Value: Decodable>(_ document: Document) throws(KvError) -> Value {
        let json = document.json.isEmpty ? "{}" : document.json
        do { return try JSONDecoder().decode(Value.self, from: Data(json.utf8)) } catch {
            throw KvError(.invalidArgument, "the JSON document is not a valid \(Value.self); use the cluster's release")
        }
    }
}

/// The methods of the controller's leader.
package enum ControllerRPC {
    /// The response is `nil` if the cluster has no managed hosts.
    package static let list: HostsRPC<NoContent, HostListing?> = HostsRPC("List")
    package static let change: HostsRPC<HostChange, HostRegistry> = HostsRPC("Change")
    static let report: HostsRPC<HostReport, ReportResponse> = HostsRPC("Report")
}

struct ReportResponse: Codable, Sendable {
    /// `nil` if the host has the current revision.
    var registry: HostRegistry?
    /// Why the host must stop.
    var rejection: String?
    /// The addresses of hosts that have missed a report.
    var silent: [String] = []
    /// The host is to archive the log. `nil` before release 0.5.0.
    var archivesLog: Bool?
}
