internal import Engines
internal import FlotillaInspect
internal import FlotillaSystem
internal import Keyspace

/// The facts and tables at the start of a report, for the terminal and for HTML.
struct StoreSummary {
    private static let usersShown: Int = 5

    let report: StoreReport
    let hex: HexOption

    var headline: String {
        report.summary.map { "\(counted($0.keys, "key")), \(size($0.bytes))" }
            ?? (report.groups.allSatisfy { $0.gid == .controller } ? "no keys" : "keys not counted")
    }

    var facts: [(name: String, value: String)] {
        let all = [
            ("TTLs", report.summary.flatMap(ttls)), ("shards", report.summary.flatMap(shards)),
            ("internal", report.summary.flatMap(internalRows)), ("users", users), ("disk", report.storage.map(disk)),
        ]
        return all.compactMap { name, value in value.map { (name, $0) } } + report.warnings.map { ("warning", $0) }
    }

    var types: TableText? {
        guard let summary = report.summary, summary.keys > 0 else { return nil }
        let rows = summary.types.filter { $0.keys > 0 }.sorted { $0.bytes > $1.bytes }.map {
            [
                $0.type, "\($0.keys)", $0.elements == 0 ? "-" : "\($0.elements)", size($0.bytes),
                percent($0.bytes, of: summary.bytes),
            ]
        }
        return TableText(header: ["TYPE", "KEYS", "ELEMENTS", "SIZE", "SHARE"], rows: rows, right: [1, 2, 3, 4])
    }

    func largestKeys(_ count: Int, keyBytes: Int) -> TableText? {
        guard let summary = report.summary, summary.keys > 0 else { return nil }
        let rows = summary.largest.prefix(count).map {
            [
                hex.label($0.key, cutAt: keyBytes), $0.type, $0.elements.map { "\($0)" } ?? "-", size($0.bytes),
                "\($0.shard)",
            ]
        }
        return TableText(header: ["LARGEST KEYS", "TYPE", "ELEMENTS", "SIZE", "SHARD"], rows: rows, right: [2, 3, 4])
    }

    /// The levels or pages of the engine.
    var engine: TableText? {
        guard let files = report.storage?.files else { return nil }
        let wal = files.walBytes.map { [humanBytes($0)] } ?? []
        if let pages = files.pages {
            let rows = [("in use", pages.total - pages.free), ("free", pages.free)].map {
                [$0, "\($1)", size($1 &* pages.pageBytes)]
            }
            return TableText(
                header: ["PAGES", "COUNT", "SIZE"], rows: rows + wal.map { ["WAL", "-", $0] }, right: [1, 2])
        }
        let rows = (files.levels ?? []).map {
            [$0.name, "\($0.tables)", humanBytes($0.bytes), "\($0.entries)", "\($0.tombstones)"]
        }
        return TableText(
            header: ["LEVEL", "TABLES", "SIZE", "ENTRIES", "TOMBSTONES"],
            rows: wal.map { ["WAL", "-", $0, "-", "-"] } + rows, right: [1, 2, 3, 4])
    }

    private func ttls(_ summary: KeySummary) -> String? {
        list(
            summary.ttls.filter { $0.keys > 0 }.map {
                "\($0.ttl == "none" ? "no TTL" : $0.ttl): \(counted($0.keys, "key"))"
            })
    }

    private func shards(_ summary: KeySummary) -> String? {
        guard let skew = summary.skew, let largest = summary.largestShard else { return nil }
        return "\(summary.shards.count); the largest is shard \(largest.shard) with \(size(largest.bytes)), "
            + "\(decimal(skew, 1)) times the mean"
    }

    private func internalRows(_ summary: KeySummary) -> String? {
        let parts = [
            ("Raft log", report.groups.reduce(0) { $0 + Int($1.log?.bytes ?? 0) }),
            ("sessions and indexes", summary.internalBytes), ("watch history", summary.watchHistoryBytes),
            ("deleted elements", summary.deletedBytes),
        ]
        return list(parts.filter { $1 > 0 }.map { "\($0) \(size($1))" })
    }

    private var users: String? {
        guard let users = report.users else { return nil }
        let more = users.count > Self.usersShown ? " and \(users.count - Self.usersShown) more" : ""
        return (list(users.prefix(Self.usersShown).map { BytesText.escaped($0.utf8) }) ?? "none") + more
            + "; authentication is \(report.isAuthEnabled == true ? "enabled" : "disabled")"
    }

    private func disk(_ storage: StorageReport) -> String {
        humanBytes(storage.files.diskBytes)
            + (storage.reclaimableBytes.map { "; `group compact` would free about \(humanBytes($0))" } ?? "")
    }

    private func list(_ items: [String]) -> String? { items.isEmpty ? nil : items.joined(separator: ", ") }
}
