/// The scopes in which one replica has seen copies differ without a majority. They raise an alarm that pauses placement.
package struct Disputes: Sendable {
    package private(set) var scopes: Set<CheckScope> = []

    package init() {}

    package mutating func record(_ mismatches: [DigestTally.Mismatch]) {
        scopes.subtract(mismatches.map(\.scope))
        scopes.formUnion(mismatches.filter(\.outvoted.isEmpty).map(\.scope))
    }

    /// A complete pass ends the disputes about confirmed scopes, and about shards that have left the group.
    package mutating func record(_ pass: ConsistencyPass) {
        let confirmed = pass.scopes.subtracting(pass.unconfirmed).subtracting(pass.mismatches.keys)
        scopes.subtract(confirmed)
        // Without a confirmed scope, too few replicas may have responded to show that a shard is gone.
        if !confirmed.isEmpty { scopes.formIntersection(pass.scopes) }
    }
}
