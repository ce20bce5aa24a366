internal import Engines
package import FlotillaBackup
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import FlotillaSystem
internal import Keyspace

/// What a command says of the archive that it has made.
struct ArchiveSummary: Encodable {
    /// One group, as it was taken from a node that serves.
    struct Served: Encodable {
        var gid: GroupID
        var node: UInt64
        var servedAs: String
        var appliedIndex: UInt64
    }

    var path: String
    var groups: [GroupID]
    var keys: UInt64
    /// Includes elements, indexes and sessions.
    var rows: UInt64
    var fileBytes: UInt64
    var config: UInt64?
    var served: [Served]?
    /// What came over the line, and what an earlier backup had.
    var bytesPulled: UInt64?
    var bytesReused: UInt64?
    var familiesReused: Int?
    var consistent: Bool?
    var inconsistency: String?
    /// Of a live backup: the latest log time of its groups, and its controller's applied index.
    var logTimeMs: UInt64?
    var controllerIndex: UInt64?
    private var titles: String

    private enum CodingKeys: String, CodingKey {
        case path, groups, keys, rows, fileBytes, config, served, bytesPulled, bytesReused, familiesReused, consistent
        case inconsistency, logTimeMs, controllerIndex
    }

    init(path: String, _ manifest: ArchiveManifest, _ progress: PullProgress? = nil, keys: UInt64? = nil) throws {
        (self.path, consistent) = (path, manifest.consistent)
        groups = manifest.groups.map(\.gid)
        self.keys = try keys ?? reportEngine { () throws(EngineError) in try Archive(path).userKeyCount() }
        rows = manifest.keys
        fileBytes = manifest.fileBytes
        titles = manifest.groups.map { group in
            guard let role = group.servedAs else { return "\(group.title) at \(group.appliedIndex)" }
            return "\(group.title) at \(group.appliedIndex) (\(role), replica \(group.nodeId))"
        }.joined(separator: ", ")
        guard let progress else { return }
        config = manifest.configNumber
        if manifest.kind == .backup {
            (logTimeMs, controllerIndex) = (manifest.groups.map(\.logTimeMs).max(), manifest.groups.first?.appliedIndex)
        }
        served = manifest.groups.compactMap { group in
            group.servedAs.map {
                Served(gid: group.gid, node: group.nodeId, servedAs: $0, appliedIndex: group.appliedIndex)
            }
        }
        bytesPulled = progress.bytesPulled
        bytesReused = progress.bytesReused
        familiesReused = progress.familiesReused
    }

    func write(asJSON: Bool) throws {
        let text =
            asJSON
            ? try JSONText.pretty(self) : "\(path): \(titles); \(counted(keys, "key")), \(humanBytes(fileBytes))\n"
        try StandardOutput.confirm(Array(text.utf8))
    }
}

extension SaveLive.Outcome {
    package func report(asJSON: Bool) throws {
        var summary = try ArchiveSummary(path: location, manifest, progress, keys: isUploaded ? progress.userKeys : nil)
        summary.inconsistency = inconsistency
        try summary.write(asJSON: asJSON)
        if progress.familiesReused > 0 {
            note(
                """
                reused \(progress.familiesReused) of \(progress.families) families, \
                \(humanBytes(progress.bytesReused)); \(humanBytes(progress.bytesPulled)) transferred
                """)
        }
        if progress.resumed > 0 { note("the connection broke \(counted(progress.resumed, "time")) and was resumed") }
        if let inconsistency {
            note("warning: the backup is inconsistent: \(ArchiveManifest.inconsistencyWarning) (\(inconsistency))")
        }
    }
}
