/// Linearizable reads without the log: ReadIndex (dissertation, section 6.4).
extension RaftCore {
    /// The group's own reads that may wait beside those of clients.
    private static var urgentReadsMax: Int { 1_024 }

    /// Asks for confirmation that this replica still leads. The token comes back in `confirmedReads` or
    /// `failedReads`; false if it can't be taken (not leader, or too many wait).
    ///
    /// - Parameter isUrgent: of the group itself, as with proposals.
    public mutating func read(token: UInt64, isUrgent: Bool = false) -> Bool {
        let allowed = configuration.pendingReadsMax + (isUrgent ? Self.urgentReadsMax : 0)
        guard role == .leader, departure == nil, reads.count < allowed else { return false }
        reads.append(PendingRead(token: token))
        return true
    }

    /// Queues a follower's ReadIndex request. The follower repeats one that is dropped.
    mutating func receiveReadIndexRequest(_ id: UInt64, from follower: ReplicaID) {
        guard progress[follower] != nil, read(token: id) else { return }
        reads[reads.count - 1].follower = follower
        // The read waits for entries that a thrifty leader would hold back.
        thrift.owesEntries = true
    }

    private mutating func respond(to peer: ReplicaID, _ read: PendingRead) {
        guard let follower = progress[peer] else { return }
        var message: Message = envelope(.heartbeat(commit: commitKnown(to: follower), round: readRound), to: peer)
        message.readIndex = .response(id: read.token, index: read.index, time: nil)
        output.messages.append(message)
    }

    /// Opens one round for all reads that have queued. A lease would come in here, and confirm them without one: the driver hears
    /// only that a read is confirmed, and at which index.
    mutating func startReadRound() {
        // Before its first entry is committed a leader doesn't know the newest commit index (etcd #7331).
        guard hasCommittedInTerm || configuration.plant == .readsBeforeOpening,
            let first = reads.firstIndex(where: { $0.round == nil })
        else { return askForReadRound(isNew: false) }
        if first == 0 || configuration.plant != .readsJoinOpenRound { readRound += 1 }
        for position in first..<reads.count {
            reads[position].round = readRound
            reads[position].index = commit
        }
        askForReadRound(isNew: true)
        confirmReads()
    }

    /// Starts a round without reads. Its responses are known to be newer than this moment.
    mutating func startClockRound() {
        if reads.isEmpty { confirmedReadRound = readRound + 1 }
        readRound += 1
        for peer in followers {
            guard let follower = progress[peer] else { continue }
            send(.heartbeat(commit: commitKnown(to: follower), round: readRound), to: peer)
        }
    }

    mutating func confirmReads() {
        guard !reads.isEmpty else { return }
        let confirmed = membership.reachedByQuorum(of: membership.voters) {
            $0 == id ? readRound : progress[$0]?.confirmedRound ?? 0
        }
        guard let confirmed else { return }
        confirmedReadRound = confirmed
        var count = 0
        for read in reads {
            guard let round = read.round, round <= confirmed else { break }
            if let follower = read.follower {
                respond(to: follower, read)
            } else {
                output.confirmedReads.append((token: read.token, index: read.index))
            }
            count += 1
        }
        if count > 0 { reads.removeFirst(count) }
    }
}
