internal import ArgumentParser
internal import FlotillaCommandSupport
internal import FlotillaOpenSSL
internal import FlotillaOperations
internal import FlotillaSystem
internal import FlotillaTLS

/// The options of `kv import --from`.
struct RedisImportOptions: ParsableArguments {
    private static let systemCAs: String = "/etc/ssl/certs/ca-certificates.crt"
    /// Hosted services use long tokens as passwords.
    private static let passwordBytesMax: Int = 16 << 10

    @Option(help: "The server, or any node of a cluster: redis://HOST[:PORT][/DATABASE], or rediss://… for TLS.")
    var from: String?
    @Option(help: "Log in to Redis as this user.", transform: ArgumentText.plain)
    var fromUser: String?
    @Option(help: "Log in to Redis with the password in this file.", transform: ArgumentText.path)
    var fromPasswordFile: String?
    @Option(
        help: "Trust the CAs in this file (default: SSL_CERT_FILE, else the system's).", transform: ArgumentText.path)
    var fromTlsCa: String?
    @Option(help: "Client certificate file for Redis.", transform: ArgumentText.path)
    var fromTlsCert: String?
    @Option(help: "Client key file for Redis.", transform: ArgumentText.path)
    var fromTlsKey: String?
    @Flag(help: "Afterwards, compare every Redis key with its copy. With --dry-run, only compare.")
    var verify: Bool = false

    private var hasTLSFiles: Bool { [fromTlsCa, fromTlsCert, fromTlsKey].contains { $0 != nil } }

    func validate() throws {
        if from == nil, verify || hasTLSFiles || fromUser != nil || fromPasswordFile != nil {
            throw ValidationError("--verify and the --from-… options need --from redis://HOST:PORT.")
        }
        guard (fromTlsCert == nil) == (fromTlsKey == nil) else {
            throw ValidationError("Give both --from-tls-cert and --from-tls-key.")
        }
    }

    /// Reads the password and certificate files.
    func source(timeout: Duration) throws -> RedisSource {
        let url: RedisURL
        do { url = try RedisURL(from ?? "") } catch { throw ValidationError(error.cause) }
        guard url.usesTLS || !hasTLSFiles else { throw ValidationError("The --from-tls-… options need rediss://.") }
        let user = fromUser.map { Array($0.utf8) } ?? url.user
        let password =
            try fromPasswordFile.map { try PasswordFile.read($0, bytesMax: Self.passwordBytesMax) } ?? url.password
        guard user == nil || password != nil else { throw ValidationError("A Redis user needs --from-password-file.") }
        return RedisSource(
            url: url, credentials: [user, password].compactMap { $0 }, security: url.usesTLS ? try tls() : .plaintext,
            timeout: timeout)
    }

    private func tls() throws -> OutgoingSecurity {
        var files = CertificateFiles(ca: fromTlsCa ?? environmentValue("SSL_CERT_FILE") ?? Self.systemCAs, own: nil)
        if let fromTlsCert, let fromTlsKey { files.own = .init(certificate: fromTlsCert, key: fromTlsKey) }
        return OutgoingSecurity(try CertificateStore(files, verifier: .openSSL))
    }
}
