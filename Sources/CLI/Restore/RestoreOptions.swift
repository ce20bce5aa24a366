package import ArgumentParser
internal import FlotillaBackup
internal import FlotillaCommandSupport

/// `flotilla snapshot restore`, in both its forms.
package struct RestoreOptions: ParsableArguments {
    package static let abstract = "Restore a backup as a new cluster, or load its keys into a running cluster."
    package static let discussion = """
        --out creates one data directory per address (DIR/controller-0, DIR/group-100-0, …). Copy each to its \
        host and run the printed command. Replica counts and engines may differ from the original. The new \
        cluster gets a new ID and keeps the backup's keys, sessions and shard map history.

        --into verifies a backup or snapshot, then writes its keys to a running cluster. It deletes no keys. \
        Repeat an interrupted command to resume.

        Example:
          flotilla snapshot restore --from monday --into localhost:50051 --prefix old/
        """

    @Option(
        help: "The backup, as a path or an s3:// URL; with --into also a snapshot of one group.",
        transform: LocalArchive.argument)
    var from: String
    @OptionGroup(title: "A new cluster") package var new: NewClusterOptions
    @OptionGroup(title: "Into a live cluster") package var into: IntoOptions

    package init() {}

    package func validate() throws {
        switch (new.out, into.into) {
        case (nil, nil):
            throw ValidationError(
                "Give --out DIR for the directories of a new cluster, or --into HOST:PORT,… for a live one.")
        case (_?, _?): throw ValidationError("Give --out or --into, not both.")
        case (_?, nil):
            if let stray = into.stray { throw ValidationError("\(stray) goes with --into, not with --out.") }
            _ = try new.target()
        case (nil, _?):
            if let stray = new.stray { throw ValidationError("\(stray) goes with --out, not with --into.") }
        }
    }

    /// - Parameter connect: makes the way to the cluster whose controllers have these addresses.
    package func run(_ connect: ([String]) throws -> any KeyDestination) async throws {
        let archive = try LocalArchive(from, acceptsTarget: false)
        defer { withExtendedLifetime(archive) {} }
        if let out = new.out { return try new.run(from: archive.path, to: out) }
        try await into.run(from: archive, try connect(into.endpoints))
    }
}
