/// Decides when the leases on an obsolete backup have lapsed. All times are milliseconds.
///
/// A reader renews its lease by writing a file with a new name. A lease therefore lapses when the deleting host has seen
/// its name for `duration`, by that host's uptime. No clocks are compared.
package struct BackupLeases: Sendable {
    package static let renewInterval: UInt64 = 10_000
    package static let duration: UInt64 = 60_000
    private static let infix: String = ".lease-"

    /// When this host first saw each lease file.
    private var seenAt: [String: UInt64] = [:]

    package init() {}

    /// The name of a lease file, in format 1.
    package static func fileName(backup: String, reader: String, renewal: UInt64) -> String {
        "\(backup)\(infix)1-\(reader)-\(renewal)"
    }

    /// A backup's lease files of any format, among the entries of its cluster's directory.
    package static func files(of backup: String, among names: [String]) -> Set<String> {
        Set(names.filter { $0.hasPrefix(backup + infix) })
    }

    package mutating func observe(_ files: Set<String>, uptime: UInt64) {
        seenAt = Dictionary(uniqueKeysWithValues: files.map { ($0, seenAt[$0] ?? uptime) })
    }

    /// The backup may be deleted if it has no other lease files than these.
    package func lapsed(uptime: UInt64) -> Set<String> {
        Set(seenAt.filter { $0.value + Self.duration <= uptime }.keys)
    }
}
