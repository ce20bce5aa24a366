internal import Bytes
package import Engines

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

    /// The latest committed entries at which a second history may have begun, because their elections skipped terms.
    package var forkPoints: [LogPosition] { forkPoints(through: commit) }

    private func forkPoints(through index: LogIndex) -> [LogPosition] {
        // The log overrules the configured points, which may come from another history.
        let compacted = knownForkPoints.filter { $0.index <= log.base.index && $0.term <= log.base.term }
        let logged = log.termStarts(afterSkipping: Self.skippedTerms.lowerBound).filter { $0.index <= index }
        return (compacted + logged).suffix(Self.forkPointsMax)
    }

    /// Call it before the log is compacted through this index.
    mutating func keepForkPoints(through index: LogIndex) {
        knownForkPoints = forkPoints(through: index) + knownForkPoints.filter { $0.index > index }
    }

    /// A snapshot would replace another history unnoticed. Empty appends let the follower compare its log first.
    mutating func sendForkPoints(to peer: ReplicaID, after match: LogIndex) {
        for position in forkPoints(through: log.base.index) where position.index > match {
            send(.append(previous: position, entries: [], commit: 0), to: peer)
        }
    }

    func contradictsCommitted(_ position: LogPosition) -> Bool { log.contradicts(position, commit: commit) }

    func contradictsCommitted(_ previous: LogPosition, followedBy entries: [Entry]) -> Bool {
        contradictsCommitted(previous)
            || entries.prefix { $0.index <= commit }.contains {
                contradictsCommitted(LogPosition(index: $0.index, term: $0.term))
            }
    }
}

extension LogTail {
    /// Whether a log that has an entry at this position lacks an entry that is committed here.
    fileprivate func contradicts(_ position: LogPosition, commit: LogIndex) -> Bool {
        if position.index > commit { return position.term < term(at: commit) ?? 0 }
        guard let own = term(at: position.index) else { return position.term > base.term }
        return own != position.term
    }
}

extension GroupLayout {
    /// Whether a stopped replica has applied entries that a history with these fork points lacks.
    package func contradicts(_ forkPoints: [LogPosition], in view: any ReadView) throws(EngineError) -> Bool {
        let rows = try GroupStorageRows.load(self, in: view)
        let stored = try? rows.log(self, in: view).stored
        // A damaged log counts as compacted.
        var log = LogTail(base: stored == nil ? rows.applied.position : rows.base)
        for position in stored ?? [] { log.noteStored(position) }
        return forkPoints.contains { log.contradicts($0, commit: rows.applied.position.index) }
    }
}
