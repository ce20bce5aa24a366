internal import Keyspace
internal import NIOCore
internal import NIOEmbedded
internal import NIOSSL

/// One validated version of an endpoint's files.
struct LoadedCertificates: Sendable {
    struct Source: Equatable {
        let ca: PEMFile
        private(set) var certificate: PEMFile?
        private(set) var key: PEMFile?

        init(_ files: CertificateFiles) throws(TLSError) {
            ca = try PEMFile(files.ca)
            if let own: CertificateFiles.Pair = files.own {
                certificate = try PEMFile(own.certificate)
                key = try PEMFile(own.key)
            }
        }
    }

    let source: Source
    let authorities: TrustedAuthorities
    /// The endpoint's own certificate first; empty if it has none.
    let own: [NIOSSLCertificate]
    let chain: [CertificateSummary]
    let client: NIOSSLContext
    /// For hosts that `PeerVerification` matches itself.
    let clientWithoutHostCheck: NIOSSLContext
    let grpcServer: NIOSSLContext
    /// For HTTP/1.1 and Redis, which need no ALPN.
    let server: NIOSSLContext

    init(_ source: Source, verifier: CertificateVerifier) throws(TLSError) {
        authorities = try TrustedAuthorities(source.ca, verifier: verifier)
        own = try source.certificate?.certificates() ?? []
        let path: String = source.certificate?.path ?? source.ca.path
        self.source = source
        chain = own.map(CertificateSummary.init)
        if let problem: String = chain.first?.validityProblem() {
            throw TLSError("the certificate in \(path) \(problem)")
        }

        var configuration: TLSConfiguration = Self.baseConfiguration
        configuration.trustRoots = .certificates(authorities.roots)
        configuration.certificateChain = own.map { .certificate($0) }
        if let key: PEMFile = source.key { configuration.privateKey = .privateKey(try key.privateKey()) }
        do {
            configuration.applicationProtocols = ["h2"]
            client = try NIOSSLContext(configuration: configuration)
            configuration.certificateVerification = .noHostnameVerification
            clientWithoutHostCheck = try NIOSSLContext(configuration: configuration)
            configuration.certificateVerification = .optionalVerification
            grpcServer = try NIOSSLContext(configuration: configuration)
            configuration.applicationProtocols = []
            // Browsers would otherwise offer the user every certificate that they hold.
            configuration.sendCANameList = true
            server = try NIOSSLContext(configuration: configuration)
        } catch NIOSSLError.failedToLoadPrivateKey {
            throw TLSError("the key in \(source.key?.path ?? "") does not match the first certificate in \(path)")
        } catch {
            throw TLSError("can't use \(path): \(error)")
        }
    }

    private static var baseConfiguration: TLSConfiguration {
        var configuration: TLSConfiguration = .makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        configuration.cipherSuites = "ECDHE+AESGCM:ECDHE+CHACHA20"
        // The default list lacks P-521 and Ed25519, and includes SHA-1.
        configuration.verifySignatureAlgorithms = [
            .ecdsaSecp256R1Sha256, .ecdsaSecp384R1Sha384, .ecdsaSecp521R1Sha512, .ed25519, .rsaPssRsaeSha256,
            .rsaPssRsaeSha384, .rsaPssRsaeSha512, .rsaPkcs1Sha256, .rsaPkcs1Sha384, .rsaPkcs1Sha512,
        ]
        // An evicted or dead peer must not keep its descriptor by withholding close_notify.
        configuration.shutdownTimeout = .zero
        return configuration
    }

    var isNode: Bool { chain.first?.identity == .node }

    /// Whether all CAs come from `flotilla cert`, which issues no intermediates.
    var isGenerated: Bool {
        own.count <= 1
            && authorities.summaries.allSatisfy {
                $0.commonName?.hasPrefix(CertificateSummary.generatedCAPrefix) == true
            }
    }

    /// An expired CA counts only if the endpoint's own chain depends on it.
    var expiryProblem: String? {
        guard let path = source.certificate?.path,
            (chain + authorities.summaries).contains(where: { $0.validityProblem() != nil })
        else { return nil }
        if CertificateSummary.now > authorities.lastExpiry {
            return "the CA in \(source.ca.path) has expired; renew it"
        }
        let problem =
            authorities.canVerify ? authorities.problem(with: own, for: .serverAuth) : chain.first?.validityProblem()
        return problem.map { "the certificate in \(path) \($0)" }
    }

    /// At most one for each file.
    func expiryWarnings(at now: Int) -> [String] {
        [(source.certificate?.path ?? "", chain), (source.ca.path, authorities.summaries)].compactMap { path, list in
            list.first { $0.expiresSoon(at: now) }.map {
                "a certificate in \(path) " + ($0.validityProblem(at: now) ?? "expires on \($0.expiryText); renew it")
            }
        }
    }

    /// Runs a handshake with itself in memory, so that the certificate meets the same verifier as at a peer.
    func validate(asNodeAt endpoint: Address) throws(TLSError) {
        let subject: String = "the certificate in \(source.certificate?.path ?? "")"
        guard isNode else { throw TLSError("\(subject) \(HandshakeDiagnosis.notANode)") }
        let asServer = PeerVerification(self, dialed: endpoint, subject: subject)
        let asClient = PeerVerification(self, dialed: nil, subject: subject)
        let caller = EmbeddedChannel()
        let listener = EmbeddedChannel(handler: asClient.serverHandler(for: .grpc))
        var running = asServer
        func deliver(_ bytes: ByteBuffer, to channel: EmbeddedChannel) throws {
            running = channel === caller ? asServer : asClient
            try channel.writeInbound(bytes)
            // A custom verifier's result arrives through the event loop.
            channel.embeddedEventLoop.run()
            try channel.throwIfErrorCaught()
        }
        defer {
            for channel in [caller, listener] {
                channel.close(promise: nil)
                channel.embeddedEventLoop.advanceTime(by: .seconds(1))
            }
        }
        do {
            try caller.pipeline.syncOperations.addHandler(asServer.clientHandler())
            let address: SocketAddress =
                try (try? SocketAddress(ipAddress: endpoint.numericHost, port: 0))
                ?? SocketAddress(ipAddress: "0.0.0.0", port: 0)
            for channel in [listener, caller] {
                channel.remoteAddress = address
                channel.connect(to: address, promise: nil)
            }
            while let request: ByteBuffer = try caller.readOutbound() {
                try deliver(request, to: listener)
                while let reply: ByteBuffer = try listener.readOutbound() { try deliver(reply, to: caller) }
            }
        } catch {
            throw TLSError(running.cause(of: error, peer: own.first) ?? "\(subject) can't be used: \(error)")
        }
        if let refusal = asServer.refusal(of: chain.first) { throw TLSError(refusal) }
    }
}
