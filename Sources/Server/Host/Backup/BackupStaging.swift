internal import Engines
internal import FlotillaCommandSupport
internal import FoundationEssentials

/// A worker's temporary files. Its directory is locked, so that others can tell when the worker was killed.
final class BackupStaging {
    private static let variable: String = "FLOTILLA_BACKUP_STAGING"
    private static let prefix: String = "flotilla-staging-"
    /// A tenth of the disk, within this range. Replicas need up to 456 MiB to accept writes.
    private static let reserveRange: ClosedRange<UInt64> = (640 << 20)...(2 << 30)

    private let dataDirectory: String
    private let parent: String
    private let path: String
    private var lock: DirectoryLock?

    /// Deletes what killed workers have left.
    init(dataDirectory: String) {
        self.dataDirectory = dataDirectory
        let chosen = ProcessInfo.processInfo.environment[Self.variable] ?? ""
        // rclone would take a relative path with a colon for a remote.
        parent = URL(fileURLWithPath: chosen.isEmpty ? dataDirectory : chosen).path
        path = "\(parent)/\(Self.prefix)\(UUID())"
        for name in directoryEntries(parent) ?? [] where name.hasPrefix(Self.prefix) {
            let other = "\(parent)/\(name)"
            // An empty one may be new and not locked yet.
            guard directoryEntries(other)?.isEmpty == false, (try? DirectoryLock.making(other))?.isHeld == true else {
                continue
            }
            if !unlinkFile(other) { removeTree(other, itself: true) }
        }
    }

    func remove() { removeTree(path, itself: true) }

    func directory(_ name: String) throws(EngineError) -> String {
        try makeDirectories(path, isPassing: true)
        if lock == nil { lock = try DirectoryLock.making(path) }
        try makeDirectories("\(path)/\(name)", isPassing: true)
        return "\(path)/\(name)"
    }

    /// Throws if further writes to the directory would take space that the replicas need.
    func checkSpace(for directory: String) throws(BackupError) {
        guard let disk = fileSystemSpace(dataDirectory), disk.name == fileSystemSpace(directory)?.name else { return }
        let reserve = min(max(disk.capacityBytes / 10, Self.reserveRange.lowerBound), Self.reserveRange.upperBound)
        guard disk.freeBytes < reserve else { return }
        throw BackupError(
            """
            the backup would leave less than \(humanBytes(reserve)) on the data disk; free some space, or name \
            another disk with \(directory.hasPrefix(path) ? Self.variable : "--to")
            """)
    }
}
