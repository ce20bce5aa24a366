package import Engines
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc

/// What the offline tools do with whole directories, with errors that name them.
package enum InspectFiles {
    /// Does a path, which need not exist, lead to a place below a directory, or to the directory itself?
    package static func isInside(_ path: String, _ directory: String) -> Bool {
        let (inner, outer) = (resolved(path), resolved(directory))
        return inner == outer || inner.hasPrefix(outer + "/")
    }

    /// Throws if a file cannot be written, so that a long job fails at its start. Changes nothing.
    package static func checkWritable(_ path: String) throws(EngineError) {
        guard directoryEntries(path) == nil else { throw .mismatch("\(path) is a directory; name a file") }
        let existing = fileExists(path) ? path : URL(fileURLWithPath: path).deletingLastPathComponent().path + "/."
        guard access(existing, W_OK) == 0 else { throw ioError("creating \(path)") }
    }

    /// Keeps the previous report if the disk is full. Links and devices are written directly.
    package static func writeReport(_ text: String, to path: String) throws(EngineError) {
        var status = stat()
        let exists = lstat(path, &status) == 0
        let temporary = "\(path).\(getpid())"
        guard !exists || status.st_mode & S_IFMT == S_IFREG, (try? checkWritable(temporary)) != nil else {
            return try writeFile(path, Array(text.utf8))
        }
        defer { _ = unlinkFile(temporary) }
        try writeFile(temporary, Array(text.utf8))
        if exists { chmod(temporary, status.st_mode & 0o777) }
        try move(temporary, to: path)
    }

    /// The path without links, as far as it exists.
    private static func resolved(_ path: String) -> String {
        var url = URL(fileURLWithPath: path).standardizedFileURL
        var missing: [String] = []
        while !fileExists(url.path), url.path != "/" {
            missing.insert(url.lastPathComponent, at: 0)
            url.deleteLastPathComponent()
        }
        return ([url.resolvingSymlinksInPath().path] + missing).joined(separator: "/")
    }

    /// The nearest directory on the way to `path` that exists, and the missing ones below it.
    static func ancestry(of path: String) -> (existing: String, missing: [String]) {
        var current = path.hasPrefix("/") ? "/" : "./"
        var (existing, missing) = (current, [String]())
        for name in path.split(separator: "/") {
            current += "\(name)/"
            if fileExists(current) {
                existing = current
            } else if name == ".." {
                // Later names may be directories that exist already.
                break
            } else {
                missing.append(current)
            }
        }
        return (existing, missing)
    }

    /// Makes every file and directory below `path` durable, and `path` itself.
    static func syncTree(_ path: String) throws(EngineError) {
        for name in directoryEntries(path) ?? [] {
            let child = "\(path)/\(name)"
            var status = stat()
            guard lstat(child, &status) == 0 else { throw ioError("reading \(child)") }
            if status.st_mode & S_IFMT == S_IFDIR { try syncTree(child) } else { try syncFile(child) }
        }
        try syncDirectory(path)
    }

    static func move(_ path: String, to other: String) throws(EngineError) {
        guard rename(path, other) == 0 else { throw ioError("moving \(path) to \(other)") }
    }

    /// Removes a directory with everything in it.
    static func remove(_ path: String) throws(EngineError) {
        removeTree(path, itself: true)
        if fileExists(path) { throw ioError("removing \(path)") }
    }
}
