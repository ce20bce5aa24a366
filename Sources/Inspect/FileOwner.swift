internal import Engines
internal import FlotillaSystem
internal import Glibc

/// The user who receives the files that an offline command creates as root.
///
/// The command does not switch to that user, who may be unable to reach the path, as with a container's volume.
package struct FileOwner: Sendable {
    /// Deeper than any directory that Flotilla creates.
    private static let depthMax: Int = 16

    private let user: uid_t
    private let group: gid_t

    /// Returns `nil` unless this process runs as root and `path` belongs to another user.
    package init?(of path: String) {
        var status = stat()
        guard geteuid() == 0, stat(path, &status) == 0, status.st_uid != 0 else { return nil }
        (user, group) = (status.st_uid, status.st_gid)
    }

    /// The user who runs a node. The directory itself may be a mount point that belongs to root.
    static func ofNode(_ path: String) -> FileOwner? { FileOwner(of: "\(path)/engine") ?? FileOwner(of: path) }

    /// Runs `body`, then gives root's files in a node's directory to the node's user, also after a failure.
    static func preserving<Value>(
        in path: String, _ body: () throws(EngineError) -> Value
    ) throws(EngineError) -> Value {
        let owner = fileExists("\(path)/\(NodeDirectory.identityName)") ? ofNode(path) : nil
        let value: Value
        do throws(EngineError) { value = try body() } catch {
            if case .locked = error { throw error }
            try? owner?.assignContents(of: path)
            throw error
        }
        try owner?.assignContents(of: path)
        return value
    }

    /// Returns false and sets `errno` on failure.
    package func assign(descriptor: Int32) -> Bool { fchown(descriptor, user, group) == 0 }

    func assign(directory path: String) throws(EngineError) {
        guard chown(path, user, group) == 0 else { throw failure(path) }
        try syncDirectory(path)
    }

    /// Durably assigns root's files and directories below `path`.
    func assignContents(of path: String) throws(EngineError) {
        let directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { throw failure(path) }
        defer { close(directory) }
        try assignContents(of: path, directory, depth: 0)
    }

    /// Follows no symbolic link, because the user could point one at a system file.
    private func assignContents(of path: String, _ directory: Int32, depth: Int) throws(EngineError) {
        for name in directoryEntries(path) ?? [] where name != "lost+found" {
            let child = "\(path)/\(name)"
            let file = openat(directory, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
            if file < 0, [ELOOP, ENOENT, ENXIO].contains(errno) { continue }
            guard file >= 0 else { throw failure(child) }
            defer { close(file) }
            var status = stat()
            guard fstat(file, &status) == 0 else { throw failure(child) }
            let kind = status.st_mode & S_IFMT
            if kind == S_IFDIR, depth < Self.depthMax { try assignContents(of: child, file, depth: depth + 1) }
            guard status.st_uid == 0, kind == S_IFDIR || kind == S_IFREG else { continue }
            guard assign(descriptor: file), fsync(file) == 0 else { throw failure(child) }
        }
    }

    private func failure(_ path: String) -> EngineError {
        let cause = String(cString: strerror(errno))
        return .mismatch(
            "can't give \(path) to user \(user) (\(cause)); run `chown -R \(user):\(group)` on its directory, "
                + "and run offline commands as that user")
    }
}
