import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaPlacement
internal import FlotillaSystem
import Keyspace

extension HostOverview {
    private struct Report: Encodable {
        let overview: HostOverview
        let problems: [HealthProblem]?

        func encode(to encoder: any Encoder) throws {
            enum Key: CodingKey { case problems }
            try overview.encode(to: encoder)
            var container = encoder.container(keyedBy: Key.self)
            try container.encodeIfPresent(problems, forKey: .problems)
        }
    }

    func write(as format: OutputFormat, problems: [HealthProblem]? = nil) throws {
        guard format != .json else { return try writeJSON(Report(overview: self, problems: problems)) }
        let rows = hosts.map { host in
            [host.address, host.id, host.zone, host.status.rawValue, host.replicas.engines, host.replicas.labels].map {
                $0.isEmpty ? "-" : $0
            }
        }
        // The activities include the waits.
        let others = (problems ?? []).filter { $0.kind != .placementWaiting }.map(\.text).joined()
        let lines = activities.isEmpty ? ["placement is complete"] : activities.map(\.line)
        let text =
            tableText(["HOST", "ID", "ZONE", "STATUS", "ENGINE", "REPLICAS (* leader)"], rows)
            + "\n" + lines.joined(separator: "\n") + "\n" + others
        try StandardOutput.write(TerminalText.escape(Array(text.utf8), keepsLines: true))
    }
}

extension [HostOverview.Replica] {
    var engines: String { Set(compactMap(\.engine)).sorted().joined(separator: ",") }
    var labels: String { map(\.label).joined(separator: " ") }
}

extension HostOverview.Replica {
    fileprivate var label: String {
        (groupId == .controller ? "controller" : "\(groupId)") + (leader ? "*" : "")
            + (state == .member ? "" : "(\(state))")
    }
}

extension HostOverview.Activity {
    var line: String { "\(subject)\(waiting ? " waits" : ""): \(text)" }
}
