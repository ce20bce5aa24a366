package import Engines
internal import FlotillaSystem
package import FoundationEssentials
internal import Glibc
internal import Synchronization

/// Temporary files of uploads and downloads. Their directory is locked, so that others can tell when its owner was
/// killed.
package final class BackupStaging: Sendable {
    package static let variable: String = "FLOTILLA_BACKUP_STAGING"
    private static let prefix: String = "flotilla-staging-"
    /// A tenth of the disk, within this range. Replicas need up to 456 MiB to accept writes.
    private static let reserveRange: ClosedRange<UInt64> = (640 << 20)...(2 << 30)

    private let dataDirectory: String?
    private let path: String
    private let lock: Mutex<DirectoryLock?> = Mutex(nil)

    /// Deletes what killed processes have left.
    ///
    /// - Parameters:
    ///   - dataDirectory: `nil` outside a host.
    ///   - id: names the directory.
    package init(dataDirectory: String? = nil, id: UUID = UUID()) {
        self.dataDirectory = dataDirectory
        let environment = ProcessInfo.processInfo.environment
        let choices = [environment[Self.variable], dataDirectory, environment["TMPDIR"]].compactMap(\.self)
        // rclone would take a relative path with a colon for a remote.
        let parent = URL(fileURLWithPath: choices.first { !$0.isEmpty } ?? "/tmp").path
        path = "\(parent)/\(Self.prefix)\(id)"
        for name in directoryEntries(parent) ?? [] where name.hasPrefix(Self.prefix) {
            let other = "\(parent)/\(name)"
            var status = stat()
            // An empty one may be new and not locked yet.
            guard lstat(other, &status) == 0, status.st_uid == geteuid(), directoryEntries(other)?.isEmpty == false,
                (try? DirectoryLock.making(other))?.isHeld == true
            else { continue }
            if !unlinkFile(other) { removeTree(other, itself: true) }
        }
    }

    deinit { remove() }

    package func remove() { removeTree(path, itself: true) }

    /// Removes the files while another thread may still create some. The process must end next.
    package func abandon() {
        let moved = path + "-abandoned"
        guard rename(path, moved) == 0 else { return }
        removeTree(moved, itself: true)
        // A writer that misses its directory creates it again.
        remove()
    }

    package func directory(_ name: String) throws(EngineError) -> String {
        try makeDirectories(path, isPassing: true)
        try lock.withLock { (lock) throws(EngineError) in if lock == nil { lock = try DirectoryLock.making(path) } }
        try makeDirectories("\(path)/\(name)", isPassing: true)
        return "\(path)/\(name)"
    }

    /// Throws if further writes to the directory would take space that the replicas need.
    package func checkSpace(for directory: String) throws(BackupError) {
        guard let disk = dataDirectory.flatMap(fileSystemSpace), disk.name == fileSystemSpace(directory)?.name else {
            return
        }
        let reserve = min(max(disk.capacityBytes / 10, Self.reserveRange.lowerBound), Self.reserveRange.upperBound)
        guard disk.freeBytes < reserve else { return }
        throw BackupError(
            """
            the backup would leave less than \(humanBytes(reserve)) on the data disk; free some space, or name \
            another disk with \(directory.hasPrefix(path) ? Self.variable : "--to")
            """)
    }
}
