package import Keyspace
package import RaftLog

/// Counts the replicas' responses to one `DigestRequest`.
package struct DigestTally: Sendable {
    package enum Verdict: Sendable, Equatable {
        /// A quorum of voters with verified copies agrees.
        case majority(ScopeDigest)
        /// Fewer agree, but every voter responded and no readable copy differs. No better copy exists.
        case unopposed(ScopeDigest)
        /// Readable copies differ, and none has a majority.
        case disputed
        /// Too few voters have responded with a readable copy.
        case undecided

        var agreed: ScopeDigest? {
            switch self {
            case .majority(let digest), .unopposed(let digest): digest
            case .disputed, .undecided: nil
            }
        }
    }

    /// A scope whose copies are not all readable and equal.
    package struct Mismatch: Sendable, Equatable {
        package var scope: CheckScope
        /// The replicas to quarantine and repair. Empty if no copy is known to be right.
        package var outvoted: [ReplicaID]
        /// Set if an operator's choice decided, rather than a majority.
        package var trusted: ReplicaID?
        /// The replicas that cannot read their copies, if none is outvoted and the readable copies agree.
        package var unreadable: [ReplicaID] = []
    }

    /// The reason to copy a replica's data, which sets the evidence that is needed.
    package enum Purpose: Sendable {
        /// Other copies are deleted afterwards, so a majority must agree.
        case migration, repair
        case backup
        /// The group may need the receiver for its quorum, so a snapshot is also sent unconfirmed.
        case snapshot
    }

    package let membership: Membership
    /// A member that is not asked, because it is about to receive the data.
    private let receiver: ReplicaID?
    package var digests: [ReplicaID: ReplicaDigest] = [:]

    package init(_ membership: Membership, receiver: ReplicaID? = nil) {
        self.membership = membership
        self.receiver = receiver
    }

    /// The members whose responses count.
    package var witnesses: [Member] { membership.members.filter { $0.standing == .voter && $0.id != receiver } }

    package var scopes: [CheckScope] { Set(digests.values.flatMap(\.scopes.keys)).sorted() }

    package func verdict(_ scope: CheckScope) -> Verdict {
        let responses: [ReplicaDigest] = witnesses.compactMap { digests[$0.id] }
        var votes: [ScopeDigest: Int] = [:]
        for response in responses where !response[scope].isDamaged {
            votes[response[scope], default: 0] += response.isUnverified ? 0 : 1
        }
        if let winner = votes.first(where: { $0.value >= membership.quorum }) { return .majority(winner.key) }
        if votes.count > 1 { return .disputed }
        guard let only = votes.keys.first, responses.count == witnesses.count else { return .undecided }
        return .unopposed(only)
    }

    /// More responses cannot change a verdict.
    package var isDecided: Bool {
        !scopes.isEmpty && scopes.allSatisfy { if case .majority = verdict($0) { true } else { false } }
    }

    /// Copies of the sender's data agree with it, but no majority does. The receiver may have the last independent copy.
    package var restsOnUnverifiedCopies: Bool { !isDecided && digests.values.contains(where: \.isUnverified) }

    /// - Parameter trusted: the replica whose copy wins where no majority exists.
    package func mismatches(trusting trusted: ReplicaID? = nil) -> [Mismatch] {
        scopes.compactMap { scope in
            func others(than right: ScopeDigest) -> [ReplicaID] { digests.filter { $1[scope] != right }.keys.sorted() }
            let copies: Set<ScopeDigest> = Set(digests.values.map { $0[scope] })
            guard copies.count > 1 || copies.contains(where: \.isDamaged) else { return nil }
            if case .majority(let right) = verdict(scope) {
                return Mismatch(scope: scope, outvoted: others(than: right))
            }
            // An unverified snapshot has replaced the copy that the operator chose.
            guard let trusted, digests[trusted]?.isUnverified == false, let right = digests[trusted]?[scope],
                !right.isDamaged
            else {
                let unreadable = digests.filter { $1[scope].isDamaged }.keys.sorted()
                let isConflict = copies.count { !$0.isDamaged } > 1
                return Mismatch(scope: scope, outvoted: [], unreadable: isConflict ? [] : unreadable)
            }
            return Mismatch(scope: scope, outvoted: others(than: right), trusted: trusted)
        }
    }

    /// Whether a quarantine waits for a repair that cannot happen, so that the operator may choose again.
    ///
    /// Two overlapping choices can quarantine each other's copy, and the chosen replica can be lost.
    ///
    /// - Parameter index: the log index of the digests. They say nothing about a later quarantine.
    package func hasNoDonor(
        for scope: CheckScope, _ mark: ReplicaMarks.Quarantine, on replica: ReplicaID, at index: LogIndex
    ) -> Bool {
        guard let chosen = mark.trusted, mark.index < index, scopes.contains(scope) else { return false }
        // Without its own digest, the replica may be paused for a repair that will still replace its copy.
        guard digests[replica] != nil else { return false }
        if case .majority = verdict(scope) { return false }
        return digests[chosen]?[scope].isDamaged ?? true
    }

    /// Throws unless the sender's data may be copied.
    ///
    /// - Returns: false for a snapshot that the receiver must mark as unverified.
    @discardableResult
    package func approve(_ purpose: Purpose, from sender: ReplicaID) throws(KvError) -> Bool {
        var isConfirmed: Bool = !scopes.isEmpty
        for scope in scopes {
            let verdict: Verdict = verdict(scope)
            if verdict == .disputed {
                throw KvError(
                    .unavailable, "the replicas of \(scope) differ and no majority agrees; see `flotilla group check`")
            }
            if let agreed = verdict.agreed, agreed != digests[sender]?[scope] {
                throw KvError(
                    .unavailable, "the copy of \(scope) on node \(sender) differs from the other replicas; retry",
                    retryAfterMilliseconds: 50)
            }
            if verdict == .undecided { isConfirmed = false }
            if case .unopposed = verdict, purpose == .migration || purpose == .repair { isConfirmed = false }
        }
        if isConfirmed || purpose == .snapshot { return isConfirmed }
        let silent: [String] = witnesses.filter { digests[$0.id] == nil }.map(\.address)
        throw KvError(
            .unavailable,
            "too few replicas confirm the data of node \(sender); "
                + (silent.isEmpty
                    ? "see `flotilla group check`" : "start, replace or remove \(silent.joined(separator: ", "))"))
    }
}
