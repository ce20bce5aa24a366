internal import Bytes

/// Detects a second history of the group. One begins when a replica starts from an older copy of its disk, and elects
/// a leader with others that have missed the same entries. Raft's own rules assume that this cannot happen.
extension RaftCore {
    private static let skippedTerms: Range<Term> = 16..<1_024
    private static let forkPointsMax: Int = 8

    /// The term for a campaign that has won its pre-vote.
    ///
    /// A restarted voter may have forgotten later terms. If both histories used one term, their entries could not be told
    /// apart, so the campaign skips some. The number is random, because the lost history may have skipped terms too.
    mutating func drawNextTerm() -> Term {
        // A quorum of one or two voters includes all of them, and a new group has no earlier leader.
        guard configuration.skipsTermsAfterRestart, hasRestartedVoter, membership.voters.count > 2,
            term > BootstrapRecord.position.term
        else { return term + 1 }
        return term + Term.random(in: Self.skippedTerms, using: &random)
    }

    /// Call it before the log is compacted through this index.
    mutating func keepForkPoints(through index: LogIndex) {
        forkPoints += log.termStarts(afterSkipping: Self.skippedTerms.lowerBound).filter { $0.index <= index }
        forkPoints.removeFirst(max(0, forkPoints.count - Self.forkPointsMax))
    }

    /// A snapshot would replace another history unnoticed. Empty appends let the follower compare its log first.
    mutating func sendForkPoints(to peer: ReplicaID, after match: LogIndex) {
        for position in forkPoints where position.index > match {
            send(.append(previous: position, entries: [], commit: 0), to: peer)
        }
    }

    /// Whether a log that has an entry at this position lacks an entry that is committed here.
    func contradictsCommitted(_ position: LogPosition) -> Bool {
        if position.index > commit { return position.term < log.term(at: commit) ?? 0 }
        guard let own = log.term(at: position.index) else { return position.term > log.base.term }
        return own != position.term
    }

    func contradictsCommitted(_ previous: LogPosition, followedBy entries: [Entry]) -> Bool {
        contradictsCommitted(previous)
            || entries.prefix { $0.index <= commit }.contains {
                contradictsCommitted(LogPosition(index: $0.index, term: $0.term))
            }
    }
}
