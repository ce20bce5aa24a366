extension World {
    /// What a run found.
    public struct Report: Sendable, Codable {
        public var seed: UInt64
        public var violation: String?
        public var events: UInt64 = 0
        public var virtualTime: UInt64 = 0
        public var nodes = 0
        public var elections = 0
        public var crashes = 0
        public var snapshots = 0
        /// Members added and removed.
        public var changes = 0
        public var maps = 0
        /// Shards that were activated by the group that they moved to.
        public var moves = 0
        /// 1 if there was one.
        public var runsWithMoves = 0
        /// Fetches that went on where they had broken off, and copies that were refused for what had happened to them.
        public var resumed = 0
        public var spilledExports: Int = 0
        /// Writes that waited for a first copy.
        public var curbed = 0
        /// Pages of changes that ended inside a log entry.
        public var splitEntries: Int = 0
        /// Exports that were streamed for lack of disk space, and those that their source closed early.
        public var streamedExports: Int = 0
        public var closedExports: Int = 0
        /// Copies that members got from their own group, and moves that were ended by force.
        public var fromFellows = 0
        public var forced = 0
        /// Batches from a replica on the same host, and snapshots that a follower was asked for.
        public var sharedFiles: Int = 0
        public var followerSnapshots: Int = 0
        /// Of these, those whose target had begun to decide.
        public var overruled = 0
        /// Groups that lost all their disks, and writes that were lost with them or by force.
        public var groupsLost = 0
        public var writesLost = 0
        /// Bits that flipped on disks, and disks that were lost, for that or another reason.
        public var bitsFlipped = 0
        public var disksLost = 0
        public var silentlyDamaged: Int = 0
        public var repairs: Int = 0
        /// Shards whose rows were made unreadable, and the repairs after apply had reached such rows.
        public var madeUnreadable: Int = 0
        public var snapshotRepairs: Int = 0
        /// Silent damage in the only independent copy of a group's current state.
        public var undetectable: Int = 0
        public var damaged = 0
        /// Operations of clients, by what they heard.
        public var answered = 0
        public var failed = 0
        public var unknown = 0
        public var followerReads: Int = 0
        /// Blocking pops that returned an element.
        public var blockingPops: Int = 0
        package var redis: RedisCounts = RedisCounts()
        /// Requests that found too much waiting.
        public var busy = 0
        /// Writes that were executed.
        public var executed = 0
        /// Attempts that got the answer of an earlier one.
        public var repeats = 0
        public var sessions = 0
        public var clientCrashes = 0
        /// Restarts with the old build after the new one, and runs that finalized before the faults ended.
        public var rollbacks: Int = 0
        /// Requests for an engine from another package.
        public var enginesAllowed: Int = 0
        public var enginesRefused: Int = 0
        public var finalizedUnderFaults: Int = 0
        public var hostsLost: Int = 0
        package var outdatedCopies: Int = 0
        public var zonesLost: Int = 0
        /// Hosts whose disk became full for the rest of the run.
        public var hostsFilled: Int = 0
        /// Requests to remove a voter on a full disk while another voter has an alarm.
        public var stalledVotersRemoved: Int = 0
        /// Host reports at which a group needed the copy of a replaced voter on a full disk.
        public var stalledVotersNeeded: Int = 0
        public var replicasDeleted: Int = 0
        public var conversions: Int = 0
        public var backupsExpired: Int = 0
        /// Consistent backups that were checked, confirmations that failed, and backups without a cut.
        package var cuts: Int = 0
        package var cutsRefused: Int = 0
        package var cutsFailed: Int = 0
        /// Backups that equal the previous one plus the log, and restores to a random time.
        package var basesReplayed: Int = 0
        package var restores: Int = 0
        package var restoresInMigrations: Int = 0
        /// Groups that a restore stopped early, at a cutover.
        package var earlyStops: Int = 0
        package var logGaps: Int = 0
        package var backupsLost: Int = 0
        package var backupsReadBack: Int = 0
        /// Client proposals that waited for a cutover.
        public var heldProposals: Int = 0
        /// Each is the highest count of one process.
        package var copyPauses: Int = 0
        package var clockRestarts: Int = 0
        /// Decisions of the planner. One that is not stored counts again.
        package var movesBySize: Int = 0
        package var groupsDissolved: Int = 0
        package var compactions: Int = 0
        package var hostsMoved: Int = 0
        package var faultPairs: Int = 0
        package var forks: Int = 0
        package var divergedCopies: Int = 0
        /// Those of them that were about to be deleted.
        package var divergedBeforeDeletion: Int = 0
        package var disputesInterrupted: Int = 0

        /// Counts another run in.
        public mutating func add(_ other: Report) {
            events += other.events
            virtualTime += other.virtualTime
            nodes += other.nodes
            elections += other.elections
            crashes += other.crashes
            snapshots += other.snapshots
            changes += other.changes
            maps += other.maps
            moves += other.moves
            runsWithMoves += other.runsWithMoves
            resumed += other.resumed
            fromFellows += other.fromFellows
            sharedFiles += other.sharedFiles
            followerSnapshots += other.followerSnapshots
            forced += other.forced
            overruled += other.overruled
            spilledExports += other.spilledExports
            curbed += other.curbed
            splitEntries += other.splitEntries
            streamedExports += other.streamedExports
            closedExports += other.closedExports
            groupsLost += other.groupsLost
            writesLost += other.writesLost
            bitsFlipped += other.bitsFlipped
            disksLost += other.disksLost
            silentlyDamaged += other.silentlyDamaged
            repairs += other.repairs
            madeUnreadable += other.madeUnreadable
            snapshotRepairs += other.snapshotRepairs
            undetectable += other.undetectable
            damaged += other.damaged
            answered += other.answered
            failed += other.failed
            unknown += other.unknown
            followerReads += other.followerReads
            blockingPops += other.blockingPops
            redis.add(other.redis)
            busy += other.busy
            executed += other.executed
            repeats += other.repeats
            sessions += other.sessions
            clientCrashes += other.clientCrashes
            rollbacks += other.rollbacks
            enginesAllowed += other.enginesAllowed
            enginesRefused += other.enginesRefused
            finalizedUnderFaults += other.finalizedUnderFaults
            hostsLost += other.hostsLost
            outdatedCopies += other.outdatedCopies
            zonesLost += other.zonesLost
            hostsFilled += other.hostsFilled
            stalledVotersRemoved += other.stalledVotersRemoved
            stalledVotersNeeded += other.stalledVotersNeeded
            replicasDeleted += other.replicasDeleted
            conversions += other.conversions
            backupsExpired += other.backupsExpired
            cuts += other.cuts
            cutsRefused += other.cutsRefused
            cutsFailed += other.cutsFailed
            basesReplayed += other.basesReplayed
            restores += other.restores
            restoresInMigrations += other.restoresInMigrations
            earlyStops += other.earlyStops
            logGaps += other.logGaps
            backupsLost += other.backupsLost
            backupsReadBack += other.backupsReadBack
            heldProposals += other.heldProposals
            copyPauses += other.copyPauses
            clockRestarts += other.clockRestarts
            movesBySize += other.movesBySize
            groupsDissolved += other.groupsDissolved
            compactions += other.compactions
            hostsMoved += other.hostsMoved
            faultPairs += other.faultPairs
            forks += other.forks
            divergedCopies += other.divergedCopies
            divergedBeforeDeletion += other.divergedBeforeDeletion
            disputesInterrupted += other.disputesInterrupted
        }

        public var summary: String {
            let cluster =
                "\(virtualTime / 1_000) virtual seconds, \(nodes) nodes, \(events) events, \(elections) elections, "
                + "\(crashes) crashes, \(bitsFlipped) bits flipped, \(disksLost) disks lost, \(snapshots) snapshots, \(changes) changes of members, \(maps) maps, "
                + "\(moves) moves in \(runsWithMoves) runs, \(resumed) fetches resumed, \(spilledExports) exports spilled, "
                + "\(silentlyDamaged) shards silently damaged, \(repairs) repairs, \(undetectable) undetectable, "
                + "\(madeUnreadable) shards unreadable, \(snapshotRepairs) repairs by snapshot, "
                + "\(damaged) copies damaged, \(fromFellows) from fellow members, \(curbed) writes curbed, "
                + "\(sharedFiles) batches passed as files, \(followerSnapshots) snapshots from followers, "
                + "\(splitEntries) pages ended inside an entry, \(heldProposals) proposals held, "
                + "\(copyPauses) copy pauses, \(clockRestarts) shard clock restarts, "
                + "\(streamedExports) exports pinned (\(closedExports) closed for space), "
                + "\(forced) moves ended by force (\(overruled) behind a decision), \(groupsLost) groups and \(writesLost) writes lost"
            let clients =
                "\(answered) operations answered, \(unknown) with an unknown outcome, \(failed) failed, \(busy) requests refused as too many, \(executed) "
                + "writes executed, \(repeats) repeated, \(followerReads) follower reads, \(sessions) sessions, \(clientCrashes) clients crashed"
            let upgrades: String =
                ", \(rollbacks) rollbacks, \(finalizedUnderFaults) finalizations under faults"
                + ", \(enginesAllowed) outside engines allowed and \(enginesRefused) refused"
            let hosts =
                ", \(hostsLost) hosts and \(zonesLost) zones lost, \(replicasDeleted) replicas deleted, "
                + "\(hostsFilled) hosts filled, \(conversions) conversions, \(backupsExpired) backups expired, "
                + "\(movesBySize) moves by size, \(groupsDissolved) groups dissolved, \(compactions) compactions, "
                + "\(hostsMoved) hosts moved"
            let backups =
                ", \(cuts) consistent backups (\(cutsRefused) confirmations refused, \(cutsFailed) without a cut), "
                + "\(backupsLost) backups lost, \(backupsReadBack) read back"
            let replays =
                ", \(basesReplayed) backups replayed, \(restores) restores (\(restoresInMigrations) during migrations, "
                + "\(earlyStops) early stops), \(logGaps) gaps"
            let pairs =
                ", \(faultPairs) fault pairs, \(forks) forks, \(divergedCopies) copies set aside "
                + "(\(divergedBeforeDeletion) before a deletion), "
                + "\(disputesInterrupted) disputes interrupted"
            return cluster + ", " + clients + (cuts + cutsFailed > 0 ? backups : "") + (restores > 0 ? replays : "")
                + (rollbacks + finalizedUnderFaults > 0 ? upgrades : "")
                + (blockingPops > 0 ? ", \(blockingPops) blocking pops" : "") + redis.summary
                + (hostsLost + zonesLost + replicasDeleted > 0 ? hosts : "") + (faultPairs > 0 ? pairs : "")
        }
    }
}
