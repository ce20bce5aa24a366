internal import Keyspace
internal import NIOCore
internal import NIOSSL

/// Verifies the peer of one connection, and explains a failure. Use it on the connection's event loop.
final class PeerVerification {
    private let loaded: LoadedCertificates
    /// `nil` in a server.
    private let dialed: Address?
    /// How messages refer to the peer's certificate.
    private let subject: String
    /// The socket's address is not the peer's.
    private let isForwarded: Bool
    private var chainProblem: String?

    init(_ loaded: LoadedCertificates, dialed: Address?, serverName: String? = nil, subject: String = "its certificate")
    {
        (self.loaded, self.subject, isForwarded) = (loaded, subject, serverName != nil)
        self.dialed = dialed.map { Address(host: serverName ?? $0.host, port: $0.port) }
    }

    private var authorities: TrustedAuthorities { loaded.authorities }
    private var usage: CertificateUsage { dialed == nil ? .clientAuth : .serverAuth }

    /// NIOSSL never matches a host with an underscore, which container runtimes allow. It compares an IP address only
    /// with that of the socket.
    private var checksHostItself: Bool { dialed?.host.contains("_") == true || isForwarded && ipAddress != nil }

    /// In the form that certificates print.
    private var ipAddress: String? { dialed.flatMap { try? SocketAddress(ipAddress: $0.host, port: 0) }?.ipAddress }

    /// Only BoringSSL's verifier can send a specific alert, such as "certificate expired". Listeners therefore keep it
    /// for the CAs of `flotilla cert`, whose certificates it fully supports.
    private var usesBuiltInVerifier: Bool { !authorities.canVerify || (dialed == nil && loaded.isGenerated) }

    func clientHandler() throws -> NIOSSLClientHandler {
        // SNI carries no IP addresses. Without a name, NIOSSL verifies the socket's address.
        let name = ipAddress == nil ? dialed?.host : nil
        let context = checksHostItself ? loaded.clientWithoutHostCheck : loaded.client
        if usesBuiltInVerifier { return try NIOSSLClientHandler(context: context, serverHostname: name) }
        return try NIOSSLClientHandler(context: context, serverHostname: name, customVerificationCallback: verify)
    }

    func serverHandler(for service: ServerTLS.Service) -> NIOSSLServerHandler {
        let context = service == .grpc ? loaded.grpcServer : loaded.server
        if usesBuiltInVerifier { return NIOSSLServerHandler(context: context) }
        return NIOSSLServerHandler(context: context, customVerificationCallback: verify)
    }

    /// The checks that follow a completed handshake. No data may pass unless it returns `nil`.
    func refusal(of peer: CertificateSummary?) -> String? {
        // A resumed session skips verification, and may outlive its certificate.
        if let problem = peer?.validityProblem() { return "\(subject) \(problem)" }
        if peer != nil, CertificateSummary.now > authorities.lastExpiry {
            return "the CA in \(authorities.path) has expired; renew it"
        }
        if usesBuiltInVerifier, CertificateSummary.now > authorities.intermediateExpiry {
            return "an intermediate CA in \(authorities.path) has expired; renew it"
        }
        guard let dialed else { return nil }
        if checksHostItself, (ipAddress.map { peer?.hosts.contains($0) } ?? peer?.names(host: dialed.host)) != true {
            return hostMismatch(peer)
        }
        return loaded.isNode && peer?.identity != .node ? "\(subject) \(HandshakeDiagnosis.notANode)" : nil
    }

    /// The cause and remedy of a failed handshake; `nil` for network errors, which a retry may overcome.
    func cause(of error: any Error, peer: NIOSSLCertificate?) -> String? {
        switch HandshakeDiagnosis(error) {
        case nil: nil
        case .hostMismatch: hostMismatch(peer.map(CertificateSummary.init))
        case .invalidChain: "\(subject) \(chainProblem ?? builtInProblem(with: peer))"
        case .rejectedWithoutReason: ownRejection
        case .other(let cause): cause
        }
    }

    private func verify(_ chain: [NIOSSLCertificate], _ result: EventLoopPromise<NIOSSLVerificationResult>) {
        chainProblem = authorities.problem(with: chain, for: usage)
        result.succeed(chainProblem == nil ? .certificateVerified : .failed)
    }

    private func hostMismatch(_ peer: CertificateSummary?) -> String {
        let names = peer?.hosts.joined(separator: ", ") ?? ""
        let isPortForward = dialed?.isLoopback == true && !isForwarded && !loaded.isNode && !names.isEmpty
        return
            "\(subject) is not valid for the host \(dialed?.host ?? ""); it names \(names.isEmpty ? "no hosts" : names)"
            + (isPortForward ? "; for a forwarded port, give one of them as --tls-server-name" : "")
    }

    /// NIOSSL reports neither BoringSSL's reason nor the peer's intermediates.
    private func builtInProblem(with leaf: NIOSSLCertificate?) -> String {
        guard let leaf else { return authorities.unknownIssuer }
        if authorities.canVerify { return authorities.problem(with: [leaf], for: usage) ?? authorities.unknownIssuer }
        return CertificateSummary(leaf).validityProblem() ?? """
            is not signed by a CA in \(authorities.path) for \(usage), or its chain is invalid or unsupported; \
            the verifier of FlotillaOpenSSL reports the exact cause, and supports RSA-PSS and all name constraints
            """
    }

    /// Both ends normally trust the same CAs, so verifying our own chain finds the peer's reason.
    private var ownRejection: String {
        let problem =
            authorities.canVerify
            ? authorities.problem(with: loaded.own, for: dialed == nil ? .serverAuth : .clientAuth)
            : loaded.chain.first?.validityProblem()
        if problem == authorities.unknownIssuer { return HandshakeDiagnosis.untrustedCA }
        return "it rejected our certificate" + (problem.map { ", which \($0)" } ?? "; check its CA file and its log")
    }
}
