internal import Engines
internal import FlotillaInspect
package import FlotillaPlacement
package import FlotillaSharding
package import FlotillaTransfer
internal import FoundationEssentials
internal import Glibc
internal import Keyspace
internal import RaftLog

/// The windows of one cluster's archived log.
package struct LogReport: Codable, Sendable {
    package let location: BackupLocation
    package let windows: [RestoreWindow]
    /// The start of the first window, if the log has not reached it yet.
    package let opensAtMs: UInt64?
    package let segments: Int
    package let bytes: UInt64
    /// The first segments that are damaged or missing.
    package let damage: [String]
}

/// The files of the archived log in a cluster's directory, and the backups beside them.
package final class ArchivedLog {
    private static let fetchedBytesMax: UInt64 = 128 << 20
    private static let fetchedFilesMax: Int = 500
    private static let damageReportedMax: Int = 20

    package internal(set) var catalog: LogCatalog
    /// The cluster's directory.
    let store: any BackupStore
    let staging: BackupStaging
    /// The name of the only backup to use.
    let base: String?
    let heartbeat: () -> Void
    private let clusterID: [UInt8]
    private let backups: [StoredBackup]
    private let files: [String: UInt64]

    /// - Parameters:
    ///   - base: the name of the only backup to use.
    ///   - heartbeat: is called often during a download or a replay.
    package init(
        in directory: BackupLocation, base: String? = nil, _ staging: BackupStaging,
        heartbeat: @escaping () -> Void = {}
    ) throws {
        let store = try directory.store(staging, heartbeat: heartbeat)
        (self.store, self.staging, self.base, self.heartbeat) = (store, staging, base, heartbeat)
        var files: [String: UInt64] = [:]
        for folder in try store.names(in: BackupLayout.logName) where UInt64(folder) != nil {
            for (name, bytes) in try store.sizes(in: "\(BackupLayout.logName)/\(folder)") {
                files["\(folder)/\(name)"] = bytes
            }
        }
        (self.files, backups) = (files, files.isEmpty ? [] : try store.list().filter(\.hasFiles))
        let id = Incarnation(hex: String(directory.name.dropFirst(BackupLayout.clusterPrefix.count)))
        guard id != nil || files.isEmpty else {
            throw BackupError(
                "\(directory) is not a cluster's directory; give a schedule's target, with its names unchanged")
        }
        clusterID = id?.bytes ?? []
        let bases = backups.compactMap { backup -> LogBase? in
            guard base ?? backup.location.name == backup.location.name, let time = backup.receipt.logTimeMs,
                let index = backup.receipt.controllerIndex
            else { return nil }
            return LogBase(name: backup.location.name, time: time, controllerIndex: index)
        }
        catalog = LogCatalog(files: files, bases: bases, clusterID: clusterID)
    }

    /// Opens the log of a target, of one cluster in it, or of one backup. Throws if there is none.
    package static func open(_ text: String, _ staging: BackupStaging, heartbeat: @escaping () -> Void = {}) throws
        -> ArchivedLog
    {
        let location: BackupLocation
        do {
            location = try BackupLocation(
                LocalArchive.isRemote(text) ? text : URL(fileURLWithPath: text).standardized.path)
        } catch {
            throw BackupError(error.message)
        }
        let store = try location.store(staging, heartbeat: heartbeat)
        let names = try store.names(in: "")
        let isBackup = names.contains(Archive.manifestName)
        var directories = try isBackup ? [location.parent()] : [location]
        if !isBackup, !location.name.hasPrefix(BackupLayout.clusterPrefix) || !names.contains(BackupLayout.logName) {
            directories = try names.sorted().filter {
                try $0.hasPrefix(BackupLayout.clusterPrefix)
                    && !store.names(in: "\($0)/\(BackupLayout.logName)").isEmpty
            }.map(location.appending)
        }
        guard directories.count <= 1 else {
            let choices = directories.prefix(10).map(\.description).joined(separator: ", ")
            throw BackupError(
                "\(location) has the logs of \(directories.count) clusters; name one of these: \(choices)")
        }
        if let directory = directories.first, directory.name.hasPrefix(BackupLayout.clusterPrefix),
            case let log = try ArchivedLog(
                in: directory, base: isBackup ? location.name : nil, staging, heartbeat: heartbeat),
            !log.catalog.segments.isEmpty
        {
            return log
        }
        throw BackupError(
            "\(location) has no archived log; name the target of a `flotilla backup schedule --continuous`")
    }

    package var report: LogReport {
        var damage = catalog.segments.compactMap { catalog.damage[$0] }
        damage += catalog.windows.compactMap(\.endedBy).filter { $0.hasSuffix(" is missing") && !damage.contains($0) }
        return LogReport(
            location: store.location, windows: catalog.windows,
            opensAtMs: catalog.windows.isEmpty ? catalog.openSince : nil, segments: catalog.segments.count,
            bytes: catalog.segments.reduce(0) { $0 + $1.bytes }, damage: Array(damage.prefix(Self.damageReportedMax)))
    }

    /// As in the newest backup; `nil` if that cannot be read.
    package var shardCount: Int? {
        try? backups.last.map { try Backup($0.location.store(staging).openArchive()).map.shardCount }
    }

    // MARK: - Reading

    /// Returns a function that reads these segments, preferably in their order. It throws `SegmentDamage` for a bad one.
    package func reader(of names: [SegmentName]) -> (SegmentName) throws -> LogSegment {
        var fetched: [SegmentName] = []
        let positions = Dictionary(zip(names, names.indices)) { first, _ in first }
        return { [store, clusterID] name in
            if !fetched.contains(name) {
                store.release(fetched.map(Self.path))
                var bytes: UInt64 = 0
                fetched = []
                for next in (positions[name].map { names[$0...] } ?? [name]).prefix(Self.fetchedFilesMax) {
                    guard bytes < Self.fetchedBytesMax else { break }
                    fetched.append(next)
                    bytes += next.bytes
                }
                try store.fetch(fetched.map(Self.path))
            }
            let path = "\(store.localPath)/\(Self.path(name))"
            guard fileExists(path) else { throw SegmentDamage(name, "is missing") }
            do {
                return try LogSegment(readFile(path, limit: LogSegment.bytesMax), named: name, clusterID: clusterID)
            } catch let error as EngineError where error.archiveDamage != nil {
                throw SegmentDamage(name, "cannot be read: \(error)")
            }
        }
    }

    package func survey(knownTip: SegmentName?) throws -> LogSurvey {
        try LogSurvey(&catalog, knownTip: knownTip, read: reader(of: []))
    }

    /// Reads every segment. It marks the damaged ones in the target if it may, so that listings show them too.
    package func verify() throws -> LogReport {
        let marks = Set(files.keys.filter { $0.hasSuffix(LogCatalog.damageSuffix) })
        catalog = LogCatalog(
            files: files.filter { !marks.contains($0.key) }, bases: catalog.bases, clusterID: clusterID)
        let read = reader(of: catalog.segments)
        var found: [SegmentDamage] = []
        for name in catalog.segments where catalog.damage[name] == nil {
            let mark = name.path + LogCatalog.damageSuffix
            do {
                for part in try read(name).parts { _ = try part.entries() }
                if marks.contains(mark) { try? store.delete(files: ["\(BackupLayout.logName)/\(mark)"]) }
            } catch let damage as SegmentDamage {
                // Retention may have deleted it meanwhile.
                guard try !store.readable(among: [Self.path(name)]).isEmpty else { continue }
                found.append(damage)
                try? Self.folder(of: name, in: store.location).store(staging).write(
                    "\(name)\(LogCatalog.damageSuffix)", [])
            }
        }
        catalog.record(found)
        return report
    }

    // MARK: - Writing

    /// Deletes the segments that no backup needs, oldest first.
    ///
    /// - Parameter expected: the numbers of backups whose log must stay even if they cannot be read at the moment.
    package func prune(expecting expected: Set<UInt64>) throws {
        let read = backups.filter { $0.receipt.fileBytes != nil }.compactMap {
            BackupLayout.number(of: $0.location.name)
        }
        guard expected.isSubset(of: read) else { return }
        let paths = catalog.obsolete.flatMap { [$0.path, $0.path + LogCatalog.damageSuffix] }.filter {
            files[$0] != nil
        }
        try store.delete(files: paths.map { "\(BackupLayout.logName)/\($0)" })
    }

    /// Copies a segment from a local directory to the target, where it appears completely or not at all.
    ///
    /// - Parameter writer: names the temporary file, which the same writer's next attempt replaces.
    package static func store(
        _ name: SegmentName, from source: String, in target: BackupTarget, by writer: String, _ staging: BackupStaging
    ) throws {
        let folder = try folder(of: name, in: target.clusterDirectory)
        guard folder.bucketPath == nil else {
            return try Rclone().upload([name.description], from: source, to: folder, staging: staging)
        }
        let parent = try folder.parent()
        if !fileExists(folder.description) {
            for directory in [parent, folder] { try target.makeDirectory(directory) }
        }
        try staging.checkSpace(for: folder.description)
        let temporary = "\(parent)/.upload-\(writer)"
        defer { _ = unlinkFile(temporary) }
        try writeFile(temporary, readFile("\(source)/\(name)", limit: LogSegment.bytesMax), sync: true)
        GroupAccess(of: parent.description)?.grant(temporary)
        guard rename(temporary, "\(folder)/\(name)") == 0 else { throw ioError("creating \(folder)/\(name)") }
        try syncDirectory(folder.description)
    }

    private static func path(_ name: SegmentName) -> String { "\(BackupLayout.logName)/\(name.path)" }

    private static func folder(of name: SegmentName, in directory: BackupLocation) throws -> BackupLocation {
        try directory.appending("\(BackupLayout.logName)/\(name.folder)")
    }
}
