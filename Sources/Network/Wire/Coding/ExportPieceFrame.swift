internal import Bytes
package import GRPCCore
internal import GRPCProtobuf

/// An encoded `flotilla.v1.ExportPiece`. It copies the data less often than the generated type.
package struct ExportPieceFrame: Sendable {
    package let encoded: [UInt8]
    private let range: Range<Int>

    package var data: ArraySlice<UInt8> { encoded[range] }

    package init(data: ArraySlice<UInt8>) {
        var bytes = Self.header(data.count)
        bytes += data
        (encoded, range) = (bytes, bytes.count - data.count..<bytes.count)
    }

    package init(encoded: [UInt8]) throws {
        self.encoded = encoded
        range = try encoded.withUnsafeBytes { bytes in
            var (reader, range) = (ProtobufReader(bytes), 0..<0)
            while let field = try reader.next() {
                guard field.number == 1, field.type == .bytes else {
                    try reader.skip(field)
                    continue
                }
                let count = try reader.blob().count
                range = reader.position - count..<reader.position
            }
            return range
        }
    }

    private static func header(_ count: Int) -> [UInt8] {
        var writer = ByteWriter()
        writer.varint(1 << 3 | ByteWriter.WireType.bytes.rawValue)
        writer.varint(count)
        return writer.bytes
    }

    /// Flotilla's transports carry arrays, which pass through unchanged.
    package struct Coder: MessageSerializer, MessageDeserializer {
        package init() {}

        package func serialize<Output: GRPCContiguousBytes>(_ piece: ExportPieceFrame) -> Output {
            piece.encoded as? Output ?? Output(piece.encoded)
        }

        package func deserialize<Input: GRPCContiguousBytes>(_ bytes: Input) throws -> ExportPieceFrame {
            try ExportPieceFrame(encoded: bytes as? [UInt8] ?? bytes.withUnsafeBytes { Array($0) })
        }
    }
}

extension ExportPieceFrame {
    package typealias Sink = @Sendable (ExportPieceFrame) async throws -> Void

    /// Replaces the generated handler of `Peer/ReadExport`.
    package static func serve(
        with router: inout RPCRouter<some ServerTransport>,
        _ read: @escaping @Sendable (Flotilla_V1_ReadExportRequest, @escaping Sink) async throws -> Void
    ) {
        router.registerHandler(
            forMethod: Flotilla_V1_Peer.Method.ReadExport.descriptor,
            deserializer: ProtobufDeserializer<Flotilla_V1_ReadExportRequest>(), serializer: Coder()
        ) { stream, _ in
            let request = try await ServerRequest(stream: stream).message
            return StreamingServerResponse { writer in
                try await read(request) { try await writer.write($0) }
                return [:]
            }
        }
    }

    /// Calls `Peer/ReadExport`.
    package static func read(
        _ request: Flotilla_V1_ReadExportRequest, over connection: Connection,
        _ receive: @escaping @Sendable (StreamingClientResponse<ExportPieceFrame>) async throws -> Void
    ) async throws {
        try await connection.client.serverStreaming(
            request: ClientRequest(message: request), descriptor: Flotilla_V1_Peer.Method.ReadExport.descriptor,
            serializer: ProtobufSerializer(), deserializer: Coder(), options: .flotilla(), onResponse: receive)
    }
}
