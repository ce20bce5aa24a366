package import Engines
package import Keyspace
package import RaftLog

/// The hashes of one key range of one scope. Healthy replicas have equal digests at equal log indexes.
package struct ScopeDigest: Sendable, Hashable {
    package var rows: ContentHash = ContentHash()
    package var stateRows: ContentHash = ContentHash()
    /// Where the next range starts; `nil` at the end of the scope.
    package var next: [UInt8]?
    /// The copy is unreadable or quarantined, and the hashes mean nothing.
    package var isDamaged: Bool

    package init(isDamaged: Bool = false) { self.isDamaged = isDamaged }
}

/// The rows to hash at a checkpoint.
package struct DigestRange: Sendable, Equatable {
    /// `nil` for every scope.
    package var scope: CheckScope?
    package var lower: [UInt8]
    /// In each scope, the range ends with the row that reaches this size.
    package var bytesMax: Int

    package init(scope: CheckScope?, lower: [UInt8] = [], bytesMax: Int = .max) {
        self.scope = scope
        self.lower = lower
        self.bytesMax = bytesMax
    }
}

/// A request for a replica's digest, which the replica serves once it has applied `index`.
package struct DigestRequest: Sendable, Equatable {
    package enum Subject: Sendable, Equatable {
        /// The entry at `index` is a checkpoint.
        case range(DigestRange)
        /// A migrating shard, as it was frozen or as it was when the migration started.
        case migration(ShardEpoch, isFrozen: Bool)
    }

    package var subject: Subject
    package var index: LogIndex

    package init(_ subject: Subject, at index: LogIndex) {
        self.subject = subject
        self.index = index
    }
}

/// One replica's response to a `DigestRequest`.
package struct ReplicaDigest: Sendable, Equatable {
    package var scopes: [CheckScope: ScopeDigest] = [:]
    /// See `ReplicaMarks.unverifiedAt`.
    package var isUnverified: Bool
    package var bytesRead: Int = 0

    package init(isUnverified: Bool = false) { self.isUnverified = isUnverified }

    /// A scope that the replica does not know is empty.
    package subscript(scope: CheckScope) -> ScopeDigest {
        get { scopes[scope] ?? ScopeDigest() }
        set { scopes[scope] = newValue }
    }

    /// Scans a range. Change-tracking families are left out: they depend on how a replica batches entries.
    package init(_ range: DigestRange, of layout: GroupLayout, in view: any ReadView) throws(EngineError) {
        let marks: ReplicaMarks = try ReplicaMarks(layout, in: view)
        let whole: SnapshotHeader = try SnapshotHeader.read(layout, in: view).header
        let header: SnapshotHeader = range.scope?.restrict(whole) ?? whole
        self.init(exported: header, contentHashes: [], marks: marks)
        self[range.scope ?? .metadata].isDamaged = false
        for name in header.families {
            guard let scope = CheckScope(name: name), marks.quarantined[scope] == nil,
                let family = try layout.family(name, in: view)
            else { continue }
            do throws(EngineError) { try scan(range, of: family, as: scope, in: view) } catch {
                guard error.isDamage else { throw error }
                self[scope] = ScopeDigest(isDamaged: true)
            }
        }
        for scope in marks.quarantined.keys where range.scope == nil || range.scope == scope {
            self[scope] = ScopeDigest(isDamaged: true)
        }
    }

    /// The digest of the data in an export.
    ///
    /// - Parameter contentHashes: from the manifests, in the order of the header's families.
    package init(exported header: SnapshotHeader, contentHashes: [String], marks: ReplicaMarks) {
        isUnverified = marks.unverifiedAt != nil
        for row in header.stateRows {
            row.key.withUnsafeBytes { key in
                row.value.withUnsafeBytes {
                    self[CheckScope(stateKey: row.key.dropFirst())].stateRows.add(key: key, value: $0)
                }
            }
        }
        for (name, hash) in zip(header.families, contentHashes) {
            if let scope = CheckScope(name: name) { self[scope].rows = ContentHash(hash) ?? ContentHash() }
        }
    }

    private mutating func scan(
        _ range: DigestRange, of family: FamilyID, as scope: CheckScope, in view: any ReadView
    ) throws(EngineError) {
        if let damage = (view as? any DamageTrackingView)?.knownDamage(in: family) { throw damage }
        var digest: ScopeDigest = self[scope]
        var bytes: Int = 0
        try view.scan(family, lower: range.lower) { key, value in
            guard bytes < range.bytesMax else {
                digest.next = Array(key)
                return false
            }
            digest.rows.add(key: key, value: value)
            bytes += key.count + value.count
            return true
        }
        self[scope] = digest
        bytesRead += bytes
    }
}

extension EngineError {
    /// The stored data is at fault, so a copy from another replica helps.
    package var isDamage: Bool {
        switch self {
        case .corruption, .familyMissing: true
        default: false
        }
    }
}
