package import Bytes
public import Engines

/// What a state machine sees while it applies: its group's rows and families.
public struct ApplyContext {
    public internal(set) var storage: StorageBatch
    let layout: GroupLayout
    /// The largest stamp of the log so far, in Unix milliseconds.
    public internal(set) var logTime: Milliseconds
    public internal(set) var membership: Membership
    /// Logical names of the group's families.
    public internal(set) var families: [String: FamilyID]
    /// What `wait(forStaged:)` was called with.
    package private(set) var waitsFor: String?
    var wantsCheckpoint: Bool = false
    var results: [ResultDigest] = []
    @usableFromInline var waits: Bool { waitsFor != nil }

    // MARK: - State rows (small, all of them in every snapshot)

    public func stateRow(_ key: [UInt8]) throws(EngineError) -> [UInt8]? {
        try storage.get(layout.meta, [GroupLayout.statePrefix] + key)
    }

    /// Writes a state row, or deletes it.
    public mutating func setStateRow(_ key: [UInt8], _ value: [UInt8]?) {
        let full = [GroupLayout.statePrefix] + key
        if let value { storage.put(layout.meta, full, value) } else { storage.delete(layout.meta, full) }
    }

    /// State rows whose key begins with `prefix`, without that prefix's end known: every one of them.
    public func stateRows(prefix: [UInt8]) throws(EngineError) -> [(key: [UInt8], value: [UInt8])] {
        let lower = [GroupLayout.statePrefix] + prefix
        return try storage.scan(layout.meta, lower: lower, upper: successor(ofPrefix: lower), limit: .max)
            .map { (Array($0.key.dropFirst()), $0.value) }
    }

    /// State rows from one key to below another, in order, at most so many.
    public func stateRows(
        from lower: [UInt8], to upper: [UInt8], limit: Int = .max
    ) throws(EngineError) -> [(key: [UInt8], value: [UInt8])] {
        try storage.scan(
            layout.meta, lower: [GroupLayout.statePrefix] + lower, upper: [GroupLayout.statePrefix] + upper,
            limit: limit
        ).map { (Array($0.key.dropFirst()), $0.value) }
    }

    // MARK: - Families

    /// Maps `name` to a new, empty family.
    public mutating func mapFamily(_ name: String) throws(EngineError) -> FamilyID {
        let family = try storage.createFamily()
        families[name] = family
        storage.put(layout.meta, GroupLayout.familyKey(name), bigEndianBytes(family.rawValue))
        return family
    }

    /// Forgets `name`; the family's space comes back later.
    public mutating func unmapFamily(_ name: String) {
        guard let family = families.removeValue(forKey: name) else { return }
        storage.delete(layout.meta, GroupLayout.familyKey(name))
        storage.unmap(family)
    }

    // MARK: - Staged families (this replica's own, until an entry maps them)

    public func staged(_ name: String) throws(EngineError) -> StagedFamily? {
        guard let row = try storage.get(layout.meta, GroupLayout.stagedKey(name)) else { return nil }
        return try StagedFamily(row: row, name: name)
    }

    /// Writes a staged row durably.
    package mutating func stage(_ name: String, _ staged: StagedFamily) {
        storage.put(layout.meta, GroupLayout.stagedKey(name), staged.row)
        requireSync()
    }

    /// Maps what is staged as `name` to the logical name `other`; what that meant is unmapped.
    public mutating func mapStaged(_ name: String, as other: String) throws(EngineError) {
        guard let staged = try staged(name) else { return }
        storage.delete(layout.meta, GroupLayout.stagedKey(name))
        unmapFamily(other)
        guard let family = staged.family else { return }
        families[other] = family
        storage.put(layout.meta, GroupLayout.familyKey(other), bigEndianBytes(family.rawValue))
    }

    /// Forgets what is staged as `name`; the family's space comes back later.
    public mutating func discardStaged(_ name: String) throws(EngineError) {
        guard let staged = try staged(name) else { return }
        storage.delete(layout.meta, GroupLayout.stagedKey(name))
        if let family = staged.family { storage.unmap(family) }
    }

    /// The entry can't be applied here: other replicas have staged what it needs, this one hasn't. The machine must
    /// have changed nothing; its answer is ignored, and the replica applies nothing more until `name` is staged or a
    /// snapshot brings it beyond this entry.
    public mutating func wait(forStaged name: String) { waitsFor = name }

    // MARK: - Upgrades

    /// The value of `ReplicaDriver.waitsFor` after `stopAtUnsupportedEntry()`.
    public static let unsupportedEntry: String = "a build that supports the next log entry"

    /// Stops the replica before the current entry, which this build does not understand. The machine must have changed
    /// nothing. The replica keeps its log and its vote, gives up leadership, and tries the entry again after a restart.
    ///
    /// Never call it for invalid client input: return a refusal, which is the same on every replica.
    public mutating func stopAtUnsupportedEntry() { waitsFor = Self.unsupportedEntry }

    /// Makes the entry's effects durable when it is applied, so that no other build replays it after a crash.
    package mutating func requireSync() { storage.mustSync = true }

    // MARK: - Checkpoints

    /// False in offline tools.
    package var takesCheckpoints: Bool { storage.didReachCheckpoint != nil }

    /// Ends the batch after the current entry, so that the host can take an engine snapshot at exactly this log index.
    package mutating func takeCheckpoint() { wantsCheckpoint = true }

    /// Includes the current entry in `ReplicaDriver.confirmResults`.
    package mutating func recordResult(_ result: ResultDigest) { results.append(result) }

    // MARK: - Rows of families

    public func get(_ family: FamilyID, _ key: [UInt8]) throws(EngineError) -> [UInt8]? {
        try storage.get(family, key)
    }

    public mutating func put(_ family: FamilyID, _ key: [UInt8], _ value: [UInt8]) { storage.put(family, key, value) }

    /// The same for a row that is made where it is to lie.
    package mutating func put(_ family: FamilyID, key: ByteWriter.Appending, value: ByteWriter.Appending) {
        storage.put(family, key: key, value: value)
    }

    /// Shows the value that was put last, where it lies.
    package func withLastValue(_ body: (UnsafeRawBufferPointer) -> Bool) -> Bool { storage.batch.withLastValue(body) }

    /// Allocates memory for so many further writes at once.
    package mutating func reserve(rows: Int, bytes: Int) { storage.reserve(rows: rows, bytes: bytes) }

    public mutating func delete(_ family: FamilyID, _ key: [UInt8]) { storage.delete(family, key) }

    /// - Parameter contents: with `.keys` there are no values.
    public func scan(
        _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, limit: Int, reading contents: CursorContents = .pairs
    ) throws(EngineError) -> [(key: [UInt8], value: [UInt8])] {
        try storage.scan(family, lower: lower, upper: upper, limit: limit, reading: contents)
    }
}
