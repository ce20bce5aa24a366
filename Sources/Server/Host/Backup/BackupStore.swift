internal import Engines
internal import FlotillaInspect
internal import FlotillaPlacement
internal import FoundationEssentials

/// The files at one `BackupLocation`.
protocol BackupStore {
    /// Calls `make` with a local directory to fill and verify, then stores it and marks it as verified.
    func write(_ make: (String) throws -> Void) throws
    /// Returns a local directory with the manifest, all headers, and at least these groups' data.
    func read(groups: [GroupID]) throws -> String
    /// Relative paths, at most two levels deep.
    func list() throws -> [String]
    /// Returns whether there were any files.
    func delete() throws -> Bool
}

struct DirectoryStore: BackupStore {
    let path: String

    private var marker: String { path + BackupLayout.markerSuffix }

    func write(_ make: (String) throws -> Void) throws {
        try makeDirectories(path)
        try make(path)
        try writeFile(marker, [], sync: true)
        try syncDirectory("\(path)/..")
    }

    func read(groups: [GroupID]) -> String { path }

    func list() throws -> [String] {
        func entries(_ directory: String) throws -> [String] {
            guard let names = directoryEntries(directory) else { throw ioError("reading \(directory)") }
            return names
        }
        return try entries(path).flatMap { name in
            name.hasPrefix(BackupLayout.clusterPrefix) && fileExists("\(path)/\(name)/.")
                ? try entries("\(path)/\(name)").map { "\(name)/\($0)" } : [name]
        }
    }

    func delete() throws -> Bool {
        let existing = [marker, path].filter(fileExists)
        for path in existing {
            // A symbolic link is removed, not followed.
            if !unlinkFile(path) { removeTree(path, itself: true) }
            if fileExists(path) { throw ioError("deleting \(path)") }
        }
        return !existing.isEmpty
    }
}

struct S3Store: BackupStore {
    let bucketPath: String
    let rclone: Rclone
    let staging: BackupStaging

    private var remote: String { ":s3:\(bucketPath)" }

    func write(_ make: (String) throws -> Void) throws {
        let (copy, marker) = try (staging.directory("upload"), staging.directory("marker") + "/empty")
        // An upload to an unreachable bucket would fail only after retrying every file.
        _ = try list()
        try make(copy)
        try rclone.run(["copy", "--no-check-dest", copy, remote])
        try rclone.run(["check", "--download", copy, remote])
        try writeFile(marker, [])
        try rclone.run(["copyto", marker, remote + BackupLayout.markerSuffix])
    }

    func read(groups: [GroupID]) throws -> String {
        let copy = try staging.directory("download")
        let folders = groups.map {
            ArchiveManifest.Group.path(role: $0 == .controller ? "controller" : "group", gid: $0)
        }
        let filters = (["/*", "/*/header"] + folders.map { "/\($0)/**" }).map { "--include=\($0)" }
        try rclone.run(["copy", "--fast-list", remote, copy] + filters) { try staging.checkSpace(for: copy) }
        return copy
    }

    func list() throws -> [String] {
        let filters = ["--include=/*", "--include=/\(BackupLayout.clusterPrefix)*/*"]
        return try rclone.run(["lsf", "--recursive", "--files-only", "--max-depth=2", remote] + filters)
    }

    func delete() throws -> Bool {
        let existed = try !list().isEmpty
        // `deletefile` would fail if a failed run has no marker.
        let marker = (remote + BackupLayout.markerSuffix).split(separator: "/")
        try rclone.run(["delete", marker.dropLast().joined(separator: "/"), "--include=/\(marker[marker.count - 1])"])
        try rclone.run(["delete", "--fast-list", remote])
        return existed
    }
}
