import Bytes
import Foundation
import SwiftProtobuf
import Testing
import Wire

@Suite struct ExportPieceTests {
    private func data(in message: [UInt8]) throws -> [UInt8] {
        try message.withUnsafeBytes { Array(try ExportPiece.data(in: $0)) }
    }

    @Test(arguments: [1, 127, 128, 20_000]) func matchesTheGeneratedMessage(count: Int) throws {
        let bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0) }
        var (writer, message) = (ByteWriter(), Flotilla_V1_ExportPiece())
        ExportPiece.append(bytes[...], to: &writer)
        message.data = Data(bytes)
        #expect(try writer.bytes == message.serializedBytes())
        let unknownField: [UInt8] = [0x10, 1]
        #expect(try data(in: unknownField + writer.bytes + unknownField) == bytes)
        #expect(throws: (any Error).self) { try data(in: writer.bytes.dropLast()) }
    }
}
