package import Keyspace

/// The names below a schedule's target:
///
///     .flotilla-ID                      only in a directory: the marker of a `TargetCheck`
///     cluster-ID/TIME-NUMBER/           a backup
///     cluster-ID/TIME-NUMBER.verified   written after its verification, and deleted first
///     cluster-ID/TIME-NUMBER.lease-…    written by a reader, to delay the deletion; see `BackupLeases`
///     cluster-ID/log/                   the archived log
///     cluster-ID/TAG.replayed/          a backup that `init --from --at` has made from the log
package enum BackupLayout {
    package static let clusterPrefix: String = "cluster-"
    package static let markerSuffix: String = ".verified"
    package static let logName: String = "log"
    private static let choicesMax: Int = 10

    /// The names of the verified backups among the entries of a cluster's directory, oldest first.
    package static func verified(among names: [String]) -> [String] {
        let backups = names.filter { $0.hasSuffix(markerSuffix) }.map { String($0.dropLast(markerSuffix.count)) }
        return backups.filter { number(of: $0) != nil }.sorted(by: isOlder)
    }

    /// Lists the newest backups, for an error message.
    package static func choices(among found: [BackupLocation], except failed: BackupLocation? = nil) -> String? {
        let others = Set(found).filter { $0 != failed }.map(\.description).sorted(by: isOlder).reversed()
        return others.isEmpty ? nil : others.prefix(choicesMax).joined(separator: ", ")
    }

    package static func number(of path: String) -> UInt64? { path.split(separator: "-").last.flatMap { UInt64($0) } }

    /// The newest of the backups that the hosts have found. Throws if they belong to several clusters.
    package static func choose(from found: [BackupLocation]) throws(KvError) -> BackupLocation? {
        let newest = newestByDirectory(found.map(\.description)).values.sorted()
        guard newest.count <= 1 else {
            throw KvError(
                .failedPrecondition,
                """
                there are backups of \(newest.count) clusters; name one of these: \
                \(newest.prefix(choicesMax).joined(separator: ", "))
                """)
        }
        return found.first { $0.description == newest.first }
    }

    private static func newestByDirectory(_ paths: [String]) -> [Substring: String] {
        Dictionary(paths.map { ($0[..<($0.lastIndex(of: "/") ?? $0.startIndex)], $0) }) {
            isOlder($0, $1) ? $1 : $0
        }
    }

    private static func isOlder(_ left: String, _ right: String) -> Bool {
        (number(of: left) ?? 0, left) < (number(of: right) ?? 0, right)
    }
}
