internal import ArgumentParser
internal import FlotillaCommandSupport
internal import FlotillaPlacement
internal import FlotillaSystem
internal import FoundationEssentials

/// The optional location of `backup list`, `verify` and `restore`.
struct BackupLocationArgument: ParsableArguments {
    @Argument(help: "A backup or a target, as a path or an s3:// URL (default: the schedule's target).")
    private var location: String?

    var value: BackupLocation? {
        get throws {
            try location.map { text in
                let isPath = !text.isEmpty && !text.contains("://") && !text.lowercased().hasPrefix("s3:")
                return try BackupLocation(
                    isPath ? URL(fileURLWithPath: ArgumentText.plain(text)).standardized.path : text, option: "LOCATION"
                )
            }
        }
    }

    func validate() throws { _ = try value }
}
