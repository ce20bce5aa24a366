public import FlotillaTLS
internal import Keyspace
internal import Wire

/// How a client encrypts its connections and identifies itself.
///
///     var options = FlotillaClient.Options()
///     options.security = try ClientSecurity(caFile: "certs/ca.crt").authenticating(user: "ann", password: secret)
///
/// Server certificates and host names are always verified. Changed files apply to new connections within about a
/// second. A failed handshake or a refused identity ends an operation with `failedPrecondition` and the cause.
public struct ClientSecurity: Sendable {
    /// No encryption and no identity.
    public static let plaintext: ClientSecurity = ClientSecurity(OutgoingSecurity.plaintext, usesTunnels: true)

    private(set) var outgoing: OutgoingSecurity
    private(set) var routes: ClientRoutes?
    /// False in a server, which must notice the peers that it cannot reach itself.
    private var usesTunnels: Bool = true

    package init(_ outgoing: OutgoingSecurity, usesTunnels: Bool = false) {
        (self.outgoing, self.usesTunnels) = (outgoing, usesTunnels)
    }

    /// Uses TLS with these PEM files. Throws `invalidArgument` if one is unreadable, expired or mismatched.
    ///
    /// - Parameters:
    ///   - caFile: the CA certificates to trust. The system's are not used.
    ///   - certificateFile: a client certificate whose common name is the user, followed by any intermediates.
    ///   - keyFile: the certificate's unencrypted key.
    public init(caFile: String, certificateFile: String? = nil, keyFile: String? = nil) throws(ClientError) {
        try self.init(caFile: caFile, certificateFile: certificateFile, keyFile: keyFile, verifier: .builtIn)
    }

    /// Uses TLS with these PEM files and a chosen verifier. Import `FlotillaOpenSSL` and pass `.openSSL` if the
    /// cluster's CAs use RSA-PSS or name constraints.
    public init(
        caFile: String, certificateFile: String? = nil, keyFile: String? = nil, verifier: CertificateVerifier
    ) throws(ClientError) {
        var files: CertificateFiles = CertificateFiles(ca: caFile, own: nil)
        if let certificateFile, let keyFile {
            files.own = CertificateFiles.Pair(certificate: certificateFile, key: keyFile)
        } else if certificateFile != nil || keyFile != nil {
            throw ClientError(.invalidArgument, "a client certificate needs both a certificate file and a key file")
        }
        do throws(TLSError) { outgoing = OutgoingSecurity(try CertificateStore(files, verifier: verifier)) } catch {
            throw ClientError(.invalidArgument, error.description)
        }
    }

    /// Uses TLS with `ca.crt`, `client.USER.crt` and `client.USER.key`, as `flotilla cert` writes them.
    public init(certsDirectory: String, user: String) throws(ClientError) {
        let directory: CertificateDirectory = CertificateDirectory(certsDirectory)
        let own: CertificateFiles.Pair = directory.client(user)
        try self.init(caFile: directory.ca.certificate, certificateFile: own.certificate, keyFile: own.key)
    }

    /// Whether connections are encrypted.
    public var usesTLS: Bool { outgoing.usesTLS }

    /// Returns a copy that sends these credentials with every call. Throws `invalidArgument` without TLS.
    public func authenticating(user: String, password: String) throws(ClientError) -> ClientSecurity {
        try authenticating(user: user, password: Array(password.utf8))
    }

    package func authenticating(user: String, password: [UInt8]) throws(ClientError) -> ClientSecurity {
        var copy = self
        do throws(TLSError) { copy.outgoing = try outgoing.authenticating(user: user, password: password) } catch {
            throw ClientError(.invalidArgument, error.description)
        }
        return copy
    }

    /// Returns a copy whose connections go through these hosts if they cannot reach a replica directly.
    ///
    /// `FlotillaClient` and `ControllerClient` do this by themselves with their endpoints. Call it for a `StatusClient`
    /// or an `ExportClient`, or to give a server name.
    ///
    /// - Parameter serverName: the name to verify in the certificates of `endpoints`, such as `db1` for a port that is
    ///   forwarded to `localhost`. Other addresses are always verified by their own names.
    public func connecting(through endpoints: [String], serverName: String? = nil) -> ClientSecurity {
        var copy = self
        copy.routes = ClientRoutes(endpoints: endpoints.compactMap { Address(toCall: $0) }, serverName: serverName)
        return copy
    }

    /// Keeps the hosts that the caller has chosen.
    package func connecting(byDefaultThrough endpoints: [String]) -> ClientSecurity {
        usesTunnels && routes == nil ? connecting(through: endpoints) : self
    }

    func makeConnectionPool() -> ConnectionPool { ConnectionPool(security: outgoing, routes: routes) }
}
