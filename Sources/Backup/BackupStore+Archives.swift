internal import Engines
package import FlotillaInspect
package import FlotillaPlacement
internal import FoundationEssentials
internal import Glibc
package import Keyspace

/// The content of a backup's `.verified` file. Release 0.3.0 leaves it empty.
package struct BackupReceipt: Codable, Sendable {
    package var fileBytes: UInt64?
    package var consistent: Bool?
    /// Why no consistent cut was taken.
    package var inconsistency: String?
    /// The backup's place in the archived log; `nil` before release 0.5.0.
    package var logTimeMs: UInt64?
    package var controllerIndex: UInt64?

    package init(fileBytes: UInt64? = nil, consistent: Bool? = nil) {
        (self.fileBytes, self.consistent) = (fileBytes, consistent)
    }
}

/// A backup as its target lists it.
package struct StoredBackup: Codable, Sendable {
    package let location: BackupLocation
    package var startedAtMs: UInt64?
    package var receipt: BackupReceipt
    /// False if its manifest or its seal is missing or not readable.
    package var hasFiles: Bool = true

    package init(location: BackupLocation, startedAtMs: UInt64? = nil, receipt: BackupReceipt = BackupReceipt()) {
        (self.location, self.startedAtMs, self.receipt) = (location, startedAtMs, receipt)
    }
}

/// The result of reading a whole backup.
package struct BackupVerdict: Codable, Sendable {
    package var bytes: UInt64 = 0
    package var consistent: Bool?
    package var damage: String?
}

extension BackupStore {
    private static var clustersListedMax: Int { 50 }
    private static var backupsListedMax: Int { 2_000 }
    private static var fetchedBytesMax: UInt64 { 128 << 20 }

    /// The location itself if it is a backup, or else the verified backups of a target or of one cluster in it.
    ///
    /// - Parameter readsReceipts: takes further S3 requests for each backup.
    package func list(readsReceipts: Bool = true) throws -> [StoredBackup] {
        let top = try names(in: "")
        if top.contains(Archive.manifestName) {
            var backup = StoredBackup(location: location)
            if readsReceipts, let manifest = try? openArchive().manifest {
                backup.startedAtMs = manifest.createdAtMs
                backup.receipt = BackupReceipt(fileBytes: manifest.fileBytes, consistent: manifest.consistent)
            }
            return [backup]
        }
        var folders = [("", top)]
        for name in top.filter({ $0.hasPrefix(BackupLayout.clusterPrefix) }).prefix(Self.clustersListedMax) {
            folders.append(("\(name)/", try names(in: name)))
        }
        let found = folders.flatMap { prefix, names in
            BackupLayout.verified(among: names).suffix(Self.backupsListedMax).map { prefix + $0 }
        }
        func requiredFiles(_ path: String) -> [String] {
            ["\(path)/\(Archive.manifestName)", "\(path)/\(Archive.sealName)"]
        }
        let present = Set(try readable(among: found.flatMap(requiredFiles)))
        if readsReceipts { try fetch(found.map { $0 + BackupLayout.markerSuffix }) }
        return try found.map { path in
            let hasFiles = present.isSuperset(of: requiredFiles(path))
            var backup = StoredBackup(location: try location.appending(path))
            (backup.startedAtMs, backup.hasFiles) = (BackupLayout.time(inName: backup.location.name), hasFiles)
            if readsReceipts,
                let bytes = try? readFile("\(localPath)/\(path)\(BackupLayout.markerSuffix)", limit: 64 << 10),
                let receipt = try? JSONDecoder().decode(BackupReceipt.self, from: Data(bytes))
            {
                backup.receipt = receipt
            }
            return backup
        }
    }

    /// Returns the archive with its headers, and with the chunks of these groups; `nil` for all groups.
    package func openArchive(groups: [GroupID]? = []) throws -> Archive {
        try fetch([Archive.manifestName, Archive.sealName])
        let archive = try Archive(localPath)
        let chunks = archive.manifest.chunks(of: groups ?? archive.manifest.groups.map(\.gid))
        try fetch(archive.manifest.groups.map { "\($0.path)/\(Archive.headerName)" } + chunks.map(\.name))
        return archive
    }

    /// Returns the local path of the whole archive. It does not throw for damage, which the reader reports.
    package func download() throws -> String {
        do { _ = try openArchive(groups: nil) } catch let error as EngineError where error.archiveDamage != nil {}
        return localPath
    }

    /// Reads every file, and compares it with the sealed manifest. It throws if the store fails, not for damage.
    package func verify() throws -> BackupVerdict {
        var verdict = BackupVerdict()
        do {
            try fetch([Archive.manifestName])
            guard fileExists("\(localPath)/\(Archive.manifestName)") else {
                throw EngineError.corruption(place: "\(location)/\(Archive.manifestName) is missing")
            }
            let archive = try openArchive()
            (verdict.bytes, verdict.consistent) = (archive.manifest.fileBytes, archive.manifest.consistent)
            for group in archive.manifest.groups { _ = try archive.header(of: group) }
            var rest = archive.manifest.chunks(of: archive.manifest.groups.map(\.gid))[...]
            while !rest.isEmpty {
                var bytes: UInt64 = 0
                let batch = rest.prefix { file in
                    defer { bytes += min(file.bytes, Self.fetchedBytesMax) }
                    return bytes < Self.fetchedBytesMax
                }
                try fetch(batch.map(\.name))
                defer { release(batch.map(\.name)) }
                for file in batch { try file.verify(in: localPath) }
                rest = rest.dropFirst(batch.count)
            }
        } catch let error as EngineError where error.archiveDamage != nil {
            verdict.damage = error.archiveDamage.map(describe)
        }
        return verdict
    }

    /// Names the location in place of the downloaded copy.
    package func describe(_ message: String) -> String { message.replacing(localPath, with: location.description) }
}

extension EngineError {
    /// `nil` if the fault is the reader's, such as a missing permission.
    var archiveDamage: String? {
        switch self {
        case .corruption(let place): place
        case .tooLarge, .io(_, ENOENT), .io(_, EISDIR), .io(_, EIO): description
        default: nil
        }
    }
}

extension BackupLayout {
    /// - Parameter tag: distinguishes backups outside a schedule, whose numbers can be equal.
    package static func name(startedAt: UInt64, tag: String? = nil, number: UInt64) -> String {
        let time = Date(timeIntervalSince1970: Double(startedAt / 1_000)).formatted(.iso8601)
        return "\(time.filter { !"-:".contains($0) })-\(tag.map { "\($0)-" } ?? "")\(number)"
    }

    fileprivate static func time(inName name: String) -> UInt64? {
        let style = Date.ISO8601FormatStyle(dateSeparator: .omitted, timeSeparator: .omitted)
        let date = try? style.parse(String(name.prefix { $0 != "-" }))
        return date.flatMap { UInt64(exactly: ($0.timeIntervalSince1970 * 1_000).rounded()) }
    }
}
