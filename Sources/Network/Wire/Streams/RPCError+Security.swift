internal import FlotillaTLS
package import GRPCCore

/// Local marks on an error. They travel as metadata, which grpc-swift passes from the transport to the caller. A server
/// can't set them: only binary trailers become metadata.
extension RPCError {
    private static let handshakeKey: String = "flotilla-tls-failure"
    static let trailersOnlyKey: String = "flotilla-trailers-only"

    init(handshake error: TLSError) {
        self.init(code: .unavailable, message: error.description, metadata: [Self.handshakeKey: ""])
    }

    package var isHandshakeFailure: Bool { metadata.contains { $0.key == Self.handshakeKey } }

    package var isDenial: Bool { code == .unauthenticated || code == .permissionDenied }

    /// The server ended the call without accepting it first.
    package var isTrailersOnly: Bool { metadata.contains { $0.key == Self.trailersOnlyKey } }
}
