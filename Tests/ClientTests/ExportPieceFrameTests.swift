import Foundation
import SwiftProtobuf
import Testing
import Wire

@Suite struct ExportPieceFrameTests {
    @Test(arguments: [1, 127, 128, 20_000]) func matchesTheGeneratedMessage(count: Int) throws {
        let data = (0..<count).map { UInt8(truncatingIfNeeded: $0) }
        let frame = ExportPieceFrame(data: data[...])
        var message = Flotilla_V1_ExportPiece()
        message.data = Data(data)
        #expect(try frame.encoded == message.serializedBytes() && Array(frame.data) == data)
        let unknownField: [UInt8] = [0x10, 1]
        #expect(try Array(ExportPieceFrame(encoded: unknownField + frame.encoded + unknownField).data) == data)
        #expect(throws: (any Error).self) { try ExportPieceFrame(encoded: frame.encoded.dropLast()) }
    }
}
