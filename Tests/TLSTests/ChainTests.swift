import FlotillaOpenSSL
import FlotillaTLS
import Foundation
import Keyspace
import Testing

/// Chains of an external PKI, issued with the openssl program.
@Suite final class ChainTests {
    private static let verifiers: [CertificateVerifier] = [.builtIn, .openSSL]
    private static let ca = "basicConstraints=critical,CA:true"
    private static let constrained = ca + "\nnameConstraints=critical,permitted;DNS:example.com"
    private let path = "\(FileManager.default.temporaryDirectory.path)/chains-\(UUID())"

    init() throws { try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true) }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    private func shell(_ script: String) throws {
        let process = try Process.run(URL(filePath: "/bin/sh"), arguments: ["-ec", "cd \"$0\"; \(script)", path])
        process.waitUntilExit()
        try #require(process.terminationStatus == 0, "\(script)")
    }

    /// Appends to NAME.crt, and keeps an existing key. With 0 days, the certificate has expired on return.
    private func issue(_ name: String, _ extensions: String, by issuer: String? = nil, days: Int = 9) throws {
        let signer = issuer.map { "-CA \($0).crt -CAkey \($0).key -force_pubkey" } ?? "-key"
        try shell(
            """
            [ -f \(name).key ] || openssl ecparam -genkey -noout -name prime256v1 -out \(name).key
            openssl pkey -in \(name).key -pubout -out \(name).pub
            echo '\(extensions)' >extensions
            openssl x509 -new -subj /CN=\(name) -days \(days) -extfile extensions \
                \(signer) \(name).\(issuer == nil ? "key" : "pub") >>\(name).crt
            [ \(days) != 0 ] || sleep 1
            """)
    }

    private func issueNode(by issuer: String, host: String = "db1") throws {
        try issue("flotilla-node", "extendedKeyUsage=serverAuth,clientAuth\nsubjectAltName=DNS:\(host)", by: issuer)
    }

    private func store(_ ca: String, _ verifier: CertificateVerifier) throws -> CertificateStore {
        let own = CertificateFiles.Pair(certificate: "\(path)/flotilla-node.crt", key: "\(path)/flotilla-node.key")
        return try CertificateStore(CertificateFiles(ca: "\(path)/\(ca).crt", own: own), verifier: verifier)
    }

    private func connects(trusting cas: String, _ verifier: CertificateVerifier, host: String = "db1") throws -> Bool {
        try shell("for name in \(cas); do cat $name.crt; done >trusted.crt")
        let store = try store("trusted", verifier)
        do { return try handshake(from: store, to: store, at: host) == .node } catch is TLSError { return false }
    }

    @Test(arguments: verifiers) func anIntermediateCanBeTheOnlyCA(verifier: CertificateVerifier) throws {
        try issue("root", Self.ca)
        for name in ["middle", "sibling"] { try issue(name, Self.ca, by: "root") }
        try issueNode(by: "middle")
        #expect(try connects(trusting: "middle", verifier))
        #expect(try connects(trusting: "root middle", verifier))
        #expect(try !connects(trusting: "middle", verifier, host: "db2"))
        try shell("cat middle.crt root.crt >>flotilla-node.crt")
        #expect(try connects(trusting: "middle", verifier))
        #expect(try !connects(trusting: "sibling", verifier))
    }

    @Test(arguments: verifiers) func aRenewedRootMayFollowItsExpiredCopy(verifier: CertificateVerifier) throws {
        for days in [0, 9] { try issue("root", Self.ca, days: days) }
        try issueNode(by: "root")
        #expect(try connects(trusting: "root", verifier))
        #expect(try store("root", verifier).status.caExpiry > CertificateSummary.now)
    }

    @Test(arguments: verifiers) func aListedRootStillConstrainsItsIntermediate(verifier: CertificateVerifier) throws {
        try issue("root", Self.constrained)
        try issue("middle", Self.ca, by: "root")
        try issueNode(by: "middle")
        #expect(try !connects(trusting: "middle root", verifier))
    }

    @Test(
        arguments: verifiers,
        [
            (ca, 0), (constrained, 9), (ca + "\nextendedKeyUsage=emailProtection", 9),
            (ca + "\nkeyUsage=digitalSignature", 9), ("basicConstraints=CA:false", 9),
        ])
    func anIntermediateAnchorKeepsItsRestrictions(verifier: CertificateVerifier, anchor: (String, Int)) throws {
        for name in ["root", "unrelated"] { try issue(name, Self.ca) }
        try issue("middle", anchor.0, by: "root", days: anchor.1)
        try issueNode(by: "middle")
        #expect(try !connects(trusting: "unrelated middle", verifier))
    }

    @Test(arguments: verifiers, ["subjectKeyIdentifier=hash", ca + ",pathlen:0", ca + "\nextendedKeyUsage=serverAuth"])
    func aTrustedRootIsNotRestrictedByItsOwnExtensions(verifier: CertificateVerifier, root: String) throws {
        try issue("root", root)
        try issue("unrelated", Self.ca)
        try issue("middle", Self.ca, by: "root")
        try issueNode(by: "middle")
        try shell("cat middle.crt root.crt >>flotilla-node.crt")
        #expect(try connects(trusting: "root", verifier))
        #expect(try !connects(trusting: "unrelated", verifier))
    }

    @Test(arguments: verifiers) func hostsWithUnderscoresAreMatched(verifier: CertificateVerifier) throws {
        for name in ["root", "unrelated"] { try issue(name, Self.ca) }
        try issueNode(by: "root", host: "db_1,DNS:*.my_net")
        let valid = ["db_1", "DB_1.", "a.my_net"]
        let hosts = valid + ["db_2", "db_1.x", "my_net", "a.b.my_net", "db1"]
        #expect(try hosts.filter { try connects(trusting: "root", verifier, host: $0) } == valid)
        #expect(try !connects(trusting: "unrelated", verifier, host: "db_1"))
    }
}
