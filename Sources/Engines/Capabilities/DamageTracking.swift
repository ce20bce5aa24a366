/// An engine whose background work can find damage.
public protocol DamageTrackingEngine: StorageEngine {
    /// The first error of each existing family in which a compaction or a point read has found damage since opening.
    var damagedFamilies: [FamilyID: EngineError] { get }

    /// By default, all writes fail once a compaction has found damage. After this call they fail only for damage in
    /// `essential`. The caller must replace any other damaged family, which is no longer compacted.
    func tolerateDamage(outside essential: Set<FamilyID>)
}

/// A view that knows of damage that a scan may miss, such as in a Bloom filter or in a block that is also cached.
public protocol DamageTrackingView: ReadView {
    func knownDamage(in family: FamilyID) -> EngineError?
}
