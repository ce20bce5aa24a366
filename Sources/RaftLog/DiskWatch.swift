/// Judges a replica's disk by the writes that it finishes. A leader that can't write must not go on being believed (etcd #15247). One
/// whose disk finishes request after request, each of them bounded, is not stalled, however long its queue.
struct DiskWatch: Sendable {
    private let electionTimeout: Milliseconds
    /// It has no room, and is tried again and again.
    var isFull = false
    /// When it last finished something.
    private var completedAt: Milliseconds = 0
    /// When the write that is under way last got on, as far as the engine tells.
    private var movedAt: Milliseconds = 0
    /// From this tick on a majority has had entries that this leader's disk lacks.
    private var outrunSince: Milliseconds?
    /// Of a leader, while its disk stands.
    private var probe: DiskProbe?
    /// How long writes that promises depend on have taken lately.
    private var usualWrite: Milliseconds = 0

    init(electionTimeout: Milliseconds) { self.electionTimeout = electionTimeout }

    /// The write that is under way has got on.
    mutating func moved(now: Milliseconds) { (movedAt, probe) = (max(movedAt, now), nil) }

    /// A write is done.
    mutating func completed(issuedAt: Milliseconds, wasSynced: Bool, now: Milliseconds) {
        let time = now - min(now, max(issuedAt, completedAt))
        // What was written together with the one before says nothing; a write of less than a millisecond does.
        if wasSynced, time > 0 || issuedAt >= now { usualWrite = (3 * usualWrite + time) / 4 }
        // How the others were during this stall says nothing of the next.
        (completedAt, probe) = (now, nil)
    }

    /// For how long the disk has finished nothing while somebody waited for it.
    ///
    /// - Parameter oldest: when the oldest write was issued that somebody waits for.
    func standing(since oldest: Milliseconds?, now: Milliseconds) -> Milliseconds {
        oldest.map { now - min(now, max($0, completedAt, movedAt)) } ?? 0
    }

    /// Whether the core leads and is to give its office up. To be asked with every tick.
    ///
    /// - Parameter stood: what `standing` says.
    mutating func costsOffice(_ core: inout RaftCore, stood: Milliseconds, now: Milliseconds) -> Bool {
        outrunSince = core.isLeader && core.commit > core.durable ? outrunSince ?? now : nil
        return standsAlone(&core, stood, now) || core.isLeader && isInTheWay(core, stood, now)
    }

    /// Whether this leader's disk has stood for a third of an election timeout, or for eight of its usual writes, while the others'
    /// are well.
    private mutating func standsAlone(_ core: inout RaftCore, _ stood: Milliseconds, _ now: Milliseconds) -> Bool {
        let patience = max(electionTimeout / 3, 8 * usualWrite)
        // Two voters commit nothing without each other.
        guard core.isLeader, !isFull, core.membership.voters.count > 2, stood > patience / 2 else {
            probe = nil
            return false
        }
        probe = probe ?? core.proposeNothing().map { DiskProbe(index: $0.index, sentAt: now) }
        return probe?.showsOthersWell(commit: core.commit, patience: patience, now: now) ?? false
    }

    /// Where nobody else could lead, it goes on. As long as the others commit nothing without it, their disks may stand as its own
    /// does: an election would wait for them, and leave every write that is under way without an answer. When such disks go on, one of
    /// them is the last by a moment.
    private func isInTheWay(_ core: RaftCore, _ stood: Milliseconds, _ now: Milliseconds) -> Bool {
        // Who is busy doesn't stand still, and others who write to the same disk would do no better.
        let patience = min(max(electionTimeout, 8 * usualWrite), 3 * electionTimeout)
        guard stood > patience, core.membership.voters.count > 1 else { return false }
        if let outrunSince, now >= outrunSince + electionTimeout / 3 { return true }
        return !isFull && stood > 3 * electionTimeout
    }
}

/// Finds out, well within an election timeout, whether a leader's disk stands alone (decision 0051).
///
/// That the others have what the leader lacks proves nothing: they may have written it just before all disks stopped. So the leader
/// adds an entry once its own has stood for a while. If that is committed without it, and promptly, the others are well.
private struct DiskProbe: Sendable {
    let index: LogIndex
    let sentAt: Milliseconds
    private var wasPrompt = false

    init(index: LogIndex, sentAt: Milliseconds) { (self.index, self.sentAt) = (index, sentAt) }

    /// To be asked with every tick for as long as the disk stands.
    ///
    /// - Parameter patience: how long the disk may stand, of which half had passed when the entry was sent.
    mutating func showsOthersWell(commit: LogIndex, patience: Milliseconds, now: Milliseconds) -> Bool {
        if commit >= index, now <= sentAt + patience / 3 { wasPrompt = true }
        return wasPrompt && now >= sentAt + patience / 2
    }
}
