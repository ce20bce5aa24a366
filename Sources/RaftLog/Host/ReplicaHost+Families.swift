public import Engines
public import RaftLog
internal import Synchronization

/// Families in motion, on threads of the caller, who may wait.
extension ReplicaHost {
    /// Exports the group at disk speed into files, and lets go of the engine's snapshot. `formats`: those that the
    /// receiver takes. `member`: for whom; its log is kept meanwhile.
    public func exportSnapshot(
        for member: ReplicaID?, formats: [String], to directory: String
    ) throws(EngineError) -> ExportedSnapshot {
        do throws(EngineError) { return try exportedSnapshot(for: member, formats, directory) } catch {
            noteDamage(error)
            throw error
        }
    }

    private func exportedSnapshot(
        for member: ReplicaID?, _ formats: [String], _ directory: String
    ) throws(EngineError) -> ExportedSnapshot {
        let snapshot = try engine.snapshot()
        defer { snapshot.close() }
        let (header, physical) = try beginExport(for: member, of: snapshot)
        var exported = ExportedSnapshot(header: header, manifests: [])
        for (number, family) in physical.enumerated() {
            exported.manifests.append(
                try export(family, from: snapshot, formats: formats, to: "\(directory)/\(number)"))
        }
        return exported
    }

    /// Returns the group's header and families, and keeps the log that the member needs after them.
    package func beginExport(for member: ReplicaID?, of snapshot: any ReadSnapshot) throws(EngineError) -> (
        SnapshotHeader, [FamilyID]
    ) {
        let (header, physical) = try SnapshotHeader.read(layout, in: snapshot)
        if let member {
            exported.withLock { $0.latest[member]?.position = header.applied.position }
            leave([.snapshotStarted(to: member, header.applied.position)])
            observe(.snapshotSending(to: member, position: header.applied.position))
        }
        return (header, physical)
    }

    /// Exports one family into a new directory, in the best form that `formats` holds.
    public func export(
        _ family: FamilyID, from snapshot: any ReadSnapshot, formats: [String], to directory: String
    ) throws(EngineError) -> FamilyManifest {
        try makeDirectories(directory, isPassing: true)
        let format = engine.capabilities.format(for: formats)
        return try engine.export(family, from: snapshot, format: format, to: directory)
    }

    /// Loads a received snapshot into unmapped families and hands it to the driver.
    /// RocksDB moves the files of its own format out of the directory. Other files stay.
    public func install(
        _ header: SnapshotHeader, manifests: [FamilyManifest], from directory: String
    ) throws(EngineError) {
        try install(header, manifests: manifests, from: directory, deletesLoadedFiles: false) { _ in true }
    }

    /// - Parameter fits: is called before each family is loaded.
    package func install(
        _ header: SnapshotHeader, manifests: [FamilyManifest], from directory: String, deletesLoadedFiles: Bool,
        fits: (FamilyManifest) -> Bool
    ) throws(EngineError) {
        guard manifests.count == header.families.count else { throw .corruption(place: "snapshot header") }
        var loaded: [FamilyID] = []
        do throws(EngineError) {
            for (number, manifest) in manifests.enumerated() {
                guard fits(manifest) else { throw .noSpace(place: directory) }
                loaded.append(try load(manifest, from: "\(directory)/\(number)"))
                if deletesLoadedFiles { removeTree("\(directory)/\(number)", itself: true) }
            }
        } catch {
            chores.post(.drop(loaded))
            throw error
        }
        leave([.install(SnapshotInstall(header: header, families: loaded))])
    }

    /// Loads an exported family into a new one that nothing maps.
    public func load(_ manifest: FamilyManifest, from directory: String) throws(EngineError) -> FamilyID {
        try load(manifest, from: directory) { _ in }
    }

    package func load(
        _ manifest: FamilyManifest, from directory: String, willStart: (FamilyID) -> Void
    ) throws(EngineError) -> FamilyID {
        let family = try families.take()
        willStart(family)
        do throws(EngineError) { try engine.ingest(manifest, from: directory, into: family) } catch {
            chores.post(.drop([family]))
            throw error
        }
        return family
    }

    /// Notes, durably, that a loaded family is what the log calls `name`, and tries again what waits for it.
    public func stage(_ name: String, _ staged: StagedFamily) throws(EngineError) {
        var batch = WriteBatch()
        layout.putStaged(name, staged, in: &batch)
        try engine.write(batch, durability: .synced)
        leave([.staged])
    }

    /// What a staged family becomes, and what is to be noted of it.
    public struct StagedChange: Sendable {
        /// `nil`: the row goes.
        public var rows: [(key: [UInt8], value: [UInt8]?)]
        public var note: [UInt8]

        public init(rows: [(key: [UInt8], value: [UInt8]?)], note: [UInt8]) {
            self.rows = rows
            self.note = note
        }
    }

    /// Changes a staged family and its note, durably and in one write. False if the log has mapped it meanwhile, or it was
    /// changed: then nothing happens.
    ///
    /// - Parameters:
    ///   - note: as of which it is changed.
    ///   - change: gets a row of the family as it is now.
    public func changeStaged(
        _ name: String, noted note: [UInt8],
        _ change: (_ row: ([UInt8]) throws(EngineError) -> [UInt8]?) throws(EngineError) -> StagedChange
    ) throws(EngineError) -> Bool {
        // The writer maps what is staged by what it has read: between its look and its write nobody may change that.
        try writing.withLock { _ throws(EngineError) in try changeStagedAlone(name, noted: note, change) }
    }

    private func changeStagedAlone(
        _ name: String, noted note: [UInt8],
        _ change: (_ row: ([UInt8]) throws(EngineError) -> [UInt8]?) throws(EngineError) -> StagedChange
    ) throws(EngineError) -> Bool {
        let snapshot = try engine.snapshot()
        defer { snapshot.close() }
        guard let staged = try layout.staged(name, in: snapshot), staged.note == note else { return false }
        let change = try change { (key) throws(EngineError) in
            try staged.family.flatMap { (family) throws(EngineError) in try snapshot.get(family, key: key) }
        }
        var family = staged.family
        if family == nil, !change.rows.isEmpty { family = try families.take() }
        var batch = WriteBatch()
        if let family {
            for row in change.rows {
                if let value = row.value {
                    batch.put(family, key: row.key, value: value)
                } else {
                    batch.delete(family, key: row.key)
                }
            }
        }
        layout.putStaged(name, StagedFamily(family: family, note: change.note), in: &batch)
        // None of it may lag. What does, of other families, isn't written for its sake: the shard may be frozen.
        do throws(EngineError) { try engine.write(batch, durability: .logged) } catch {
            // Nothing has mapped it.
            if staged.family == nil, let family { chores.post(.drop([family])) }
            throw error
        }
        return true
    }

    /// What waits may be tried again: it is staged already.
    public func tryStagedAgain() { leave([.staged]) }

    /// Forgets what is staged under names that no entry can map any more.
    ///
    /// - Parameter note: they go only if this is noted of them.
    public func discardStaged(_ names: [String], noted note: [UInt8]? = nil) throws(EngineError) {
        // As in `changeStaged`: what the writer maps meanwhile must not go.
        let dropped = try writing.withLock { _ throws(EngineError) in try discardStagedAlone(names, noted: note) }
        if !dropped.isEmpty { chores.post(.drop(dropped)) }
    }

    private func discardStagedAlone(_ names: [String], noted note: [UInt8]?) throws(EngineError) -> [FamilyID] {
        let snapshot = try engine.snapshot()
        defer { snapshot.close() }
        var batch = WriteBatch()
        var dropped: [FamilyID] = []
        for name in names {
            guard let staged = try layout.staged(name, in: snapshot), note == nil || staged.note == note else {
                continue
            }
            layout.deleteStaged(name, in: &batch)
            if let family = staged.family { dropped.append(family) }
        }
        if !batch.isEmpty { try engine.write(batch, durability: .synced) }
        return dropped
    }

    /// Families that were loaded and are not needed after all.
    public func discard(_ families: [FamilyID]) { chores.post(.drop(families)) }

    /// For files on their way to and from this replica.
    public var staging: StagingArea { configuration.staging }

    /// Forms in which this replica takes families.
    public var formats: [String] { engine.capabilities.formats }
}
