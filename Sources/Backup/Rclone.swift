internal import Engines
internal import FlotillaSystem
internal import FoundationEssentials

/// Access to S3. The endpoint and keys are required and rclone's configuration file is ignored, so it never contacts a
/// default endpoint or an instance metadata service.
struct Rclone: Sendable {
    /// Other variables could make rclone skip files or print secrets.
    private static let inherited: Set<String> = [
        "PATH", "HOME", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE", "SSL_CERT_DIR", "RCLONE_BWLIMIT",
    ]
    private static let flags: [String] = [
        "--config=", "--quiet", "--log-format=", "--retries=2", "--low-level-retries=3", "--contimeout=10s",
        "--timeout=2m", "--s3-env-auth=false", "--s3-no-check-bucket", "--transfers=16",
        // Uploads are read back instead. An ETag need not be an MD5, and a HEAD for a version needs another permission.
        "--ignore-checksum", "--s3-no-head",
    ]

    private let tool: BackupTool
    private let secrets: [String]

    init(environment: [String: String] = ProcessInfo.processInfo.environment) throws {
        func value(_ name: String) throws -> String? {
            let file = try environment[name + "_FILE"].flatMap { $0.isEmpty ? nil : try readFile($0, limit: 16 << 10) }
            let text = SecretText.decode(file ?? Array(environment[name, default: ""].utf8))
            // No key, token, region or URL has white space, so an editor has added it.
            return String(decoding: text, as: UTF8.self).split(whereSeparator: \.isWhitespace).first.map(String.init)
        }
        func required(_ name: String) throws -> String {
            if let text = try value(name) { return text }
            throw BackupError("S3 needs \(name) or \(name)_FILE in the environment")
        }
        let endpoint = try required("AWS_ENDPOINT_URL")
        guard let url = URL(string: endpoint), ["http", "https"].contains(url.scheme), url.host()?.isEmpty == false,
            !endpoint.contains(where: "@?".contains)
        else { throw BackupError("AWS_ENDPOINT_URL must be an http:// or https:// URL without credentials") }
        let keys = try [
            "RCLONE_S3_ACCESS_KEY_ID": required("AWS_ACCESS_KEY_ID"),
            "RCLONE_S3_SECRET_ACCESS_KEY": required("AWS_SECRET_ACCESS_KEY"),
            "RCLONE_S3_SESSION_TOKEN": value("AWS_SESSION_TOKEN"),
        ].compactMapValues { $0 }
        var variables = environment.filter {
            Self.inherited.contains($0.key.uppercased()) || $0.key.hasPrefix("RCLONE_S3_")
        }
        variables["RCLONE_S3_PROVIDER"] = environment["RCLONE_S3_PROVIDER"] ?? "Other"
        variables["RCLONE_S3_ENDPOINT"] = endpoint
        variables["RCLONE_S3_REGION"] = try value("AWS_REGION") ?? environment["RCLONE_S3_REGION"]
        variables["AWS_EC2_METADATA_DISABLED"] = "true"
        tool = BackupTool(name: "rclone", program: "rclone", environment: variables.merging(keys) { $1 })
        secrets = keys.values.sorted { $0.count > $1.count }
    }

    /// Runs a command on these files below its source. Those that do not exist are left out.
    @discardableResult
    func run(_ arguments: [String], files: [String], staging: BackupStaging, check: () throws -> Void = {}) throws
        -> [String]
    {
        guard !files.isEmpty else { return [] }
        if let name = files.first(where: { $0.contains(where: \.isNewline) || $0.split(separator: "/").contains("..") })
        {
            throw BackupError("the manifest has the invalid file name \(name.debugDescription)")
        }
        let list = try staging.directory("lists") + "/\(UUID())"
        try writeFile(list, Array(files.joined(separator: "\n").utf8))
        defer { _ = unlinkFile(list) }
        return try run(arguments + ["--no-traverse", "--files-from-raw=\(list)"], check: check)
    }

    @discardableResult
    func run(_ arguments: [String], check: () throws -> Void = {}) throws(BackupError) -> [String] {
        do { return try tool.run(Self.flags + arguments, check: check) } catch {
            guard !"\(error)".hasSuffix("directory not found") else {
                throw BackupError("S3: the bucket does not exist; create it, or correct its name")
            }
            // A server may quote a key, and the controller stores this message.
            throw BackupError(secrets.reduce("S3: \(error)") { $0.replacing($1, with: "[redacted]") })
        }
    }
}
