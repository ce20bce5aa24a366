import ArgumentParser
import Client
import Engines
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaInspect
import FlotillaInspectCommands
import FlotillaPlacement
internal import FlotillaSystem
import Keyspace
import RaftLog

struct HostRecoverCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "recover", abstract: "Recover a stopped host's groups after a permanent loss of quorum.",
        discussion: """
            Run it on each surviving host. Without --force-new-membership, it reports the possible data loss and \
            changes nothing. It skips groups that keep a quorum, and refuses while a lost host still serves the \
            cluster.

            Example: flotilla host recover --data-dir data --lost db2:5000,db3:5000
            """)

    @Option(help: "The stopped host's data directory.", transform: ArgumentText.path)
    var dataDir: String = "flotilla-host"
    @Option(help: "The addresses, names or IDs of all lost hosts, separated by commas.") var lost: String
    @Flag(help: "Make this host's replicas the only members. Acknowledged writes may be lost.")
    var forceNewMembership: Bool = false
    @Flag(help: "Serve damaged shards as they are. Their keys may be missing or wrong.")
    var acceptDamage: Bool = false
    @OptionGroup var peers: LostPeerOptions

    func validate() throws { if commaList(lost).isEmpty { throw ValidationError("--lost names no host.") } }

    func run() async throws {
        do {
            let host = try StoppedHost(dataDir)
            defer { withExtendedLifetime(host) {} }
            let plan = try HostRecovery(on: host.id, lost: commaList(lost), in: host.registry)
            let areLost = try await peers.confirmLoss(
                of: plan.lostAddresses, probe: { await $0.probeHost(at: $1, timeout: $2) }, isServing: plan.isServing)
            guard areLost else {
                note("flotilla: nothing was changed")
                throw Exit.failed
            }
            try recover(host, plan)
        } catch let error as KvError {
            throw ValidationError(error.message)
        } catch let error as EngineError {
            note("flotilla: \(error.sentence)")
            throw error.exitCode
        }
    }

    private func recover(_ host: StoppedHost, _ plan: HostRecovery) throws {
        var chosen: [ForcedRecovery] = []
        var remaining = plan.lostGroups.map(Self.remedy)
        for replica in plan.replicas {
            do {
                if let recovery = try examine(replica, at: host.path(of: replica), plan) { chosen.append(recovery) }
            } catch EngineError.corruption(let place) where !place.contains("backup") {
                remaining.append(
                    "\(replica.name) is damaged: \(place); restore a backup with `flotilla init --from DIR`")
            } catch let error as EngineError { remaining.append("\(replica.name) is not recovered: \(error)") }
        }
        for recovery in chosen where forceNewMembership {
            _ = try recovery.force(acceptsDamage: acceptDamage)
            try StandardOutput.confirm("\(recovery.directory.path) is the only member of its group now")
        }
        for text in remaining { note("flotilla: \(text)") }
        if !forceNewMembership, !chosen.isEmpty {
            if !plan.otherHosts.isEmpty {
                note(
                    "flotilla: first compare the reports of \(plan.otherHosts.joined(separator: ", ")); if one has a "
                        + "more recent log of a group above and does not list this host's replica, move that "
                        + "replica's directory away, because it was replaced")
            }
            note("flotilla: nothing was changed; to accept the loss, repeat with --force-new-membership")
            throw Exit.failed
        }
        guard remaining.isEmpty else { throw Exit.failed }
        note(
            "Start the surviving hosts, and then add new ones. Keep the lost hosts stopped until `flotilla host list` "
                + "shows them without replicas.")
    }

    /// Prints the replica's state. Returns `nil` if it needs no recovery.
    private func examine(_ replica: ManagedReplica, at path: String, _ plan: HostRecovery) throws -> ForcedRecovery? {
        let recovery = try ForcedRecovery(path)
        if recovery.unfinished != nil { return recovery }
        let memberships = [recovery.group.rows.membership, recovery.group.finalMembership].map { membership in
            membership.voters.reduce(into: [UInt64: String]()) { $0[$1.rawValue] = membership[$1]?.address }
        }
        let verdict = plan.verdict(on: replica, memberships: memberships)
        guard verdict != .keepsQuorum else {
            try StandardOutput.writeLine(
                "\(path): its group has a quorum without the lost hosts; its log ends at \(recovery.group.last), "
                    + "with the voters \(Set(memberships.flatMap(\.values)).sorted().joined(separator: ", "))")
            return nil
        }
        if let refusal = recovery.refusal { throw EngineError.mismatch(refusal) }
        try StandardOutput.writeLine(RecoveryText.report(recovery).joined(separator: "\n"))
        if case .otherSurvivors(let others) = verdict {
            throw EngineError.mismatch(
                "other voters survive at \(others.joined(separator: ", ")); only if this one has the most recent log, "
                    + "run `flotilla group recover --db \(path.shellWord) --force-new-membership`")
        }
        try recovery.check(acceptsDamage: acceptDamage)
        return recovery
    }

    private static func remedy(forLost group: ManagedGroup) -> String {
        group.gid == .controller
            ? "the controller has no surviving replica; restore a backup with `flotilla init --from DIR`"
            : "\(group.name) has no surviving replica; once the hosts run, accept the loss with "
                + "`flotilla controller give-up \(group.gid) --lose-data`"
    }
}
