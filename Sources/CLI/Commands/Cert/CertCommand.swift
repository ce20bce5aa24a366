import ArgumentParser
import Engines
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaOpenSSL
internal import FlotillaSystem
import FlotillaTLS
import Keyspace

struct CertCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "cert", abstract: "Create and list TLS certificates.",
        discussion: """
            See docs/operations/security.md.

            Example:
              flotilla cert create-ca
              flotilla cert create-node db1.example.com 10.0.0.1
              flotilla cert create-client admin
            """,
        subcommands: [CreateCA.self, CreateNode.self, CreateClient.self, RetireCA.self, List.self])

    static let caDays: Int = 3_650
    static let leafDays: Int = 365
    private static let daysRange: ClosedRange<Int> = 1...36_500

    struct Location: ParsableArguments {
        @Option(
            help: "The certificate directory (default: FLOTILLA_CERTS_DIR, else certs).", transform: ArgumentText.path)
        var certsDir: String?
        @Option(name: [.customShort("w"), .customLong("write-out")], help: "Output format: table or json.")
        var format: OutputFormat = .table

        var directory: CertificateDirectory {
            CertificateDirectory(certsDir ?? environmentValue("FLOTILLA_CERTS_DIR") ?? "certs")
        }

        func validate() throws {
            if certsDir == "" { throw ValidationError("--certs-dir names no directory.") }
            if certsDir == nil { _ = try environmentValue("FLOTILLA_CERTS_DIR").map(ArgumentText.path) }
        }

        func authority() throws -> CertificateAuthority {
            guard CertificateWriter.exists(directory.ca) else {
                throw TLSError("\(directory.path) has no CA; run `flotilla cert create-ca` first")
            }
            return try CertificateAuthority(directory.ca)
        }

        func confirm(_ paths: [String]) throws {
            if format == .json { return try confirmJSON(["files": paths]) }
            try StandardOutput.confirm("wrote " + paths.joined(separator: ", "))
        }
    }

    struct Leaf: ParsableArguments {
        @OptionGroup var location: Location
        @Option(help: "Days of validity, 1 to 36500; limited by the CA's expiry.") var days: Int = CertCommand.leafDays
        @Option(help: "Write to this directory instead, with a copy of ca.crt.", transform: ArgumentText.path)
        var out: String?
        @Flag(help: "Replace an existing certificate and key.") var overwrite: Bool = false

        var target: CertificateDirectory { out.map { CertificateDirectory($0) } ?? location.directory }

        func validate() throws {
            try require("--days", days, in: CertCommand.daysRange)
            if out == "" { throw ValidationError("--out names no directory.") }
        }

        func save(_ issued: CertificateAuthority.Issued, as files: CertificateFiles.Pair) throws {
            guard overwrite || !CertificateWriter.exists(files) else {
                throw TLSError("\(files.certificate) or its key already exists; give --overwrite to replace them")
            }
            var written: [String] = [files.certificate, files.key]
            let bundle: String = try CertificateAuthority.bundle(at: location.directory.ca.certificate)
            let present: String? = try? CertificateAuthority.bundle(at: target.ca.certificate)
            if present != bundle {
                guard overwrite || present == nil else {
                    throw TLSError("\(target.ca.certificate) holds other CAs; give --overwrite to replace it")
                }
                try CertificateWriter.save(certificates: bundle, as: target.ca.certificate)
                written.append(target.ca.certificate)
            }
            try CertificateWriter.save(issued, as: files)
            try location.confirm(written)
        }
    }

    struct CreateCA: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "create-ca", abstract: "Create a certificate authority: ca.crt and ca.key.")
        @OptionGroup var location: Location
        @Option(help: "Days of validity, 1 to 36500.") var days: Int = CertCommand.caDays
        @Flag(help: "Add a new CA to ca.crt and replace ca.key. Existing certificates stay valid until retire-ca.")
        var rotate: Bool = false

        func validate() throws { try require("--days", days, in: CertCommand.daysRange) }

        func run() throws {
            let files: CertificateFiles.Pair = location.directory.ca
            guard rotate || !CertificateWriter.exists(files) else {
                throw TLSError("\(location.directory.path) already has a CA; give --rotate to add its successor")
            }
            var issued: CertificateAuthority.Issued = try CertificateAuthority.create(days: days)
            if rotate { issued.certificate += try CertificateAuthority.bundle(at: files.certificate) }
            try CertificateWriter.save(issued, as: files)
            try location.confirm([files.certificate, files.key])
        }
    }

    struct CreateNode: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "create-node", abstract: "Create a node certificate: node.crt and node.key.")
        @OptionGroup var leaf: Leaf
        @Argument(help: "Every host name and IP address under which the node is reached.") var hosts: [String]

        private var names: [String] { hosts.flatMap { commaList($0) } }

        func validate() throws {
            if names.isEmpty { throw ValidationError("Give at least one host name or IP address.") }
        }

        func run() throws {
            try leaf.save(leaf.location.authority().issueNode(hosts: names, days: leaf.days), as: leaf.target.node)
        }
    }

    struct CreateClient: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "create-client", abstract: "Create a user's certificate: client.USER.crt and client.USER.key.")
        @OptionGroup var leaf: Leaf
        @Argument(help: "The user's name.", transform: ArgumentText.plain) var user: String

        func run() throws {
            try leaf.save(
                leaf.location.authority().issueClient(user: user, days: leaf.days), as: leaf.target.client(user))
        }
    }

    struct RetireCA: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "retire-ca", abstract: "End a CA rotation: keep only the CA of ca.key in ca.crt.",
            discussion: "Reissue all node and client certificates first. The previous file is kept as ca.crt.old.")
        @OptionGroup var location: Location

        func run() throws {
            let path: String = location.directory.ca.certificate
            let current: String = try location.authority().certificatePEM
            let bundle: String = try CertificateAuthority.bundle(at: path)
            guard bundle != current else { throw TLSError("\(path) has only one CA; there is nothing to retire") }
            try CertificateWriter.save(certificates: bundle, as: path + ".old")
            try CertificateWriter.save(certificates: current, as: path)
            try location.confirm([path, path + ".old"])
        }
    }

    struct List: ParsableCommand {
        private struct Row: Encodable {
            var file: String
            var kind: String = ""
            var name: String = ""
            var hosts: [String] = []
            var expires: String = ""
            var status: String
        }

        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "list", abstract: "Print the certificates in a directory, with their hosts and expiry.")
        @OptionGroup var location: Location

        func run() throws {
            guard let names: [String] = directoryEntries(location.directory.path) else {
                throw TLSError("\(location.directory.path) is not a readable directory; give --certs-dir")
            }
            let rows: [Row] = names.filter { $0.hasSuffix(".crt") }.sorted().flatMap(rows(in:))
            if location.format == .json { return try writeJSON(rows) }
            let cells: [[String]] = rows.map { row in
                [row.file, row.kind, row.name, row.hosts.joined(separator: ","), row.expires, row.status]
                    .map { String(decoding: TerminalText.escape(Array($0.utf8)), as: UTF8.self) }
            }
            try StandardOutput.write(tableText(["FILE", "KIND", "NAME", "HOSTS", "EXPIRES", "STATUS"], cells))
        }

        private func rows(in file: String) -> [Row] {
            do throws(TLSError) {
                return try CertificateSummary.read("\(location.directory.path)/\(file)").map { certificate in
                    Row(
                        file: file, kind: certificate.isCA ? "ca" : certificate.identity == .node ? "node" : "client",
                        name: certificate.commonName ?? "", hosts: certificate.hosts, expires: certificate.expiryText,
                        status: certificate.validityProblem() ?? (certificate.expiresSoon() ? "expires soon" : "ok"))
                }
            } catch {
                return [Row(file: file, status: error.description)]
            }
        }
    }
}
