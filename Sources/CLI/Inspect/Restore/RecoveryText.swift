package import Engines
package import FlotillaInspect
internal import FoundationEssentials
internal import Keyspace
package import RaftLog

extension ForcedRecovery {
    package func force(acceptsDamage: Bool) throws(EngineError) -> RecoveryNote {
        var random = SystemRandomNumberGenerator()
        return try force(
            life: Incarnation(high: random.next(), low: random.next()),
            time: Milliseconds(Date().timeIntervalSince1970 * 1000), acceptsDamage: acceptsDamage)
    }
}

/// What an operator reads before and after a recovery.
package enum RecoveryText {
    package static func report(_ recovery: ForcedRecovery) -> [String] {
        let group = recovery.group
        let rows = group.rows
        var lines = ["\(recovery.directory.path): \(recovery.identity.summary)"]
        lines.append("  applied      \(rows.applied.position) (index@term)")
        lines.append("  log          from \(rows.base.index + 1) to \(group.last)")
        let vote = rows.hardState.vote.map { ", voted for node \($0)" } ?? ", no vote"
        lines.append("  term         \(rows.hardState.term)\(vote)")
        lines.append("  members      \(rows.membership.members.map(describe).joined(separator: "; "))")
        for pending in group.pendingChanges {
            lines.append("  in the log   at \(pending.index), not applied here: \(describe(pending.change))")
        }
        for (number, shards) in recovery.shards.enumerated() {
            lines.append("  \(number == 0 ? "shards      " : "            ") \(shards)")
        }
        lines.append("  removed      \(group.lost.map(describe).joined(separator: "; "))")
        for note in recovery.notes {
            lines.append("  recovered    before, at index \(note.index), \(describe(time: note.time))")
        }
        return lines + losses(recovery)
    }

    private static func losses(_ recovery: ForcedRecovery) -> [String] {
        let group = recovery.group
        let nodes = group.lost.map { "\($0.id)" }.joined(separator: ", ")
        var lines = [
            "Possible effects on data:",
            """
              - Writes that nodes \(nodes) acknowledged and this node never received are lost. Their number is \
            unknown.
            """,
        ]
        if recovery.directory.isOutdated { lines.append("  - This directory is known to lack acknowledged writes.") }
        if group.unapplied.isEmpty {
            lines.append("  - All entries in the log are known to be committed.")
        } else {
            let commands = group.unapplied.count { $0.kind == .command }
            lines.append(
                """
                  - \(counted(group.unapplied.count, "entry")), \(commands) of them commands, from \
                \(group.unapplied[0].index) on, are in the log and not known to be committed. They will be \
                applied, although their clients may have seen an unknown outcome.
                """)
        }
        if let quarantine = recovery.quarantine {
            lines.append(
                "  - \(quarantine.warning(for: recovery.directory.path)). Recovering it needs --accept-damage.")
        } else if let damage = recovery.damage {
            lines.append("  - Unreadable data in \(damage). Recovering it needs --accept-damage.")
        }
        for name in recovery.missing {
            lines.append(
                """
                  - The log activates \(name) (shard/NUMBER/EPOCH), but its data is not here. The shard will not \
                be served; if another surviving node has it, recover that node.
                """)
        }
        if recovery.identity.role == "group" {
            lines.append(
                """
                  - Migration steps recorded only on the lost nodes are lost. Compare the shards above with \
                `flotilla controller query` before clients write.
                """)
        } else {
            lines.append("  - Config numbers above this node's may have been seen by groups and clients already.")
        }
        lines.append(
            "If several nodes survive, recover only the one with the most recent log (by term, then index).")
        return lines
    }

    package static func done(_ recovery: ForcedRecovery, _ note: RecoveryNote) -> [String] {
        guard !fileExists("\(recovery.directory.path)/../../HOST") else {
            return [
                "\(recovery.directory.path) has applied its whole log. Unless it is set aside, its host runs it as the "
                    + "only member of its group."
            ]
        }
        let member = recovery.group.rows.membership[recovery.group.id]
        // Of an interrupted recovery only the note still knows them.
        let others =
            recovery.unfinished == nil
            ? recovery.group.lost : note.before.members.filter { $0.id != recovery.group.id }
        return [
            "\(recovery.directory.path) is the only member of its group now, from index \(note.index) on; its "
                + "incarnation is \(note.life).",
            "Remove the directories of \(others.map(describe).joined(separator: "; ")) before any of them is started "
                + "again: with them the old group could elect a leader of its own and take writes.",
            """
            Start this node with its previous options. Then add nodes with empty directories, one at a time: \
            flotilla group member add ID HOST:PORT --node \(member?.address ?? "HOST:PORT")
            """,
        ]
    }

    private static func describe(_ member: Member) -> String {
        "node \(member.id) at \(member.address) (\(member.standing))"
    }

    private static func describe(_ change: MembershipChange) -> String {
        switch change {
        case .add(let id, let address, _): "add node \(id) at \(address)"
        case .remove(let id): "remove node \(id)"
        case .replace(let id, let address, _): "replace node \(id) at \(address)"
        case .promote(let id, _): "promote node \(id) to voter"
        }
    }

    private static func describe(time: Milliseconds) -> String {
        Date(timeIntervalSince1970: Double(time / 1000)).formatted(.iso8601)
    }
}
