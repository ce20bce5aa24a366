package import ArgumentParser
package import FlotillaBackup
internal import FlotillaCommandSupport
internal import FlotillaSystem
internal import FlotillaTransfer

/// `flotilla snapshot restore`, in both its forms.
package struct RestoreOptions: ParsableArguments {
    package static let abstract = "Restore a backup as a new cluster, or load its keys into a running cluster."
    package static let discussion = """
        --out creates one data directory per address (DIR/controller-0, DIR/group-100-0, …). Copy each to its \
        host and run the printed command. Replica counts and engines may differ from the original. The new \
        cluster gets a new ID and keeps the backup's keys, sessions and shard map history.

        Without --out, it verifies a backup or snapshot, then writes its keys to a running cluster. It deletes no \
        keys. Repeat an interrupted command to resume. Prefer `flotilla backup restore`, which keeps existing keys.

        Example:
          flotilla snapshot restore --from monday --prefix old/
        """

    @Option(
        help: "The backup, as a path or an s3:// URL; without --out also a snapshot of one group.",
        transform: LocalArchive.argument)
    var from: String
    @OptionGroup var time: RestorePointOption
    @OptionGroup(title: "A new cluster") package var new: NewClusterOptions
    @OptionGroup(title: "A running cluster") package var into: IntoOptions

    package init() {}

    package func validate() throws {
        if new.out != nil {
            if let stray = into.stray { throw ValidationError("\(stray) is for a running cluster; omit it or --out.") }
            _ = try new.target()
        } else {
            if let stray = new.stray { throw ValidationError("\(stray) is for a new cluster; give --out DIR.") }
            try into.check()
        }
    }

    /// - Parameter connect: makes the way to the cluster whose controllers have these addresses.
    package func run(_ connect: ([String]) throws -> any KeyDestination) async throws {
        let lease = ReaderLease.takeOrWarn(on: from)
        defer { lease?.end() }
        let archive = try time.at.map(replay) ?? LocalArchive(from, acceptsTarget: false)
        defer { withExtendedLifetime(archive) {} }
        if let out = new.out { return try new.run(from: archive.path, to: out) }
        try await into.run(from: archive, try connect(into.endpoints))
    }

    private func replay(to point: RestorePoint) throws -> LocalArchive {
        note("replaying the log to \(point.text)")
        let staging = BackupStaging()
        let signals = SignalWatch { number in
            note("flotilla: interrupted; nothing was restored")
            ReaderLease.endAll()
            staging.abandon()
            ProcessEnd.now(128 + number)
        }
        defer { signals.end() }
        let archive = try LocalArchive(from, at: point, in: staging, takesLease: true)
        for text in archive.notes {
            note(String(decoding: TerminalText.escape(Array(text.utf8), keepsLines: false), as: UTF8.self))
        }
        return archive
    }
}
