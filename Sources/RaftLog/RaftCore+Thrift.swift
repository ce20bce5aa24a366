/// A thrifty leader speaks at once to as many followers as a quorum needs, those that answered first last time, and to the others
/// once in a tick (Moraru et al., "There Is More Consensus in Egalitarian Parliaments", section 6.2; decision 0041).
///
/// It only delays messages, as a network may: what is committed or confirmed is counted as ever.
extension RaftCore {
    struct Thrift: Sendable {
        /// So much is a batch that is worth a message and a sync.
        static let heldBytesMax = 128 << 10

        /// Nobody is kept waiting for entries up to here.
        var releasedIndex: LogIndex = 0
        /// Of the entries behind it.
        var heldBytes = 0
        /// The last read round that all voters were asked for.
        var releasedRound: UInt64 = 0
        /// There was a tick since entries went to all, and since a round did. So a group with little to do holds nothing back.
        var owesEntries = true
        var owesRound = true
        /// Counts answers that brought something new: their order.
        var answers: UInt64 = 0
    }

    /// Lets all followers have the whole log, if that is due.
    mutating func releaseEntries() {
        guard thrift.releasedIndex < log.last.index else { return }
        // What the group does for itself concerns every member.
        let concernsAll = !urgent.isEmpty || !unappliedMemberships.isEmpty || transferTarget != nil
        guard !configuration.isThrifty || concernsAll || thrift.owesEntries || thrift.heldBytes >= Thrift.heldBytesMax
        else { return }
        (thrift.releasedIndex, thrift.heldBytes, thrift.owesEntries) = (log.last.index, 0, false)
    }

    /// Whether what a follower lacks can wait. Who has no vote yet is judged by how far it is behind.
    func sparesEntries(_ peer: ReplicaID, next: LogIndex) -> Bool {
        next > thrift.releasedIndex && membership.isVoter(peer) && !isNeeded(peer) { ($0.match, $0.matchOrder) }
    }

    /// Asks voters to confirm the newest read round: those that are needed if it is new, and all if that is due.
    mutating func askForReadRound(isNew: Bool) {
        let isOpen = reads.last?.round != nil && thrift.releasedRound < readRound
        let asksAll = configuration.isThrifty ? thrift.owesRound && isOpen : isNew
        guard isNew || asksAll else { return }
        if asksAll { (thrift.releasedRound, thrift.owesRound) = (readRound, false) }
        for peer in followers where membership.isVoter(peer) {
            guard let follower = progress[peer], follower.confirmedRound < readRound || isNew,
                asksAll || isNeeded(peer, by: { ($0.confirmedRound, $0.roundOrder) })
            else { continue }
            send(.heartbeat(commit: commitKnown(to: follower), round: readRound), to: peer)
        }
    }

    /// Whether the leader and the voters that are ahead of this follower are no quorum without it.
    ///
    /// - Parameter standing: how far one has come, and with which answer.
    private func isNeeded(_ peer: ReplicaID, by standing: (Progress) -> (reached: UInt64, order: UInt64)) -> Bool {
        guard let own = progress[peer].map(standing) else { return false }
        let ahead = membership.voters.count { voter in
            guard let other = progress[voter].map(standing) else { return voter == id }
            return other.reached > own.reached || other.reached == own.reached && other.order < own.order
        }
        return ahead < membership.quorum
    }
}
