internal import Engines
internal import FlotillaSystem
internal import Glibc

/// Opens a backup to the group of its directory, so that hosts with different users can share a target.
///
/// An operator asks for this with a group-writable directory. Other users never get access.
package struct GroupAccess: Sendable {
    private static let groupBits: mode_t = 0o070

    private let group: gid_t

    /// Returns `nil` unless the directory is setgid and writable by its group.
    init?(inheritedIn directory: String) {
        var status = stat()
        guard stat(directory, &status) == 0, status.st_mode & S_ISGID != 0 else { return nil }
        self.init(of: directory)
    }

    /// Returns `nil` unless the directory is writable by its group. For a public directory, it must also be setgid.
    package init?(of directory: String) {
        var status = stat()
        guard stat(directory, &status) == 0, status.st_mode & Self.groupBits == Self.groupBits,
            status.st_mode & S_ISGID != 0 || status.st_mode & S_IWOTH == 0
        else { return nil }
        group = status.st_gid
    }

    /// Changes only this user's own files. A file system without owners refuses it, and then its mount options decide.
    package func grant(_ path: String) {
        var status = stat()
        guard lstat(path, &status) == 0, status.st_uid == geteuid(), status.st_mode & S_IFMT != S_IFLNK,
            status.st_gid == group || lchown(path, .max, group) == 0
        else { return }
        let mode: mode_t = status.st_mode & S_IFMT == S_IFDIR ? 0o2770 : 0o640
        if status.st_mode & ~S_IFMT != mode { chmod(path, mode) }
    }

    func grantTree(_ path: String) {
        grant(path)
        for name in directoryEntries(path) ?? [] { grantTree("\(path)/\(name)") }
    }
}
