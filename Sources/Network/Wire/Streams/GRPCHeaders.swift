internal import FlotillaTLS
public import GRPCCore
internal import Keyspace
package import NIOHPACK

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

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

    static func request(_ path: String, at endpoint: Address, _ security: OutgoingSecurity) -> HPACKHeaders {
        var headers: HPACKHeaders = [
            ":method": "POST", ":scheme": security.usesTLS ? "https" : "http", ":path": path,
            ":authority": "\(endpoint)",
            "content-type": "application/grpc", "te": "trailers",
        ]
        if let credentials: String = security.authorization {
            headers.add(name: "authorization", value: credentials, indexing: .neverIndexed)
        }
        return headers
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
        return headers.adding(error.metadata)
    }

    func adding(_ metadata: Metadata) -> HPACKHeaders {
        var headers = self
        for (name, value) in metadata {
            switch value {
            case .string(let text): headers.add(name: name, value: text)
            case .binary(let bytes): headers.add(name: name, value: Data(bytes).base64EncodedString())
            }
        }
        return headers
    }

    /// What trailers say.
    package var status: CallStatus {
        guard let number = first(name: "grpc-status") else {
            return .failed(
                RPCError(
                    code: .unavailable, message: "the response has no status; the address may not be a gRPC server"))
        }
        guard let code = RPCError.Code(Int(number).flatMap(Status.Code.init(rawValue:)) ?? .unknown) else { return .ok }
        var metadata = Metadata()
        if contains(name: ":status") { metadata.addString("", forKey: RPCError.trailersOnlyKey) }
        for (name, value, _) in self where name.hasSuffix("-bin") {
            // Senders may leave the padding out.
            let padded = value + String(repeating: "=", count: (4 - value.utf8.count % 4) % 4)
            if let bytes = Data(base64Encoded: padded) { metadata.addBinary(Array(bytes), forKey: name) }
        }
        let message = Self.percentDecoded(first(name: "grpc-message") ?? "")
        return .failed(RPCError(code: code, message: message, metadata: metadata))
    }

    /// What is malformed stays as it is.
    private static func percentDecoded(_ text: String) -> String {
        var (rest, bytes) = (Array(text.utf8)[...], [UInt8]())
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%"), rest.count >= 2,
                let coded = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16)
            else {
                bytes.append(byte)
                continue
            }
            bytes.append(coded)
            rest.removeFirst(2)
        }
        return String(decoding: bytes, as: UTF8.self)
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
