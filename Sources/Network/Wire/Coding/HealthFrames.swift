package import Bytes

/// The two messages of `grpc.health.v1`.
package enum HealthFrames {
    package enum ServingStatus: UInt64, Sendable {
        case serving = 1
        case notServing = 2
        case serviceUnknown = 3
    }

    package static func service(in request: UnsafeRawBufferPointer) throws -> String {
        var reader: ProtobufReader = ProtobufReader(request)
        var service: String = ""
        while let field = try reader.next() {
            if field.number == 1, field.type == .bytes {
                service = String(decoding: try reader.blob(), as: UTF8.self)
            } else {
                try reader.skip(field)
            }
        }
        return service
    }

    package static func append(_ status: ServingStatus, to response: inout ByteWriter) {
        response.field(1, status.rawValue)
    }
}
