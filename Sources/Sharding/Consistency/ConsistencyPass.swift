internal import Keyspace
package import RaftLog

/// One comparison of a group's whole state, range by range. Each range has its own checkpoint, so no engine snapshot stays
/// open for long.
///
/// The first range covers the start of every scope, which is all of a small group.
package struct ConsistencyPass: Sendable {
    let own: ReplicaID
    let trustsOwnCopy: Bool
    private let rangeBytes: Int
    /// Scopes take turns, so a large shard does not delay the others.
    private var pending: [DigestRange]

    package private(set) var scopes: Set<CheckScope> = []
    package private(set) var mismatches: [CheckScope: DigestTally.Mismatch] = [:]
    /// Members that failed to respond for some range.
    package private(set) var silent: Set<ReplicaID> = []
    /// Scopes in which the other replicas did not confirm this replica's copy.
    package private(set) var unconfirmed: Set<CheckScope> = []
    private var firstIndex: LogIndex?

    package init(on own: ReplicaID, trustsOwnCopy: Bool = false, rangeBytes: Int = 16 << 20) {
        self.own = own
        self.trustsOwnCopy = trustsOwnCopy
        self.rangeBytes = rangeBytes
        pending = [DigestRange(scope: nil, bytesMax: max(1, rangeBytes / 256))]
    }

    /// `nil` when the pass is complete.
    package var next: DigestRange? { pending.first }

    /// Takes the responses for `next`, and returns the mismatches in that range.
    package mutating func record(_ tally: DigestTally, at index: LogIndex) -> [DigestTally.Mismatch] {
        pending.removeFirst()
        firstIndex = firstIndex ?? index
        silent.formUnion(tally.membership.members.map(\.id).filter { tally.digests[$0] == nil })
        let found: [DigestTally.Mismatch] = tally.mismatches(trusting: trustsOwnCopy ? own : nil)
        for mismatch in found { mismatches[mismatch.scope] = mismatch }
        for scope in tally.scopes {
            scopes.insert(scope)
            let agreed: ScopeDigest? = tally.verdict(scope).agreed
            if agreed == nil || agreed != tally.digests[own]?[scope] { unconfirmed.insert(scope) }
            // Without a majority, the operator's choice must still reach a difference in a later range.
            let chosen = trustsOwnCopy && mismatches[scope] == nil ? tally.digests[own]?[scope] : nil
            if let lower = (agreed ?? chosen)?.next {
                pending.append(DigestRange(scope: scope, lower: lower, bytesMax: rangeBytes))
            }
        }
        return found
    }

    /// Whether the pass has confirmed all data that came with the snapshot at `index`.
    package func verifies(snapshotAt index: LogIndex) -> Bool {
        next == nil && unconfirmed.isEmpty && !scopes.isEmpty && !silent.contains(own) && firstIndex ?? 0 > index
    }
}
