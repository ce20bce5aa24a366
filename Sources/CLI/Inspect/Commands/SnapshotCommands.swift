public import ArgumentParser

/// The commands that read snapshots, backups and stopped nodes' directories.
public enum SnapshotCommands {
    /// Subcommands of `flotilla snapshot`.
    public static let all: [any ParsableCommand.Type] = [
        InspectCommand.self, UsageCommand.self, VerifyCommand.self, KeysCommand.self, GetCommand.self, ScanCommand.self,
        DumpCommand.self,
        LogCommand.self, HistogramCommand.self, DiffCommand.self,
    ]
}
