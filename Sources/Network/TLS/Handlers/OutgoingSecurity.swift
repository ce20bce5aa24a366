package import Keyspace
package import NIOCore
internal import NIOSSL

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// How outgoing connections are encrypted and authenticated.
package struct OutgoingSecurity: Sendable, CustomReflectable {
    package static let plaintext: OutgoingSecurity = OutgoingSecurity(nil)

    private let certificates: CertificateStore?
    package let log: SecurityLog?
    /// The value of the `authorization` header. It is never set without TLS.
    package private(set) var authorization: String?

    package init(_ certificates: CertificateStore?, log: SecurityLog? = nil) {
        (self.certificates, self.log) = (certificates, log)
    }

    package var usesTLS: Bool { certificates != nil }

    /// Keeps the password and the key out of `print` and `dump`.
    package var customMirror: Mirror { Mirror(self, children: ["usesTLS": usesTLS]) }

    package func authenticating(user: String, password: [UInt8]) throws(TLSError) -> OutgoingSecurity {
        guard usesTLS else { throw TLSError("a password is sent only over TLS; give the cluster's CA certificate") }
        guard !user.isEmpty, !user.utf8.contains(UInt8(ascii: ":")) else {
            throw TLSError("a user name must not be empty or contain a colon")
        }
        var security: OutgoingSecurity = self
        security.authorization = "Basic " + Data(Array("\(user):".utf8) + password).base64EncodedString()
        return security
    }

    /// Call it on a new connection's event loop, before adding the application protocol. A failed handshake arrives
    /// there as a `TLSError`.
    ///
    /// - Parameter serverName: the host name or IP address to verify, if the socket does not lead straight to it.
    package func secure(_ channel: any Channel, to endpoint: Address, serverName: String? = nil) throws {
        guard let certificates else { return }
        let session = TLSSession(certificates, dialed: endpoint, serverName: serverName)
        try channel.pipeline.syncOperations.addHandlers(session.startVerification().clientHandler(), session)
    }
}
