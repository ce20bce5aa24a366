internal import RaftLog

/// The scopes in which one replica has seen copies differ without a majority. Their alarm pauses the group's placement.
package struct Disputes: Sendable {
    /// Readable copies differ.
    private var conflicts: Set<CheckScope> = []
    /// The readable copies agree, and these replicas cannot read theirs.
    private var unreadable: [CheckScope: [ReplicaID]] = [:]

    package init() {}

    package var scopes: Set<CheckScope> { conflicts.union(unreadable.keys) }

    package mutating func record(_ mismatches: [DigestTally.Mismatch]) {
        for mismatch in mismatches {
            if !mismatch.outvoted.isEmpty {
                end([mismatch.scope])
            } else if mismatch.unreadable.isEmpty {
                conflicts.insert(mismatch.scope)
            } else {
                unreadable[mismatch.scope] = mismatch.unreadable
            }
        }
    }

    /// A complete pass ends the disputes about confirmed scopes, and about shards that have left the group.
    package mutating func record(_ pass: ConsistencyPass) {
        let confirmed = pass.scopes.subtracting(pass.unconfirmed).subtracting(pass.mismatches.keys)
        end(confirmed)
        // Without a confirmed scope, too few replicas may have responded to show that a shard is gone.
        if !confirmed.isEmpty { end(scopes.subtracting(pass.scopes)) }
        // The operator has given up the copies of the absent replicas.
        if pass.trustsOwnCopy, !pass.silent.contains(pass.own) { end(pass.scopes.subtracting(pass.mismatches.keys)) }
        // An unreadable copy can never be chosen, so the replacement of its absent replica discards nothing.
        let absent = pass.silent.subtracting([pass.own])
        unreadable = unreadable.filter { pass.mismatches[$0] != nil || !absent.isSuperset(of: $1) }
    }

    private mutating func end(_ ended: Set<CheckScope>) {
        conflicts.subtract(ended)
        for scope in ended { unreadable[scope] = nil }
    }
}
