import ArgumentParser
import Bytes
import Client
import Engines
import FlotillaCommandSupport
import FlotillaHost
import FlotillaInspect
import FlotillaInspectCommands
internal import FlotillaSystem
import Keyspace
import RaftLog

/// `flotilla group recover`.
struct RecoverCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "recover",
        abstract: "Recover a group or the controller from one node after a permanent loss of quorum.",
        discussion: """
            Without --force-new-membership, reports the stopped node's state and the possible data loss, and \
            changes nothing.

            With the flag, the node becomes the only member and commits its whole log. Writes that it never \
            received are lost. Start it as before, then add nodes with `flotilla group member add`. Delete the \
            other nodes' directories before restarting them, or they could elect a second leader. It refuses while \
            another member runs.

            On a host, use `flotilla host recover`.
            """)

    @Option(help: "The stopped node's directory.", transform: ArgumentText.path) var db: String
    @Flag(help: "Make the node the only member. Acknowledged writes may be lost.") var forceNewMembership: Bool = false
    @Flag(help: "Serve damaged shards as they are. Their keys may be missing or wrong.") var acceptDamage: Bool =
        false
    @OptionGroup var peers: LostPeerOptions

    func run() async throws {
        let recovery = try reportEngine { () throws(EngineError) in
            let recovery = try ForcedRecovery(db)
            if let refusal = recovery.refusal { throw EngineError.mismatch(refusal) }
            return recovery
        }
        // Before anything is changed: what may be lost must have been said.
        if recovery.unfinished == nil {
            try StandardOutput.writeLine(RecoveryText.report(recovery).joined(separator: "\n"))
        }
        guard try await confirmLoss(recovery) else {
            note("flotilla: nothing was changed")
            throw Exit.failed
        }
        guard forceNewMembership else {
            note("flotilla: nothing was changed; to make this node the only member, repeat with --force-new-membership")
            throw Exit.failed
        }
        let done = try reportEngine { () throws(EngineError) in try recovery.force(acceptsDamage: acceptDamage) }
        try StandardOutput.confirm(RecoveryText.done(recovery, done).joined(separator: "\n"))
    }

    private func confirmLoss(_ recovery: ForcedRecovery) async throws -> Bool {
        // Such a directory is recovered only to be read, beside its running group.
        if StoppedHost.hasSetAside(db) { return true }
        let identity = recovery.identity
        return try await peers.confirmLoss(
            of: recovery.group.lost.map(\.address), probe: { await $0.probeNode(at: $1, timeout: $2) },
            isServing: { status in
                // A node on an empty directory knows no members, and a host has none of its own.
                status.gid == identity.groupId && !status.members.isEmpty && status.engine != NodeStatus.gatewayEngine
                    && identity.clusterId.map { $0 == status.clusterID.hexadecimal } != false
            })
    }
}
