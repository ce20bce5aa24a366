package import ArgumentParser
package import Client
package import FlotillaCommandSupport
package import FlotillaHost
internal import FlotillaInspect
internal import FlotillaSystem
import FoundationEssentials

package struct ClusterOptions: ParsableArguments {
    /// In seconds.
    package static let defaultTimeout: Double = 10

    @Option(help: endpointsHelp) package var endpoints: String?

    @Option(name: [.customShort("w"), .customLong("write-out")], help: "Output format: table or json.")
    package var format: OutputFormat = .table

    @Option(help: "Give up after this time, greater than 0 (default: 10s).", transform: Units.seconds)
    package var timeout: Double = Self.defaultTimeout

    @OptionGroup(title: "Security") var credentials: ClientSecurityOptions

    /// Set by `validate`.
    package private(set) var security: ClientSecurity = .plaintext

    private enum CodingKeys: CodingKey { case endpoints, format, timeout, credentials }

    package init() {}

    package mutating func validate() throws {
        security = credentials.security(through: try clusterEndpoints(endpoints))
        try require("--timeout", positiveSeconds: timeout)
    }

    package var addresses: [String] { (try? clusterEndpoints(endpoints)) ?? [] }

    var deadline: Duration { .seconds(min(timeout, ArgumentLimits.waitSecondsMax)) }

    package func makeClient(streamsPerNode: Int = 1, followerReads: Bool = false) -> FlotillaClient {
        var options = FlotillaClient.Options()
        options.deadline = deadline
        options.security = security
        options.streamsPerNode = streamsPerNode
        options.followerReads = followerReads
        // Every run is a session of its own, of which a shard takes so many at a time: let them end soon.
        options.sessionLifetime = .seconds(min(max(60, timeout * 4), 86_400))
        return FlotillaClient(endpoints: addresses, options: options)
    }

    package var probe: ClusterProbe {
        ClusterProbe(endpoints: addresses, deadline: deadline, security: security) { note($0) }
    }

    package func makeController() -> ControllerClient { probe.makeController() }

    package func makeStatusClient() -> StatusClient { probe.makeStatusClient() }
}

extension ClientError {
    package var exitCode: ExitCode {
        switch code {
        case .invalidArgument, .failedPrecondition, .noSpace, .internal: Exit.failed
        case .notFound: Exit.notFound
        case .unavailable: Exit.unavailable
        case .outcomeUnknown: Exit.outcomeUnknown
        }
    }
}

/// Runs a verb; an error becomes one line and its exit code.
package func report<Result>(_ body: () async throws(ClientError) -> Result) async throws -> Result {
    do throws(ClientError) { return try await body() } catch {
        note("flotilla: \(error.message)")
        throw error.exitCode
    }
}

/// A value in JSON: bytes that are not UTF-8 go under another name, in Base64.
package struct JSONObject: Encodable {
    private var members: [(String, any Encodable)] = []

    package init() {}

    package mutating func set(_ name: String, _ value: any Encodable) { members.append((name, value)) }

    package mutating func setBytes(_ name: String, _ bytes: [UInt8]) {
        if let text = String(validating: bytes, as: UTF8.self) {
            set(name, text)
        } else {
            set(name + "Base64", Data(bytes).base64EncodedString())
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: BytesKey.self)
        for (name, value) in members { try container.encode(value, forKey: BytesKey(name)) }
    }
}

/// Columns as wide as their widest cell.
package func tableText(_ header: [String], _ rows: [[String]]) -> String {
    let widths = header.indices.map { column in
        max(header[column].count, rows.map { $0.indices.contains(column) ? $0[column].count : 0 }.max() ?? 0)
    }
    var text = ""
    for row in [header] + rows {
        let cells = row.enumerated().map { column, cell in
            column == row.count - 1
                ? cell : cell + String(repeating: " ", count: max(0, widths[column] - cell.count))
        }
        text += cells.joined(separator: "  ") + "\n"
    }
    return text
}
