internal import Engines
internal import FlotillaInspect
package import FlotillaPlacement
internal import FlotillaSharding
package import FlotillaTransfer
internal import Glibc
internal import Keyspace
internal import RaftLog

extension ArchivedLog {
    /// Writes the cluster's state at a point as an ordinary backup. Returns notes for the user.
    package func replay(to point: RestorePoint, into out: BackupLocation) throws -> [String] {
        if out.bucketPath == nil, access(store.localPath, W_OK) != 0 {
            throw BackupError(
                "the replayed backup is written to \(store.location), which is read-only here; give the host write "
                    + "access, or name a copy of that directory")
        }
        let path = out.bucketPath == nil ? out.description : try staging.directory("replayed")
        let notes = try replay(to: point, into: path, takesLease: true)
        guard out.bucketPath != nil else { return notes }
        let manifest = try Archive(path).manifest
        let files =
            manifest.chunks(of: manifest.groups.map(\.gid)).map(\.name)
            + manifest.groups.map { "\($0.path)/\(Archive.headerName)" } + [Archive.manifestName]
        for batch in [files, [Archive.sealName]] { try Rclone().upload(batch, from: path, to: out, staging: staging) }
        return notes
    }

    /// After it has found damage, it starts again with the backups and segments that remain.
    ///
    /// - Parameter takesLease: keeps a schedule from deleting the base and its log meanwhile.
    func replay(to point: RestorePoint, into path: String, takesLease: Bool) throws -> [String] {
        var warnings: [String] = []
        while true {
            guard let plan = catalog.plan(point) else { throw refusal(of: point, warnings) }
            let base = try store.location.appending(plan.base.name)
            let lease = takesLease ? try? ReaderLease.take(on: base.description, staging: staging) : nil
            defer { lease?.end() }
            do {
                let notes = try replay(plan, to: point, from: base, into: path)
                if point == .latest, let cause = plan.window.endedBy {
                    warnings.append("later writes cannot be restored, because \(cause)")
                }
                return notes + warnings.map { "warning: \($0)" }
            } catch let damage as SegmentDamage {
                catalog.record([damage])
            } catch let damage as BaseDamage {
                warnings.append("the backup \(base) is damaged: \(damage.cause)")
                catalog.remove(plan.base)
            } catch let skew as LogReplay.ClockSkew {
                throw BackupError(
                    "cannot restore \(point.text), because group \(skew.gid) migrated shard \(skew.shard) at "
                        + "\(LogTime.text(skew.time)) with a group whose clock was far ahead; restore an earlier time, or latest"
                )
            } catch let error as EngineError where error.isForWantOfRoom {
                throw BackupError(
                    "the replay has run out of disk space (\(error)); it needs about three times the data's size, so free "
                        + "some, or name another disk with \(BackupStaging.variable)")
            }
        }
    }

    private struct BaseDamage: Error { let cause: String }

    private func replay(_ plan: LogCatalog.Plan, to point: RestorePoint, from base: BackupLocation, into path: String)
        throws -> [String]
    {
        let scratch = try staging.directory("replay")
        defer { removeTree(scratch, itself: true) }
        let engine = try (EngineName.durable.first ?? .memory).open(scratch)
        defer { try? engine.close() }
        let progress = { [heartbeat, staging] in
            heartbeat()
            try staging.checkSpace(for: scratch)
        }
        let replay = try LogReplay(in: engine, progress: progress)
        var manifest = try load(base, into: replay, progress: progress)
        try replay.run(plan, to: point, read: reader(of: plan.segments))
        let (stops, parts) = (replay.earlyStops, try replay.finish(at: plan.time))
        (manifest.createdAtMs, manifest.consistent, manifest.groups) = (plan.time, nil, [])
        try ArchiveMaker.backUp(
            parts.map { ($0.gid, $0.header, $0.families) }, of: engine, as: manifest, to: path
        ) {
            heartbeat()
            try staging.checkSpace(for: path)
        }
        let reached = point == .latest ? "its end, which has all writes up to \(LogTime.text(plan.time))" : point.text
        return ["replayed the log from \(base) to \(reached)"]
            + (parts.count > 2 && point != .latest
                ? ["the \(parts.count - 1) groups agree on that time only to the accuracy of their clocks"] : [])
            + stops.map {
                "warning: group \($0.gid) stops at \(LogTime.text($0.time)), because the other group's clock puts the "
                    + "cutover of shard \($0.shard) after the chosen time"
            }
    }

    private func load(_ base: BackupLocation, into replay: LogReplay, progress: () throws -> Void) throws
        -> ArchiveManifest
    {
        let store = try base.store(staging, heartbeat: heartbeat)
        func reading<Value>(_ body: () throws -> Value) throws -> Value {
            do { return try body() } catch let error as EngineError {
                throw error.archiveDamage.map { BaseDamage(cause: store.describe($0)) } ?? error
            }
        }
        let backup = try reading { try Backup(store.openArchive()) }
        for part in [backup.controller] + backup.groups {
            let chunks = backup.archive.manifest.chunks(of: [part.group.gid])
            try store.fetch(chunks.map(\.name))
            defer { store.release(chunks.map(\.name)) }
            try replay.load(part.group.gid, part.header) { number, loader in
                let family = part.group.families[number]
                let directory = backup.archive.directory(of: family, in: part.group)
                for file in family.manifest.files {
                    let chunk = try reading { try file.read(in: directory) }
                    try PortableChunk.decode(chunk) { (key, value) throws(EngineError) in
                        try loader.add(key: key, value: value)
                    }
                    try progress()
                }
            }
        }
        return backup.archive.manifest
    }

    private func refusal(of point: RestorePoint, _ warnings: [String]) -> BackupError {
        let time: UInt64 =
            switch point {
            case .time(let time): time
            case .before(let position): position.time - 1
            case .latest: .max
            }
        let windows = catalog.windows
        let (earlier, later) = (windows.last { $0.endMs < time }, windows.first { $0.startMs > time })
        let choices = [earlier?.endMs, later?.startMs].compactMap { $0.map(LogTime.text) }
        let causes =
            warnings + (earlier?.endedBy.map { [$0] } ?? (windows.isEmpty ? report.damage.prefix(1).map(\.self) : []))
        let cause = causes.isEmpty ? "" : ", because " + causes.joined(separator: ", and ")
        guard !choices.isEmpty || catalog.plan(.latest) == nil else {
            return BackupError(
                "no restore window has \(point.text), because the groups' log times have not reached the backup's; give "
                    + "--at latest")
        }
        guard !choices.isEmpty else {
            return BackupError(
                "\(store.location)\(base.map { "/\($0)" } ?? "") has no restore window\(cause); one begins with a backup that is taken while the log "
                    + "is archived; without --at, the command uses the newest backup")
        }
        return BackupError(
            "no restore window has \(point.text)\(cause); the nearest \(choices.count == 1 ? "time is" : "times are") "
                + choices.joined(separator: " and "))
    }
}
