internal import Engines
internal import RaftLog

/// A driver with the inputs of its round, and what was last said of it. Whoever has the turn has it.
struct Driving: Sendable {
    /// A clock that is set by the network moves by less; in milliseconds.
    static let clockToleranceMax: Int64 = 2_000

    var driver: ReplicaDriver
    var inputs: [ReplicaInput] = []
    private var proposals = Gathering<ReplicaInput>()
    private var reads = Gathering<ReplicaInput>()
    private var hold: ProposalHold = ProposalHold()
    let tickInterval: Milliseconds
    /// So long a quiet group goes without a tick at most.
    private var restMax: Milliseconds { 20 * tickInterval }
    var nextTick: Milliseconds
    /// The log's end and the read round at the last tick.
    private var seen: (index: LogIndex, round: UInt64) = (0, 0)
    /// Of the engine, at the last tick.
    private var workDone: UInt64 = 0
    private var role: RaftCore.Role
    private var term: Term
    private var leader: ReplicaID?
    private var membership: Membership
    private var installed: UInt64
    private var waitsFor: String?
    private var resignation: RaftCore.Resignation?
    private var begunTerm: Term = 0
    private var clockJumps = false
    private var hasFailed: Bool = false

    init(_ driver: ReplicaDriver, tickInterval: Milliseconds, now: Milliseconds) {
        self.driver = driver
        self.tickInterval = tickInterval
        nextTick = now + tickInterval
        role = driver.core.role
        term = driver.core.term
        leader = driver.core.leader
        membership = driver.core.membership
        installed = driver.snapshotsInstalled
        waitsFor = driver.waitsFor
    }

    /// Whether the input has others before it for which it may wait.
    mutating func gather(_ input: ReplicaInput, now: Milliseconds) -> Bool {
        switch input {
        case .propose(_, _, isUrgent: false): proposals.add(input)
        case .read(_, isUrgent: false): reads.add(input)
        case .holdProposals(let duration): hold.begin(for: duration, now: now)
        case .releaseProposals: hold.end(now: now)
        default: return false
        }
        return true
    }

    /// Those whose turn has come are the inputs from now on.
    mutating func takeGathered(now: Milliseconds) {
        let leads = driver.core.isLeader
        inputs.removeAll(keepingCapacity: true)
        if !driver.awaitsClocks(now: now), !(leads && hold.isActive(now: now)) {
            proposals.take(
                done: leads ? driver.core.commit : nil, begun: driver.core.lastPosition.index, now: now, into: &inputs)
        }
        reads.take(
            done: leads ? driver.core.confirmedReadRound : nil, begun: driver.core.readRound, now: now, into: &inputs)
    }

    /// - Parameters:
    ///   - work: what the engine has done so far.
    ///   - isFull: it tries again and again for want of room, and what it does comes to nothing.
    mutating func tick(work: UInt64, isFull: Bool, now: Milliseconds) {
        driver.isDiskFull = isFull
        if work != workDone, !isFull { driver.diskMoved(now: now) }
        workDone = work
        driver.tick(now: now)
        nextTick = now + tickInterval
        let state = (driver.core.lastPosition.index, driver.core.readRound)
        if state == seen, !hold.isActive(now: now), let rest = driver.restsUntil {
            nextTick = max(nextTick, min(rest, now + restMax))
        }
        seen = state
    }

    /// True: ticks were being left out, and the next one has been brought forward.
    mutating func endsRest(now: Milliseconds) -> Bool {
        guard nextTick > now + tickInterval, (driver.restsUntil ?? 0) < nextTick || hold.isActive(now: now) else {
            return false
        }
        nextTick = now + tickInterval
        return true
    }

    /// What has changed since this was last asked.
    mutating func news() -> [ReplicaEvent] {
        var events: [ReplicaEvent] = []
        if resignation != driver.core.resignation {
            resignation = driver.core.resignation
            if let resignation { events.append(.resigned(resignation)) }
        }
        if role != driver.core.role || term != driver.core.term || leader != driver.core.leader {
            (role, term, leader) = (driver.core.role, driver.core.term, driver.core.leader)
            events.append(.roleChanged(role, term: term, leader: leader))
        }
        if membership != driver.core.membership {
            membership = driver.core.membership
            events.append(.membershipChanged(membership))
        }
        if installed != driver.snapshotsInstalled {
            installed = driver.snapshotsInstalled
            events.append(.snapshotInstalled(LogPosition(index: driver.core.applied, term: driver.core.term)))
        }
        let begun = driver.core.hasCommittedInTerm ? driver.core.term : 0
        if begunTerm != begun {
            begunTerm = begun
            if begun > 0 { events.append(.termBegan(begun)) }
        }
        let jumps = driver.clockAhead > Self.clockToleranceMax
        if jumps != clockJumps {
            clockJumps = jumps
            events.append(.clockJumped(ahead: jumps ? driver.clockAhead : 0))
        }
        if waitsFor != driver.waitsFor {
            waitsFor = driver.waitsFor
            events.append(.waits(forStaged: waitsFor))
        }
        if driver.core.hasLostEntries || driver.core.contradictsLeader, !exchange(&hasFailed, with: true) {
            events.append(.failed(driver.core.hasLostEntries ? .outdatedCopy : .divergedCopy))
        }
        return events
    }
}

/// What reaches a driver through its host.
enum ReplicaInput: Sendable {
    case message(Message)
    case lostTouch(ReplicaID)
    case propose([UInt8], token: UInt64, isUrgent: Bool)
    case read(token: UInt64, isUrgent: Bool)
    case followerRead(token: UInt64)
    case confirmResults(after: LogIndex, token: UInt64)
    case change(MembershipChange, @Sendable (Result<LogPosition, RaftCore.ChangeRefusal>) -> Void)
    case transfer(ReplicaID?)
    case entriesUnreadable(for: ReplicaID)
    case completed(WriteCompletion)
    case entries([Entry], to: ReplicaID)
    case snapshotStarted(to: ReplicaID, LogPosition)
    case snapshotEnded(to: ReplicaID, LogPosition?)
    case staged
    case install(SnapshotInstall)
    case expedite
    case holdProposals(Milliseconds)
    case releaseProposals
    case holdLog(Milliseconds)
    case limitLog(bytes: Int)
    case keepUnarchivedLog(Bool)
    case didArchiveLog(through: LogIndex)
    case tick
}
