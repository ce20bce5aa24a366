import FlotillaOpenSSL
import FlotillaTLS
import FoundationEssentials
import Keyspace
import NIOCore
import NIOEmbedded
import Testing

@Suite final class HandshakeTests {
    private let directory = CertificateDirectory("\(FileManager.default.temporaryDirectory.path)/tls-\(UUID())")

    init() throws {
        try FileManager.default.createDirectory(atPath: directory.path, withIntermediateDirectories: true)
        try save(CertificateAuthority.create(days: 1_000), directory.ca)
        let authority = try CertificateAuthority(directory.ca)
        try save(authority.issueNode(hosts: ["db1"], days: 365), directory.node)
        try save(authority.issueClient(user: "db1", days: 4), directory.client("db1"))
    }

    deinit { try? FileManager.default.removeItem(atPath: directory.path) }

    private func save(_ issued: CertificateAuthority.Issued, _ files: CertificateFiles.Pair) throws {
        try issued.certificate.write(toFile: files.certificate, atomically: false, encoding: .utf8)
        try issued.key.write(toFile: files.key, atomically: false, encoding: .utf8)
    }

    private func store(_ own: CertificateFiles.Pair?) throws -> CertificateStore {
        try CertificateStore(CertificateFiles(ca: directory.ca.certificate, own: own), verifier: .openSSL)
    }

    private func identity(
        of own: CertificateFiles.Pair?, at host: String = "db1", serving: CertificateFiles.Pair? = nil
    )
        throws -> ConnectionIdentity
    {
        try handshake(from: store(own), to: store(serving ?? directory.node), at: host)
    }

    @Test func theCertificateDecidesTheIdentity() throws {
        #expect(try identity(of: nil) == .anonymous)
        #expect(try identity(of: directory.client("db1")) == .client("db1"))
        #expect(try identity(of: directory.node) == .node)
    }

    @Test func theHostNameIsVerified() {
        let error = #expect(throws: TLSError.self) { try self.identity(of: nil, at: "db2") }
        #expect(error?.description.hasSuffix("not valid for the host db2; it names db1") == true)
    }

    @Test func aUserNamedLikeAHostCannotServe() {
        #expect(throws: TLSError.self) { try self.identity(of: nil, serving: self.directory.client("db1")) }
    }

    @Test func theOldestUnfinishedHandshakeIsEvicted() throws {
        let tls = ServerTLS(try store(directory.node), mode: .require)
        let channels = try (0...1_024).map { _ in try channel { try tls.secure($0, for: .redis) } }
        defer { close(channels) }
        for channel in channels { try channel.writeInbound(ByteBuffer(bytes: [0x16])) }
        #expect(channels.indices.filter { !channels[$0].isActive } == [0])
    }

    @Test func refusedPlaintextIsBoundedInBytes() throws {
        let server = try channel { try ServerTLS(store(directory.node), mode: .require).secure($0, for: .grpc) }
        defer { close([server]) }
        try server.writeInbound(ByteBuffer(repeating: 0x50, count: 64 << 10))
        #expect(server.isActive)
        try server.writeInbound(ByteBuffer(bytes: [0x50]))
        #expect(!server.isActive)
    }

    @Test func theExpiryWarningScalesWithTheLifetime() throws {
        for (files, days) in [(directory.node, 30), (directory.client("db1"), 1)] {
            let certificate = try CertificateSummary.read(files.certificate)[0]
            #expect(certificate.expiresSoon(at: certificate.notAfter - days * 86_400 + 3_600))
            #expect(!certificate.expiresSoon(at: certificate.notAfter - days * 86_400 - 3_600))
        }
    }

    @Test func credentialsAreEncodedButNotPrinted() throws {
        let security = try OutgoingSecurity(store(nil)).authenticating(user: "ann", password: Array("pw".utf8))
        #expect(security.authorization == "Basic YW5uOnB3")
        #expect(!"\(security)".contains("YW5uOnB3"))
    }
}
