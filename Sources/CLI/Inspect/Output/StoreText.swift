internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import FlotillaSystem
internal import FoundationEssentials
internal import Keyspace

/// A `StoreReport` for people.
struct StoreText {
    private let report: StoreReport
    private let hex: HexOption
    private let listsBiggest: Bool

    init(_ report: StoreReport, hex: HexOption, listsBiggest: Bool) {
        self.listsBiggest = listsBiggest
        self.report = report
        self.hex = hex
    }

    var summary: String {
        let summary = StoreSummary(report: report, hex: hex)
        let tables = [summary.types, summary.largestKeys(5, keyBytes: 40)].compactMap { $0?.text }
        return (["\(report.path): \(summary.headline)\n" + facts(summary.facts)] + tables).joined(separator: "\n")
    }

    var text: String {
        var text = summary + "\n"
        if let engine = StoreSummary(report: report, hex: hex).engine { text += engine.text + "\n" }
        text += facts(
            [
                ("path", report.path),
                (
                    "kind",
                    report.kind.rawValue + (report.isSealed ? ", sealed" : "")
                        + (report.isCopy == true ? ", a copy" : "")
                ),
                ("format", report.format.map { "\($0)" }),
                ("engine", report.engine?.rawValue),
                ("cluster", report.clusterId),
                ("incarnation", report.incarnation),
                ("moved to", report.movedTo),
                ("made", report.createdAtMs.map(Self.time)),
                ("made by", report.madeBy),
                ("config", report.configNumber.map { "\($0)" }),
                ("consistent", report.consistent.map { $0 ? "yes" : "no" }),
            ])
        for group in report.groups { text += "\n" + self.group(group) }
        return text
    }

    private func facts(_ facts: [(String, String?)], indent: String = "") -> String {
        let present = facts.compactMap { name, value in value.map { (name, $0) } }
        let width = present.map(\.0.count).max() ?? 0
        return present.map { name, value in
            "\(indent)\(name)\(String(repeating: " ", count: width - name.count))  \(value)\n"
        }.joined()
    }

    private func group(_ group: GroupReport) -> String {
        let name = group.role == "controller" ? "controller" : "group \(group.gid)"
        var text = name + (group.nodeId.map { ", node \($0)" } ?? "") + (group.engine.map { " on \($0)" } ?? "") + "\n"
        text += facts(
            [
                ("term", group.term.map { "\($0), vote \(group.vote.map { "\($0)" } ?? "for none")" }),
                ("applied", "\(group.applied.index), term \(group.applied.term)"),
                ("log time", group.logTimeMs == 0 ? "none yet" : Self.time(group.logTimeMs)),
                ("log", group.log.map(log)),
                ("quarantined", group.quarantined?.joined(separator: ", ")),
                ("members", "\(group.members.count), as of entry \(group.membershipIndex)"),
            ], indent: "  ")
        text += members(group)
        if let map = group.map { text += self.map(map) }
        if let shards = group.shards { text += self.shards(shards, of: group.shardCount) }
        if let staged = group.staged, !staged.isEmpty { text += self.staged(staged) }
        if let decisions = group.decisions, !decisions.isEmpty { text += self.decisions(decisions) }
        return text
    }

    private func log(_ log: GroupReport.LogRange) -> String {
        guard log.entries > 0 else { return "empty, after entry \(log.base.index), term \(log.base.term)" }
        return "\(log.firstIndex) to \(log.lastIndex), last term \(log.lastTerm), \(counted(log.entries, "entry")), "
            + humanBytes(log.bytes)
    }

    private func members(_ group: GroupReport) -> String {
        guard !group.members.isEmpty else { return "" }
        return TableText(
            header: ["MEMBER", "ADDRESS", "STANDING", "INCARNATION"],
            rows: group.members.map { ["\($0.id)", $0.address, $0.standing, $0.incarnation] }, right: [0], indent: "  "
        ).text
    }

    private func shards(_ shards: [GroupReport.ShardReport], of count: Int?) -> String {
        guard let count, !shards.isEmpty else { return "  no shards\n" }
        let wide = report.summary != nil
        var table = TableText(
            header: ["SHARD", "STATE", "EPOCH", "SESSIONS"]
                + (wide ? ["KEYS", "BYTES", "MIN KEY", "MAX KEY", "CONTENT HASH"] : []),
            right: wide ? [0, 2, 3, 4, 5] : [0, 2, 3], indent: "  ")
        let gone = shards.filter { $0.state == "gone" }.map(\.shard)
        // A backup has no family for a shard without rows.
        let empty = shards.filter { $0.state == "serving" && $0.sessions == 0 && wide && $0.contents?.keys ?? 0 == 0 }
            .map(\.shard)
        for shard in shards where !gone.contains(shard.shard) && !empty.contains(shard.shard) {
            let state =
                shard.movesTo.map { "frozen, to \($0) under \(shard.moveEpoch.map { "\($0)" } ?? "?")" } ?? shard.state
            var row = ["\(shard.shard)", state, "\(shard.epoch)", "\(shard.sessions)"]
            if wide {
                let contents = shard.contents
                row += [
                    "\(contents?.keys ?? 0)", "\(contents?.bytes ?? 0)", key(contents?.minKey), key(contents?.maxKey),
                    contents?.contentHash ?? "-",
                ]
            }
            table.rows.append(row)
        }
        let biggest = shards.flatMap { shard in (shard.contents?.biggest ?? []).map { (shard.shard, $0) } }
        var text =
            "  \(shards.count - gone.count) of \(counted(count, "shard"))\n" + (table.rows.isEmpty ? "" : table.text)
        if !empty.isEmpty { text += "  empty shards: \(rangesText(empty.map(\.index)))\n" }
        if !gone.isEmpty { text += "  migrated away: \(rangesText(gone.map(\.index)))\n" }
        if listsBiggest, !biggest.isEmpty {
            text +=
                TableText(
                    header: ["SHARD", "VALUE BYTES", "BIGGEST VALUES"],
                    rows: biggest.map { ["\($0.0)", "\($0.1.bytes)", key($0.1.key)] }, right: [0, 1], indent: "  "
                ).text
        }
        return text
    }

    private func staged(_ staged: [GroupReport.StagedReport]) -> String {
        TableText(
            header: ["STAGED SHARD", "EPOCH", "SESSIONS", "KEYS", "CONTENT HASH"],
            rows: staged.map { ["\($0.shard)", "\($0.epoch)", "\($0.sessions)", "\($0.keys)", $0.contentHash] },
            right: [0, 1, 2, 3], indent: "  "
        ).text
    }

    private func decisions(_ decisions: [GroupReport.DecisionReport]) -> String {
        let empty = decisions.filter { $0.decision == "activated" && $0.contentHash == ContentHash().description }
            .map(\.shard)
        let rows = decisions.filter { !empty.contains($0.shard) }.map {
            ["\($0.shard)", "\($0.epoch)", $0.decision, $0.contentHash ?? "-"]
        }
        let table = TableText(
            header: ["DECIDED SHARD", "EPOCH", "DECISION", "CONTENT HASH"], rows: rows, right: [0, 1], indent: "  ")
        return (rows.isEmpty ? "" : table.text)
            + (empty.isEmpty ? "" : "  arrived empty: \(rangesText(empty.map(\.index)))\n")
    }

    private func map(_ map: ShardMapReport) -> String {
        var text = "  config \(map.configNumber), \(map.configs) kept, \(counted(map.shards.count, "shard"))\n"
        text +=
            TableText(
                header: ["GROUP", "SHARDS", "ADDRESSES", "SERVES"],
                rows: map.groups.map { group in
                    [
                        "\(group.gid)", "\(group.shards)",
                        group.addresses.joined(separator: ",") + Self.standing(of: group),
                        rangesText(map.shards.filter { $0.gid == group.gid }.map(\.shard.index)),
                    ]
                }, right: [0, 1], indent: "  "
            ).text
        let pinned = map.shards.filter(\.isPinned)
        if !pinned.isEmpty { text += "  pinned: \(rangesText(pinned.map(\.shard.index)))\n" }
        let moves = map.shards.compactMap { row in row.move.map { (row.shard, $0) } }
        if !moves.isEmpty {
            text +=
                TableText(
                    header: ["MOVING SHARD", "FROM", "TO", "EPOCH", "PHASE"],
                    rows: moves.map { ["\($0.0)", "\($0.1.from)", "\($0.1.to)", "\($0.1.epoch)", $0.1.phase] },
                    right: [0, 1, 2, 3], indent: "  "
                ).text
        }
        return text
    }

    private static func standing(of group: ShardMapReport.Group) -> String {
        let weight = group.weight == 1 ? "" : group.weight == 0 ? " (drained)" : " (weight \(plain(group.weight)))"
        return weight + (group.isLeaving ? " (leaving)" : "")
    }

    /// A long key is cut in tables; JSON has it whole.
    private func key(_ key: [UInt8]?) -> String { key.map { hex.label($0, cutAt: 24) } ?? "-" }

    /// "2026-11-25T04:29:11Z".
    static func time(_ milliseconds: UInt64) -> String {
        Date(timeIntervalSince1970: Double(milliseconds) / 1000).formatted(.iso8601)
    }
}
