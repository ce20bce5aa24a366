internal import FlotillaSharding
internal import RaftLog

extension World {
    /// Known defects above Raft that can be put back on purpose, to see that they are found.
    public enum Plant: String, CaseIterable, Sendable, Codable {
        /// A group forgets answers that a client may still ask for.
        case answersForgottenEarly = "answers-forgotten-early"
        /// The rows of sessions go before the sessions end.
        case liveSessionsEvicted = "live-sessions-evicted"
        /// A session's later answers are not written to the disk.
        case answersInMemoryOnly = "answers-in-memory-only"
        /// A delete is executed and not recorded in its session.
        case deletesNotRecorded = "deletes-not-recorded"
        /// A session that was closed is forgotten at once.
        case closedSessionsForgotten = "closed-sessions-forgotten"
        /// A leader answers reads without asking whether it still leads.
        case unconfirmedReads = "world-unconfirmed-reads"
        /// Whoever is asked answers reads from what it has.
        case followerReads = "follower-reads"
        /// A client repeats a lost write in a new session.
        case retriesInNewSession = "retries-in-new-session"
        /// A client takes a request that had no answer for one that was never sent.
        case lostTakenForNotSent = "lost-taken-for-not-sent"
        /// A client calls a write failed whose outcome is unknown.
        case unknownCalledFailed = "unknown-called-failed"
        /// A client calls a put done whose outcome is unknown.
        case unknownCalledDone = "unknown-called-done"
        /// Requests don't say which cluster they mean.
        case clusterUnsaid = "cluster-unsaid"

        /// A shard is activated as soon as one member has staged it.
        case activatesUnstaged = "activate-without-staged-quorum"
        /// The source removes its copy before anybody has activated the shard.
        case collectsBeforeActivation = "collect-before-activation"
        /// A source that has waited for long serves again.
        case unfreezesOnTimeout = "unfreeze-on-timeout"
        /// The rows of sessions don't come with a shard.
        case leavesSessionsBehind = "sessions-left-behind"
        /// Blank shards are adopted again.
        case adoptsTwice = "adopt-twice"
        /// A group answers reads of a shard that its old map gives it.
        case servesByOldMap = "stale-map-served"
        /// The epoch of a move is not used up by it.
        case reusesEpochs = "epoch-reused"
        /// Nothing ends a hold but its holder.
        case outlivesHolds = "hold-outlived"
        /// Moves begin while they are held.
        case ignoresHolds = "hold-ignored"
        /// A frozen shard is read.
        case readsFrozen = "read-after-freeze"
        /// Nobody looks whether what has arrived is what was frozen.
        case skipsHashes = "content-hash-skipped"
        /// A snapshot holds what the log has made, and not what was staged beside it.
        case snapshotWithoutStaged = "snapshot-without-staged"
        /// The source removes its copy without a look at it.
        case collectsUncompared = "collect-without-comparing"
        /// A target that comes back after its move was forced serves on.
        case servesOverruled = "overruled-served"
        /// A frozen shard is written.
        case writesWhileFrozen = "write-while-frozen"
        /// A source ends a move alone though it has frozen the shard for it.
        case abandonsFrozen = "abandon-frozen"
        /// A group that has handed a shard over serves it further.
        case servesAfterCollect = "serving-after-leaving"
        /// What clients have waiting keeps the group's own commands out.
        case ownCommandsWait = "own-commands-wait"
        /// A shard counts as staged when it is half loaded.
        case activatesHalfLoaded = "half-loaded-activated"
        /// What a member has answered in an earlier round of copying counts for the last.
        case earlierRoundsCount = "earlier-rounds-count"
        /// Rows that go while their shard is being copied are not noted.
        case deletesNotNoted = "deletes-not-noted"
        /// The rows of sessions that change while their shard is being copied are not noted.
        case sessionsNotNoted = "sessions-not-noted"
        /// What a write from before a new try says of waiting counts for the new one.
        case goesBackForOldTries = "goes-back-for-old-tries"
        /// The versions of a shard's keys go on as its new group's log does.
        case versionsStartAnew = "versions-start-anew"
        /// What an administrator deletes while its shard is being copied is not noted.
        case clearsNotNoted = "clears-not-noted"
        /// A transaction is carried out whatever its guards say.
        case guardsIgnored = "guards-ignored"
        /// Of a transaction that is all or nothing the steps that came about stay.
        case halfDone = "half-done"
        /// Keys go a while before they end.
        case keysEndEarly = "keys-end-early"
        /// A shard that has moved goes by its new group's time.
        case forgetsTimeShift = "time-shift-forgotten"
        /// A shard is frozen, and then copied.
        case freezesFirst = "freeze-before-copy"
        /// A source that has removed its copy doesn't begin anew when force gives it the shard back.
        case staysGone = "gone-for-ever"
        /// A group that is given up keeps what is on its way there.
        case givenUpTargetStays = "given-up-target-stays"
        /// A target whose source is away takes a copy that has followed it for all of the shard.
        case takesAnyCopyForAll = "any-copy-is-all"

        /// Those that are put into Raft.
        var inRaft: RaftCore.Plant? { self == .goesBackForOldTries ? .goesBackForOldTries : nil }

        /// Those that are put into the machine itself.
        var inGroup: GroupMachine.Plant? {
            switch self {
            case .answersForgottenEarly: .forgetsAnswersEarly
            case .liveSessionsEvicted: .evictsLiveSessions
            case .answersInMemoryOnly: .keepsAnswersInMemoryOnly
            case .deletesNotRecorded: .forgetsDeletes
            case .closedSessionsForgotten: .forgetsClosedSessions
            case .activatesUnstaged: .activatesUnstaged
            case .leavesSessionsBehind: .leavesSessionsBehind
            case .adoptsTwice: .adoptsTwice
            case .writesWhileFrozen: .writesWhileFrozen
            case .abandonsFrozen: .abandonsFrozen
            case .servesAfterCollect: .servesAfterCollect
            case .deletesNotNoted: .notesNoDeletes
            case .sessionsNotNoted: .notesNoSessions
            case .versionsStartAnew: .versionsStartAnew
            case .clearsNotNoted: .notesNoClears
            case .guardsIgnored: .ignoresGuards
            case .halfDone: .keepsHalf
            case .keysEndEarly: .endsKeysEarly
            case .forgetsTimeShift: .forgetsTimeShift
            default: nil
            }
        }

        /// Those that are put into what decides about moves.
        var inMoves: MovePlant? {
            switch self {
            case .activatesUnstaged: .activatesUnstaged
            case .collectsBeforeActivation: .collectsBeforeActivation
            case .unfreezesOnTimeout: .unfreezesOnTimeout
            case .adoptsTwice: .adoptsTwice
            case .abandonsFrozen: .abandonsFrozen
            case .skipsHashes: .skipsHashes
            case .freezesFirst: .freezesFirst
            case .earlierRoundsCount: .countsEarlierRounds
            case .collectsUncompared: .collectsUncompared
            case .servesOverruled: .servesOverruled
            case .staysGone: .staysGone
            case .takesAnyCopyForAll: .takesAnyCopyForAll
            default: nil
            }
        }

        /// What it is found in, if not in any run.
        var scenario: Scenario? {
            switch self {
            case .ownCommandsWait: .hotShard
            case .freezesFirst: .longCopy
            default: nil
            }
        }

        var inController: ControllerMachine.Plant? {
            switch self {
            case .reusesEpochs: .reusesEpochs
            case .outlivesHolds: .outlivesHolds
            case .ignoresHolds: .ignoresHolds
            case .givenUpTargetStays: .keepsMovesToGivenUp
            default: nil
            }
        }
    }
}
