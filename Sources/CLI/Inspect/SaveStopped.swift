internal import ArgumentParser
internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import FlotillaSystem
internal import FoundationEssentials
public import Keyspace

/// `flotilla snapshot save` and `flotilla backup create`: archives of stopped nodes.
public enum SaveStopped {
    /// Writes a snapshot and prints what was written. Throws the exit code after a sentence on standard error.
    ///
    /// - Parameters:
    ///   - gid: one group, where the node hosts several.
    ///   - madeBy: the program and its version.
    public static func run(from: String, out: String, gid: GroupID? = nil, asJSON: Bool = false, madeBy: String) throws
    {
        try report(out, asJSON) { (now, progress) throws(EngineError) in
            try ArchiveMaker.save(from: from, to: out, gid: gid, madeBy: madeBy, createdAtMs: now, progress)
        }
    }

    /// Writes a backup in the same way. `from`: a stopped node's directory of the controller and of each group.
    public static func backUp(from: [String], out: String, asJSON: Bool = false, madeBy: String) throws {
        try report(out, asJSON) { (now, progress) throws(EngineError) in
            try ArchiveMaker.backUp(from: from, to: out, madeBy: madeBy, createdAtMs: now, progress)
        }
    }

    private static func report(
        _ out: String, _ asJSON: Bool, _ make: (UInt64, ReadProgress) throws(EngineError) -> ArchiveManifest
    ) throws {
        let now = UInt64(max(0, Date().timeIntervalSince1970 * 1000))
        let bar = ProgressBar()
        let manifest = try reportEngine { () throws(EngineError) in
            defer { bar.clear() }
            return try tidying({ Interruption.discardAll() }) { () throws(EngineError) in
                try make(now, ReadProgress { bar.show($0) })
            }
        }
        try ArchiveSummary(path: out, manifest).write(asJSON: asJSON)
        for group in manifest.groups {
            guard let count = group.notApplied else { continue }
            note(
                """
                flotilla: \(group.title)'s node had \(counted(count, "command")) in its log that it had not applied, and \
                they are not in \(out); to include them, start the node, stop it with SIGTERM, and retry
                """)
        }
    }
}
