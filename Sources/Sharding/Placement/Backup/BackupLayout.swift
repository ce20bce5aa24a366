package import Keyspace

/// The names below a schedule's target:
///
///     cluster-ID/TIME-NUMBER/           a backup
///     cluster-ID/TIME-NUMBER.verified   written after its verification, and deleted first
package enum BackupLayout {
    package static let clusterPrefix: String = "cluster-"
    package static let markerSuffix: String = ".verified"

    /// The newest verified backup of each cluster, given the paths of the files below a location.
    package static func newestVerified(among files: [String]) -> [String] {
        let backups = files.filter { $0.hasSuffix(markerSuffix) }.map { String($0.dropLast(markerSuffix.count)) }
        return newestByDirectory(backups.filter { number(of: $0) != nil }).values.sorted()
    }

    /// The newest of the backups that the hosts have found. Throws if they belong to several clusters.
    package static func choose(from found: [BackupLocation]) throws(KvError) -> BackupLocation? {
        let newest = newestByDirectory(found.map(\.description)).values.sorted()
        guard newest.count <= 1 else {
            throw KvError(
                .failedPrecondition,
                """
                there are backups of \(newest.count) clusters; give --from one of these: \
                \(newest.prefix(10).joined(separator: ", "))
                """)
        }
        return found.first { $0.description == newest.first }
    }

    private static func newestByDirectory(_ paths: [String]) -> [Substring: String] {
        Dictionary(paths.map { ($0[..<($0.lastIndex(of: "/") ?? $0.startIndex)], $0) }) {
            (number(of: $0) ?? 0, $0) < (number(of: $1) ?? 0, $1) ? $1 : $0
        }
    }

    private static func number(of path: String) -> UInt64? { path.split(separator: "-").last.flatMap { UInt64($0) } }
}
