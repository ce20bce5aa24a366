import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaPlacement
import Keyspace

extension HostOverview {
    func write(as format: OutputFormat) throws {
        guard format != .json else { return try writeJSON(self) }
        let rows = hosts.map { host in
            let engines = Set(host.replicas.compactMap(\.engine)).sorted().joined(separator: ",")
            let replicas = host.replicas.map(\.label).joined(separator: " ")
            return [host.address, host.id, host.zone, host.status.rawValue, engines, replicas].map {
                $0.isEmpty ? "-" : $0
            }
        }
        let problems = hosts.flatMap(\.replicas).compactMap { replica in
            replica.problem.map { "\(replica.address): \($0)" }
        }
        let lines = problems + (activities.isEmpty ? ["placement is complete"] : activities.map(\.line))
        let text =
            tableText(["HOST", "ID", "ZONE", "STATUS", "ENGINE", "REPLICAS (* leader)"], rows)
            + "\n" + lines.joined(separator: "\n") + "\n"
        try StandardOutput.write(TerminalText.escape(Array(text.utf8), keepsLines: true))
    }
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
