package import Bytes
internal import SwiftProtobuf

/// Codes `flotilla.v1.ExportPiece` without the copies that the generated type makes.
package enum ExportPiece {
    package static func append(_ data: ArraySlice<UInt8>, to message: inout ByteWriter) {
        message.varint(1 << 3 | ByteWriter.WireType.bytes.rawValue)
        message.varint(data.count)
        message.bytes += data
    }

    /// The result points into the message.
    package static func data(in message: UnsafeRawBufferPointer) throws -> UnsafeRawBufferPointer {
        var (reader, data) = (ProtobufReader(message), UnsafeRawBufferPointer(start: nil, count: 0))
        while let field = try reader.next() {
            if field.number == 1, field.type == .bytes { data = try reader.blob() } else { try reader.skip(field) }
        }
        return data
    }
}

extension Connection {
    /// Calls `Peer/ReadExport`. `receive` runs on the event loop, and never after the return.
    package func readExport(
        _ request: Flotilla_V1_ReadExportRequest, _ receive: @escaping @Sendable (UnsafeRawBufferPointer) throws -> Void
    ) async throws {
        let call = await ResponseStream(CallPath.readExport, try request.serializedBytes(), over: self) {
            try receive(ExportPiece.data(in: $0))
        }
        defer { call.cancel() }
        _ = try await call.next()
    }
}
