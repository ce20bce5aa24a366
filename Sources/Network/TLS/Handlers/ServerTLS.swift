package import NIOCore
internal import Synchronization

/// The TLS configuration of a process's listeners.
package final class ServerTLS: Sendable {
    /// The steps from a plaintext cluster to a TLS one. Nodes in adjacent modes interoperate.
    package enum Mode: String, Sendable, CaseIterable {
        /// Accepts TLS and plaintext, and connects in plaintext.
        case allow
        /// Accepts TLS and plaintext, and connects with TLS.
        case prefer
        case require
    }

    package enum Service: Sendable {
        /// The listener itself must refuse plaintext calls in `require` mode, because a gRPC status needs HTTP/2.
        case grpc
        case redis, http
    }

    package static let plaintextRefusal: String = "this port requires TLS"
    private static let pendingMax: Int = 1_024

    package let certificates: CertificateStore
    package let mode: Mode
    /// Connections with an unfinished handshake, oldest first.
    private let pending: Mutex<[any Channel]> = Mutex([])

    package init(_ certificates: CertificateStore, mode: Mode) { (self.certificates, self.mode) = (certificates, mode) }

    /// Call it on a new connection's event loop, before adding the application protocol.
    package func secure(_ channel: any Channel, for service: Service) throws {
        let session: TLSSession = TLSSession(certificates, dialed: nil)
        try channel.pipeline.syncOperations.addHandlers(TLSAcceptor(self, service, session), session)
    }

    /// At the limit the oldest handshake is dropped. Refusing the newest would let idle sockets lock everyone out.
    func handshakeBegan(_ channel: any Channel) {
        let evicted: (any Channel)? = pending.withLock { pending in
            pending.append(channel)
            return pending.count > Self.pendingMax ? pending.removeFirst() : nil
        }
        evicted?.close(promise: nil)
    }

    func handshakeEnded(_ channel: any Channel) { pending.withLock { $0.removeAll { $0 === channel } } }
}
