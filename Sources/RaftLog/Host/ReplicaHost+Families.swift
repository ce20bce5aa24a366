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
        guard manifests.count == header.families.count else { throw .corruption(place: "snapshot header") }
        var loaded: [FamilyID] = []
        do throws(EngineError) {
            for (number, manifest) in manifests.enumerated() {
                loaded.append(try load(manifest, from: "\(directory)/\(number)"))
            }
        } catch {
            chores.post(.drop(loaded))
            throw error
        }
        install(SnapshotInstall(header: header, families: loaded))
    }

    package func install(_ snapshot: SnapshotInstall) { leave([.install(snapshot)]) }

    /// Loads an exported family into a new one that nothing maps.
    public func load(_ manifest: FamilyManifest, from directory: String) throws(EngineError) -> FamilyID {
        let family = try families.take()
        do throws(EngineError) { try engine.ingest(manifest, from: directory, into: family) } catch {
            chores.post(.drop([family]))
            throw error
        }
        return family
    }

    /// Notes, durably, that a loaded family is what the log calls `name`, and tries again what waits for it.
    public func stage(_ name: String, _ staged: StagedFamily) throws(EngineError) {
        try stagedFamilies.put(name, staged)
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
        try editStaged { (staged) throws(EngineError) in
            try staged.change(name, noted: note) { (row) throws(EngineError) in
                let changed = try change(row)
                return (changed.rows, changed.note)
            }
        }
    }

    /// Runs `edit` between two write batches, because apply may map a staged family that it has read.
    package func editStaged<Value>(_ edit: (StagedFamilies) throws(EngineError) -> Value) throws(EngineError) -> Value
    where Value: Sendable {
        try writing.withLock { _ throws(EngineError) in try edit(stagedFamilies) }
    }

    private var stagedFamilies: StagedFamilies { StagedFamilies(engine, layout, families, drop: discard) }

    /// What waits may be tried again: it is staged already.
    public func tryStagedAgain() { leave([.staged]) }

    /// Forgets what is staged under names that no entry can map any more.
    ///
    /// - Parameter note: they go only if this is noted of them.
    public func discardStaged(_ names: [String], noted note: [UInt8]? = nil) throws(EngineError) {
        try editStaged { (staged) throws(EngineError) in try staged.discard(names, noted: note) }
    }

    /// Families that were loaded and are not needed after all.
    public func discard(_ families: [FamilyID]) { chores.post(.drop(families)) }

    /// For files on their way to and from this replica.
    public var staging: StagingArea { configuration.staging }

    /// Forms in which this replica takes families.
    public var formats: [String] { engine.capabilities.formats }
}
