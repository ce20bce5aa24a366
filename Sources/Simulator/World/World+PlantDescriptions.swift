extension World.Plant: PlantedBug {
    public var description: PlantDescription {
        switch self {
        case .answersForgottenEarly:
            PlantDescription(
                "a group discards results that a client may still request", "RIFL (SOSP 2015), section 3",
                ["to a write that was answered", " answers appended("])
        case .liveSessionsEvicted:
            PlantDescription(
                "session rows are evicted 1.5 s before expiry", "dissertation, section 6.3",
                ["to a write that was answered", " answers appended("])
        case .answersInMemoryOnly:
            PlantDescription(
                "a session's later results are not persisted", "dissertation, section 6.3",
                ["which another replica has answered", "other contents than were frozen"])
        case .deletesNotRecorded:
            PlantDescription(
                "a delete is executed and not recorded in its session", "dissertation, section 6.3",
                ["to a write that was answered", " answers appended("])
        case .closedSessionsForgotten:
            PlantDescription(
                "a closed session leaves no tombstone", "dissertation, section 6.3",
                ["to a write that was answered", " answers appended("])
        case .unconfirmedReads:
            PlantDescription(
                "a leader serves reads without confirming leadership", "dissertation, section 6.4",
                ["is not linearizable"])
        case .followerReads:
            PlantDescription(
                "followers serve reads from local state", "dissertation, section 6.4",
                ["is not linearizable"])
        case .retriesInNewSession:
            PlantDescription(
                "a client repeats a lost write in a new session", "dissertation, section 6.3",
                ["is executed twice"])
        case .lostTakenForNotSent:
            PlantDescription(
                "a client treats a timeout as a request that was never sent", "jetcd 0.8.2",
                ["nothing was done"])
        case .freezesFirst:
            PlantDescription("a shard is frozen, and then copied", "decision 0027", ["no group served"])
        case .ownCommandsWait:
            PlantDescription(
                "client proposals starve internal commands, so a hot shard is never frozen",
                "valkey #4545", ["the hot shard has arrived"])
        case .clusterUnsaid:
            PlantDescription(
                "requests omit the cluster ID, and a node of another cluster reuses a known address",
                "Flotilla regression",
                ["is not linearizable", "no replica has executed it"])
        case .unknownCalledDone:
            PlantDescription(
                "a client reports success for a put with an unknown outcome", "Jepsen: indeterminate operations",
                ["no replica has executed it"])
        case .unknownCalledFailed:
            PlantDescription(
                "a client reports failure for a write with an unknown outcome", "Jepsen: indeterminate operations",
                ["nothing was done"])
        case .activatesUnstaged:
            PlantDescription(
                "a shard is activated after only one member has staged it",
                "decision 0012",
                ["voters have staged"])
        case .collectsBeforeActivation:
            PlantDescription(
                "the source deletes its copy before activation", "NATS #7556",
                ["which no group has activated"])
        case .unfreezesOnTimeout:
            PlantDescription(
                "the source unfreezes a shard after a timeout", "redis #15629, valkey #2724",
                ["no group has rejected its move"])
        case .leavesSessionsBehind:
            PlantDescription(
                "session rows do not migrate with their shard", "RIFL (SOSP 2015), section 5",
                ["to a write that was answered", " answers appended("])
        case .adoptsTwice:
            PlantDescription(
                "a shard marked empty in the map is initialized twice",
                "Flotilla regression",
                ["which is frozen", "which is served by"])
        case .servesOverruled:
            PlantDescription(
                "a target keeps serving after a forced abort", "decision 0028",
                ["which is not its own"])
        case .staysGone:
            PlantDescription(
                "after a forced abort, a source that deleted its copy does not recreate the shard",
                "decision 0055", ["and the logs don't", "is still on its way"])
        case .givenUpTargetStays:
            PlantDescription(
                "give-up does not abort incoming migrations", "decision 0055",
                ["and the logs don't", "is still on its way"])
        case .servesByOldMap:
            PlantDescription(
                "a group serves reads by a stale shard map", "MIT 6.5840, lab 5B",
                ["is not linearizable"])
        case .reusesEpochs:
            PlantDescription(
                "a migration's epoch is reused", "tikv: region epochs",
                ["is used a second time"])
        case .outlivesHolds:
            PlantDescription(
                "a migration hold never expires", "Flotilla regression",
                ["moves are held long after"])
        case .ignoresHolds:
            PlantDescription(
                "moves begin while they are held", "Flotilla regression",
                ["although moves are held"])
        case .readsFrozen:
            PlantDescription(
                "a frozen shard is read", "MIT 6.5840, lab 5B",
                ["which its log has frozen"])
        case .skipsHashes:
            PlantDescription(
                "the target does not verify the content hash", "Jepsen on NATS 2.12.1",
                ["lacks what was frozen"])
        case .snapshotWithoutStaged:
            PlantDescription(
                "a snapshot omits families that were staged outside the log", "decision 0012",
                ["isn't what its writes make", "keeping both", "which another replica has answered", " answers "])
        case .collectsUncompared:
            PlantDescription(
                "the source deletes its copy without comparing hashes", "NATS #7556",
                ["keeping both"],
                defence:
                    """
                    each target member verifies its copy (ReplicaStaging.refusal(ofLoaded:)), and silent corruption is \
                    not simulated
                    """
            )
        case .writesWhileFrozen:
            PlantDescription(
                "a frozen shard is written", "MIT 6.5840, lab 5B",
                ["which is frozen"])
        case .abandonsFrozen:
            PlantDescription(
                "the source aborts a migration unilaterally after the freeze", "decision 0028",
                ["ends the move of"])
        case .servesAfterCollect:
            PlantDescription(
                "a group keeps serving a shard after migrating it away", "MIT 6.5840, lab 5B",
                ["which is served by"])
        case .activatesHalfLoaded:
            PlantDescription(
                "a shard counts as staged when half of it is loaded", "ClickHouse NuRaft #118",
                ["lacks what was frozen"])
        case .earlierRoundsCount:
            PlantDescription(
                "a response from an earlier copy round counts for the final round",
                "Flotilla regression",
                ["lacks what was frozen"])
        case .deletesNotNoted:
            PlantDescription(
                "deletes during a migration are not tracked", "Valkey #2724; decision 0027",
                ["other contents than were frozen"])
        case .sessionsNotNoted:
            PlantDescription(
                "session changes during a migration are not tracked", "decision 0027",
                ["other contents than were frozen"])
        case .versionsStartAnew:
            PlantDescription(
                "key versions restart from the target's log index after a migration", "etcd: revisions never fall",
                [" in version "])
        case .clearsNotNoted:
            PlantDescription(
                "clearing a shard during a migration is not tracked", "decision 0027",
                ["other contents than were frozen", "isn't what its writes make"])
        case .guardsIgnored:
            PlantDescription(
                "a transaction ignores its preconditions", "Redis: WATCH",
                ["where "])
        case .halfDone:
            PlantDescription(
                "an aborted transaction keeps its partial writes", "Redis: MSETNX",
                ["where ", "isn't what its writes make", "is not linearizable", "has another value than"])
        case .keysEndEarly:
            PlantDescription(
                "keys are deleted 200 ms before they expire", "Redis: the master decides expiry",
                ["where ", "isn't what its writes make", "is not linearizable", "has another value than"])
        case .forgetsTimeShift:
            PlantDescription(
                "a migrated shard adopts the target's clock, which may be earlier", "decision 0035",
                ["was at "])
        case .takesAnyCopyForAll:
            PlantDescription(
                "with the source unreachable, the target treats a partial copy as complete", "decision 0061",
                ["with other contents than were frozen", "which is served by"])
        case .goesBackForOldTries:
            PlantDescription(
                "a stale write completion rewinds a retried apply",
                "Flotilla regression",
                ["are committed, not applied, and not in memory", "after applied"])
        }
    }
}
