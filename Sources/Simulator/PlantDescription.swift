/// What a planted bug is, in words.
public struct PlantDescription: Sendable {
    public let wrong: String
    /// Where it comes from: a section of a paper, an issue of another project.
    public let source: String
    /// What the sentence of a violation says that is found for the bug's own reason; one of these.
    public let reasons: [String]
    /// Why it changes no history: what defends again.
    public let defence: String?

    init(_ wrong: String, _ source: String, _ reasons: [String], defence: String? = nil) {
        self.defence = defence
        self.wrong = wrong
        self.source = source
        self.reasons = reasons
    }

    public func isReason(for violation: String) -> Bool { reasons.contains { violation.isWithin($0) } }
}

extension String {
    /// Whether a part occurs in the text.
    fileprivate func isWithin(_ part: String) -> Bool {
        let (text, part) = (Array(utf8), Array(part.utf8))
        guard part.count <= text.count else { return false }
        return (0...text.count - part.count).contains { text[$0..<$0 + part.count].elementsEqual(part) }
    }
}

/// A bug that can be put back by its name.
public protocol PlantedBug: RawRepresentable<String>, CaseIterable, Sendable {
    var description: PlantDescription { get }
}

extension Simulation.Plant: PlantedBug {
    public var description: PlantDescription {
        switch self {
        case .acknowledgeBeforeSync:
            PlantDescription(
                "the disk reports completion before syncing",
                "Raft, Figure 2: persistent state; Jepsen on NATS 2.12.1",
                ["was on disk", "may lose", "may take it away", "on the disks of a quorum"])
        case .wipedDiskVotes:
            PlantDescription(
                "a node with a wiped disk keeps its membership",
                "dissertation, section 11.7.2; TigerBeetle #2996",
                ["had promised", "on the disks of a quorum", "lacks committed", "voted in term"])
        case .unconfirmedReads:
            PlantDescription(
                "reads are served without confirming leadership",
                "dissertation, section 6.4",
                ["answered a read"])
        case .openWithoutSync:
            PlantDescription(
                "unsynced data left in the page cache by a killed process counts as durable",
                "Flotilla regression",
                ["power cut may take it away"])
        case .goesOnAfterFailedSync:
            PlantDescription(
                "the process continues after a failed sync",
                "PostgreSQL's fsync surprise, 2018; TigerBeetle's protocol-aware recovery",
                ["was on disk", "may lose", "may take it away", "on the disks of a quorum", "promised"])
        case .votesTwice:
            PlantDescription(
                "a replica votes more than once in a term",
                "Raft, section 5.2",
                ["voted in term", "two leaders"])
        case .voteIgnoresLog:
            PlantDescription(
                "votes are granted to a log that is behind",
                "Raft, section 5.4.1",
                ["granted a", "lacks committed"])
        case .preVoteIgnoresLog:
            PlantDescription(
                "pre-votes are granted to a log that is behind",
                "dissertation, section 9.6",
                ["granted a pre-vote"])
        case .termNotPersisted:
            PlantDescription(
                "a higher term is adopted and not written",
                "Raft, Figure 2: persistent state",
                ["before the term was on disk", "had promised"])
        case .voteNotPersisted:
            PlantDescription(
                "a vote for another is given and not written",
                "Raft, Figure 2: persistent state",
                ["before it was on disk", "had promised"])
        case .asksBeforeSaving:
            PlantDescription(
                "a candidate asks for votes before its own term is on disk",
                "Raft, Figure 2: persistent state before messages",
                ["asked for votes in term"])
        case .noVoteLease:
            PlantDescription(
                "a replica grants votes while its leader is alive",
                "dissertation, section 4.2.3",
                ["a majority could reach its leader", "nothing failed"])
        case .noCheckQuorum:
            PlantDescription(
                "a leader without a quorum does not step down",
                "dissertation, section 6.2",
                ["no majority has answered"])
        case .noStallStepDown:
            PlantDescription(
                "a leader with a stalled disk does not step down",
                "etcd #15247",
                ["its disk has stood still"])
        case .standingDiskCampaigns:
            PlantDescription(
                "a replica with a stalled disk keeps requesting pre-votes",
                "Flotilla regression",
                ["asks for votes, and its disk", "no other leader", "no node has led"])
        case .timeoutsNotRandom:
            PlantDescription(
                "election timeouts are not randomized",
                "Raft, section 5.2",
                ["no other leader", "no node has led"])
        case .transferNeverEnds:
            PlantDescription(
                "a failed leadership transfer is never cancelled",
                "dissertation, section 3.10; tikv #19922",
                ["still hands over", "has had no answer"])
        case .countsOldTerms:
            PlantDescription(
                "entries of earlier terms are committed by counting",
                "Raft, section 5.4.2, Figure 8",
                ["could be elected without it", "is committed", "lacks committed"])
        case .takesStaleAppended:
            PlantDescription(
                "an acknowledgement of an earlier term counts",
                "Raft, section 5.1; openraft cecb5de8",
                ["on the disks of a quorum", "has not said so"])
        case .takesStaleHeartbeatReplies:
            PlantDescription(
                "a heartbeat response from an earlier term counts",
                "dissertation, section 6.4; etcd #20418",
                ["answered a read", "has not said so"])
        case .commitsToLogEnd:
            PlantDescription(
                "a follower's commit goes to its log's end, not to the last new entry",
                "Raft, Figure 2: AppendEntries, rule 5",
                ["for committed"])
        case .heartbeatCommitsBlindly:
            PlantDescription(
                "a heartbeat names the leader's commit, whatever the follower's log holds",
                "Raft, Figure 2: AppendEntries, rule 5; etcd bcastHeartbeat",
                ["for committed", "counts as acknowledged"])
        case .acknowledgesWholeLog:
            PlantDescription(
                "a follower acknowledges its whole log instead of the entries received",
                "Raft, Figure 2: matchIndex",
                ["on the disks of a quorum", "for committed", "doesn't have"])
        case .acknowledgesBeforeSaving:
            PlantDescription(
                "an acknowledgement is sent before the entries are on disk",
                "Raft, Figure 2: persistent state before answers",
                ["acknowledged entr"])
        case .promisesUnwritten:
            PlantDescription(
                "an acknowledgement is sent after only the first of the writes it covers",
                "Flotilla regression",
                ["acknowledged entr", "asked for votes", "promised its vote"])
        case .truncatesWhatAgrees:
            PlantDescription(
                "an append truncates later entries even without a conflict",
                "Raft, Figure 2: AppendEntries, rule 3",
                ["on the disks of a quorum", "lacks committed"])
        case .staleCompletionVouches:
            PlantDescription(
                "a late write completion marks replacement entries as durable",
                "etcd raft: the append ABA race",
                ["on the disks of a quorum"],
                defence:
                    "only a leader counts its own disk, and its vote was written after all replaced entries"
            )
        case .inflightNeverCleared:
            PlantDescription(
                "an answered append stays in flight",
                "etcd raft #10217",
                ["in flight that are answered"])
        case .noAdmission:
            PlantDescription(
                "the proposal queue is unbounded",
                "etcd raft: MaxUncommittedEntriesSize",
                ["beyond its bound"])
        case .appliesUnwritten:
            PlantDescription(
                "committed entries are applied before they are in the local log",
                "Flotilla regression",
                ["its log ends with", "its log goes to"])
        case .forgetsCommittedChanges:
            PlantDescription(
                "a restarted replica campaigns with an outdated membership",
                "decision 0022",
                ["changes ago", "two leaders", "lacks committed", "for committed", "hasn't applied the change"])
        case .secondChange:
            PlantDescription(
                "a membership change is accepted while another is pending",
                "dissertation, section 4.1",
                ["changes ago", "for committed", "on the disks of a quorum"])
        case .changeBeforeOpening:
            PlantDescription(
                "a membership change is accepted before the leader commits an entry of its term",
                "Ongaro, raft-dev, July 2015",
                ["changes ago"],
                defence:
                    """
                    RaftCore.propose requires all membership changes in the log to be applied, and by Leader \
                    Completeness the log has every committed one
                    """
            )
        case .campaignsBeforeApplying:
            PlantDescription(
                "a replica campaigns before applying a committed membership change",
                "etcd #7280",
                ["changes ago", "hasn't applied the change"])
        case .membershipUnsynced:
            PlantDescription(
                "an applied membership change is not synced",
                "etcd #7280's sibling; decision 0018",
                ["may lose"])
        case .countsLearners:
            PlantDescription(
                "learners count toward the commit quorum",
                "dissertation, section 4.2.1",
                ["on the disks of a quorum"])
        case .ignoresLives:
            PlantDescription(
                "messages of an earlier incarnation are accepted",
                "TigerBeetle #2996",
                ["voted in term", "on the disks of a quorum", "lacks committed", "for committed", "has not said so"])
        case .vouchesWhileBlocked:
            PlantDescription(
                "a voter change is acknowledged before the previous one is applied",
                "decision 0026",
                ["lack what was staged"])
        case .keepsProgressOfLostDisk:
            PlantDescription(
                "a replaced member inherits the match index of its lost disk",
                "TigerBeetle #2996",
                ["on the disks of a quorum", "has not said so"])
        case .readsBeforeOpening:
            PlantDescription(
                "a leader reads at a commit index from before its term",
                "dissertation, section 6.4, step 1; etcd #7331",
                ["answered a read"])
        case .readsJoinOpenRound:
            PlantDescription(
                "a read joins a ReadIndex round that started before it",
                "etcd #20418",
                ["answered a read", "no majority was asked"])
        case .readsBeforeApplying:
            PlantDescription(
                "a read is served before its read index is applied",
                "dissertation, section 6.4, step 4",
                ["answered a read"])
        case .trustsOwnClock:
            PlantDescription(
                "the leader's clock alone sets log time",
                "decision 0023",
                ["ahead of the time"])
        case .logTimeBackwards:
            PlantDescription(
                "log time is the last stamp, not the largest",
                "decision 0023",
                ["the largest stamp so far"])
        case .snapshotKeepsTerm:
            PlantDescription(
                "a snapshot from a later term does not raise the replica's term",
                "Flotilla regression",
                ["its log ends with term", "acknowledged", "for committed", "on the disks of a quorum", "after term"])
        case .snapshotForgetsVote:
            PlantDescription(
                "a snapshot overwrites the replica's term and vote",
                "Raft, Figure 2: persistent state",
                ["before the term was on disk", "had promised", "before it was on disk"])
        case .snapshotDropsAcknowledged:
            PlantDescription(
                "a snapshot that matches the log discards later entries",
                "Raft, Figure 13, rule 6",
                ["on the disks of a quorum", "lacks committed", "could be elected"])
        case .keepsOldLogRows:
            PlantDescription(
                "a snapshot leaves the old log's rows on the disk",
                "hashicorp/raft #697",
                ["no leader has written"])
        case .compactsDuringSnapshots:
            PlantDescription(
                "the log after a snapshot in transit is compacted",
                "ClickHouse NuRaft #118",
                ["in a row"])
        case .dropsBeforeDurable:
            PlantDescription(
                "a family is dropped while the disk still maps it",
                "Flotilla regression",
                ["its disk still maps"])
        case .sweepsStaged:
            PlantDescription(
                "staged families count as orphans when a directory is opened",
                "NATS #7556",
                ["its family gone", "can't write"])
        }
    }
}
