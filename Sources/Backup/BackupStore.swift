internal import Engines
internal import FlotillaInspect
package import FlotillaPlacement
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc

/// The files below one `BackupLocation`. All names are relative to it.
package protocol BackupStore {
    var location: BackupLocation { get }
    /// The directory in which `fetch` provides files.
    var localPath: String { get }

    /// The entries of a folder; none if it does not exist.
    func names(in folder: String) throws -> [String]
    /// The size of each file in a folder.
    func sizes(in folder: String) throws -> [String: UInt64]
    /// Those of the files that exist and may be read.
    func readable(among files: [String]) throws -> [String]
    /// Makes those of the files that exist readable below `localPath`.
    func fetch(_ files: [String]) throws
    /// Frees the space that `fetch` has taken.
    func release(_ files: [String])
    func write(_ file: String, _ bytes: [UInt8]) throws
    func delete(file: String) throws
    /// Also removes the folders that it empties.
    func delete(files: [String]) throws
    func delete(folder: String) throws
}

extension BackupLocation {
    /// - Parameter heartbeat: is called often during a download.
    package func store(_ staging: BackupStaging, heartbeat: @escaping () -> Void = {}) throws -> any BackupStore {
        guard bucketPath != nil else { return try DirectoryStore(self) }
        return S3Store(
            location: self, rclone: try Rclone(), staging: staging, localPath: try staging.directory("\(UUID())"),
            heartbeat: heartbeat)
    }

    /// In rclone's syntax.
    var remote: String { ":s3:\(bucketPath ?? "")" }
}

private struct DirectoryStore: BackupStore {
    let location: BackupLocation

    var localPath: String { location.description }

    init(_ location: BackupLocation) throws {
        self.location = location
        guard let temporary = ["/tmp", "/var/tmp"].first(where: { "\(location)/".hasPrefix("\($0)/") }),
            let mounts = try? String(contentsOfFile: "/proc/self/mountinfo", encoding: .utf8)
        else { return }
        // The fourth field is the mounted directory, and the fifth its mount point. The last mount is the visible one.
        let mount = mounts.split(separator: "\n").map { $0.split(separator: " ") }.last {
            $0.count > 4 && "\(location)/".hasPrefix("\($0[4])/") && $0[4].hasPrefix(temporary)
        }
        guard mount?[3].contains("/systemd-private-") == true else { return }
        throw BackupError(
            "\(temporary) is private to the service (PrivateTmp), and is deleted when it stops; use a path below "
                + "/var/backups/flotilla")
    }

    func names(in folder: String) throws -> [String] {
        let path = folder.isEmpty ? localPath : "\(localPath)/\(folder)"
        if let names = directoryEntries(path) { return names }
        guard errno == ENOENT || errno == ENOTDIR else { throw ioError("reading \(path)") }
        return []
    }

    func sizes(in folder: String) throws -> [String: UInt64] {
        try names(in: folder).reduce(into: [:]) { $0[$1] = fileBytes("\(localPath)/\(folder)/\($1)") }
    }

    func readable(among files: [String]) -> [String] { files.filter { access("\(localPath)/\($0)", R_OK) == 0 } }
    func fetch(_ files: [String]) {}
    func release(_ files: [String]) {}

    func write(_ file: String, _ bytes: [UInt8]) throws {
        try writeFile("\(localPath)/\(file)", bytes, sync: true)
        GroupAccess(of: localPath)?.grant("\(localPath)/\(file)")
        try syncDirectory(localPath)
    }

    func delete(file: String) throws { try delete(folder: file) }

    func delete(files: [String]) throws {
        for file in files { try delete(file: file) }
        for folder in Set(files.compactMap { file in file.lastIndex(of: "/").map { file[..<$0] } }) {
            rmdir("\(localPath)/\(folder)")
        }
    }

    func delete(folder: String) throws {
        let path = "\(localPath)/\(folder)"
        // A symbolic link is removed, not followed.
        if !unlinkFile(path) { removeTree(path, itself: true) }
        // Repeated for its error number.
        if fileExists(path), remove(path) != 0 {
            throw errno == ENOTEMPTY ? BackupError("cannot delete the files in \(path)") : ioError("deleting \(path)")
        }
    }
}

private struct S3Store: BackupStore {
    let location: BackupLocation
    let rclone: Rclone
    let staging: BackupStaging
    let localPath: String
    let heartbeat: () -> Void

    func names(in folder: String) throws -> [String] {
        try rclone.run(["lsf", "--dir-slash=false", "\(location.remote)/\(folder)"], check: heartbeat)
    }

    func sizes(in folder: String) throws -> [String: UInt64] {
        let arguments = ["lsf", "--files-only", "--format=sp", "--separator=;", "\(location.remote)/\(folder)"]
        return try rclone.run(arguments, check: heartbeat).reduce(into: [:]) { sizes, line in
            let fields = line.split(separator: ";", maxSplits: 1)
            if fields.count == 2 { sizes[String(fields[1])] = UInt64(fields[0]) }
        }
    }

    func readable(among files: [String]) throws -> [String] {
        try rclone.run(
            ["lsf", "--recursive", "--files-only", location.remote], files: files, staging: staging, check: heartbeat)
    }

    func fetch(_ files: [String]) throws {
        let isLarge = files.contains { $0.hasSuffix(".chunk") }
        try rclone.run(["copy", location.remote, localPath], files: files, staging: staging) {
            heartbeat()
            if isLarge { try staging.checkSpace(for: localPath) }
        }
    }

    func release(_ files: [String]) { for file in files { _ = unlinkFile("\(localPath)/\(file)") } }

    func write(_ file: String, _ bytes: [UInt8]) throws {
        try writeFile("\(localPath)/\(file)", bytes)
        defer { release([file]) }
        try rclone.upload([file], from: localPath, to: location, staging: staging)
    }

    /// `deletefile` would fail for a file that does not exist.
    func delete(file: String) throws {
        try rclone.run(["delete", "--max-depth=1", "--include=/\(file)", location.remote])
    }

    func delete(files: [String]) throws { try rclone.run(["delete", location.remote], files: files, staging: staging) }

    func delete(folder: String) throws { try rclone.run(["delete", "--fast-list", "\(location.remote)/\(folder)"]) }
}

extension Rclone {
    /// Stores the files, and compares the stored bytes with them.
    func upload(
        _ files: [String], from directory: String, to location: BackupLocation, staging: BackupStaging,
        check: () throws -> Void = {}
    ) throws {
        for command in [["copy", "--no-check-dest"], ["check", "--download", "--one-way", "--checkers=16"]] {
            try run(command + [directory, location.remote], files: files, staging: staging, check: check)
        }
    }
}
