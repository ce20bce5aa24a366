internal import FoundationEssentials
public import GRPCCore
internal import Keyspace
package import NIOHPACK

/// How a call ends.
public enum CallStatus: Sendable {
    case ok
    case failed(RPCError)

    public init(_ failure: RPCError?) { self = failure.map { .failed($0) } ?? .ok }
}

/// Source: "gRPC over HTTP2", doc/PROTOCOL-HTTP2.md of grpc/grpc.
extension HPACKHeaders {
    static let response: HPACKHeaders = [":status": "200", "content-type": "application/grpc"]
    private static let ok: HPACKHeaders = ["grpc-status": "0"]

    static func request(_ path: String, at endpoint: Address) -> HPACKHeaders {
        [
            ":method": "POST", ":scheme": "http", ":path": path, ":authority": "\(endpoint)",
            "content-type": "application/grpc", "te": "trailers",
        ]
    }

    /// - Parameter isAlone: no headers have been sent before them.
    package static func trailers(_ status: CallStatus, isAlone: Bool) -> HPACKHeaders {
        if case .ok = status, !isAlone { return ok }
        var headers = isAlone ? response : HPACKHeaders()
        guard case .failed(let error) = status else {
            headers.add(contentsOf: ok)
            return headers
        }
        headers.add(name: "grpc-status", value: "\(error.code.rawValue)")
        headers.add(name: "grpc-message", value: percentEncoded(error.message))
        for (name, value) in error.metadata {
            switch value {
            case .string(let text): headers.add(name: name, value: text)
            case .binary(let bytes): headers.add(name: name, value: Data(bytes).base64EncodedString())
            }
        }
        return headers
    }

    /// As in gRPC's "Status-Message": all but printable ASCII, and the percent sign itself.
    private static func percentEncoded(_ text: String) -> String {
        var encoded = ""
        for byte in text.utf8 {
            if (0x20...0x7E).contains(byte), byte != UInt8(ascii: "%") {
                encoded.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                encoded += "%" + (byte < 16 ? "0" : "") + String(byte, radix: 16, uppercase: true)
            }
        }
        return encoded
    }
}
