internal import Bytes

/// One machine's clock, as steady as its monotonic one: what the wall clock jumps ahead is followed by a tenth of the time
/// that passes, and shown meanwhile (`ahead`). What it jumps back is followed at once, since log time never goes back. A
/// pure value; times in milliseconds.
public struct SteadyClock: Sendable {
    /// What the clock showed at `at` (monotonic); `nil` before the first look.
    private var base: (time: Milliseconds, at: Milliseconds)?
    /// How far the wall clock is ahead of what is shown.
    public private(set) var ahead: Int64 = 0
    private static let interval: Milliseconds = 100

    public init() {}

    /// The wall clock shows `wall`.
    public mutating func observe(wall: Milliseconds, now: Milliseconds) {
        // Beyond what a clock can show in this millennium a sum could overflow.
        let wall = min(wall, Self.timeMax)
        guard let base else { return self.base = (wall, now) }
        guard now >= base.at + Self.interval else { return }
        let passed = now - base.at
        let expected = base.time.addingClamped(passed)
        let followed = min(wall, expected.addingClamped(passed / 10))
        ahead = Int64(wall - followed)
        self.base = (followed, now)
    }

    /// 0 before the first look.
    public func time(_ now: Milliseconds) -> Milliseconds {
        base.map { $0.time.addingClamped(now - min(now, $0.at)) } ?? 0
    }

    /// The year 5138.
    static let timeMax: Milliseconds = 100_000_000_000_000
}

/// Derives log time and bounds on true time from the voters' clocks (docs/internals/raft.md).
///
/// Every quorum contains a correct clock if a majority is correct. A time that a quorum has reached is therefore not in
/// the future, and a time that a quorum has not passed is not in the past.
struct GroupClock: Sendable {
    /// A wall clock value at the local monotonic time `at`.
    private struct Reading: Sendable {
        var time: Milliseconds
        var at: Milliseconds

        func age(_ now: Milliseconds) -> Milliseconds { now - min(now, at) }
        func time(_ now: Milliseconds) -> Milliseconds { time.addingClamped(age(now)) }
    }

    /// Clocks that differ by no more than this agree.
    private static let tolerance: Milliseconds = 50
    /// How long a sole voter waits before it believes a forward jump of its clock.
    private static let jumpDelay: Milliseconds = 10_000
    private static let probeInterval: Milliseconds = 1_000
    /// Rounds that start within this interval share one start time, which bounds `rounds`.
    private static let roundResolution: Milliseconds = 10

    private let process: UInt64
    /// An older reading may come from a clock that has been corrected since.
    private let readingAgeMax: Milliseconds
    private var wall: Reading?
    private(set) var steady: SteadyClock = SteadyClock()
    private var lastSteadyAt: Milliseconds = 0
    /// Peers' clocks, dated when the response arrived. Delays make them too low.
    private var lowerBounds: [ReplicaID: Reading] = [:]
    /// Peers' clocks, dated when the request left. Delays make them too high.
    private var upperBounds: [ReplicaID: Reading] = [:]
    /// The start times of recent heartbeat rounds of `roundsTerm`.
    private var rounds: [(number: UInt64, at: Milliseconds)] = []
    private var roundsTerm: Term = 0
    private var lastRound: UInt64 = 0
    /// The point from which log time advances at half speed while it is ahead of the clocks.
    private var logTime: Reading = Reading(time: 0, at: 0)
    private var logTimeTerm: Term = 0
    private var cached: GroupTime?

    init(process: UInt64, electionTimeout: Milliseconds) {
        self.process = process
        readingAgeMax = max(5_000, 4 * electionTimeout)
    }

    // MARK: - Inputs

    mutating func observe(wall time: Milliseconds, now: Milliseconds) {
        let time: Milliseconds = min(time, SteadyClock.timeMax)
        if let wall, time > wall.time(now).addingClamped(Self.tolerance) {
            // The machine may have been suspended, which stops the monotonic clock.
            (upperBounds, rounds, cached) = ([:], [], nil)
        }
        wall = Reading(time: time, at: now)
        if steady.ahead == 0 { lastSteadyAt = now }
        if now >= lastSteadyAt.addingClamped(Self.jumpDelay) { steady = SteadyClock() }
        steady.observe(wall: time, now: now)
    }

    /// Records the clock that a response carries.
    mutating func record(_ response: Message, now: Milliseconds) {
        let time: Milliseconds = min(response.clock, SteadyClock.timeMax)
        lowerBounds[response.from] = Reading(time: time, at: now)
        if cached?.isExact != true { cached = nil }
        guard case .heartbeatReply(let round) = response.body, response.term == roundsTerm,
            let sent = rounds.last(where: { $0.number <= round })?.at
        else { return }
        let bound: Reading = Reading(time: time, at: sent)
        if let known = upperBounds[response.from], known.time(now) < bound.time(now),
            known.age(sent) < 2 * Self.probeInterval
        {
            return
        }
        upperBounds[response.from] = bound
    }

    /// Records a stamp of the log. A new leader's stamps replace earlier ones, which may never have been committed.
    mutating func saw(_ stamp: Milliseconds, term: Term, now: Milliseconds) {
        guard stamp > 0, (term, stamp) >= (logTimeTerm, logTime.time) else { return }
        (logTime, logTimeTerm, cached) = (Reading(time: stamp, at: now), term, nil)
    }

    /// Whether the leader must start a heartbeat round to keep its upper bounds fresh.
    func needsProbe(term: Term, now: Milliseconds) -> Bool {
        term != roundsTerm || rounds.last.map { now >= $0.at + Self.probeInterval } ?? true
    }

    /// Call it before the round's first heartbeat leaves.
    mutating func noteRound(_ number: UInt64, term: Term, now: Milliseconds) {
        if term != roundsTerm { (rounds, roundsTerm, lastRound) = ([], term, 0) }
        guard number > lastRound else { return }
        lastRound = number
        if let last = rounds.last, now < last.at + Self.roundResolution { return }
        rounds.removeFirst(rounds.prefix { $0.at + readingAgeMax < now }.count)
        rounds.append((number, now))
    }

    // MARK: - Outputs

    /// The local wall clock; 0 before the first `observe`.
    func ownTime(_ now: Milliseconds) -> Milliseconds { wall?.time(now) ?? 0 }

    /// The leader's view of time. Returns `nil` without recent readings of a quorum.
    mutating func time(_ voters: @autoclosure () -> [ReplicaID], own id: ReplicaID, now: Milliseconds) -> GroupTime? {
        if let cached, cached.monotonic == now { return cached }
        let voters: [ReplicaID] = voters()
        guard var earliest = quorumBound(lowerBounds, voters, own: id, now: now, order: >), earliest > 0 else {
            return nil
        }
        if voters.count == 1, earliest > steady.time(now) + Self.tolerance { earliest = steady.time(now) }
        let latest: Milliseconds? = quorumBound(upperBounds, voters, own: id, now: now, order: <)
        let slowed: Milliseconds = logTime.time.addingClamped(logTime.age(now) / 2)
        cached = GroupTime(
            stamp: max(earliest, slowed), earliest: earliest, latest: latest.map { max($0, earliest) },
            process: process, monotonic: now)
        return cached
    }

    /// The leader has appended an entry at this time.
    mutating func stamped(_ time: GroupTime, term: Term) {
        logTimeTerm = term
        if time.stamp == time.earliest { logTime = Reading(time: time.stamp, at: time.monotonic) }
    }

    /// Prefers the local clock if it agrees with the result, because it is read without delay.
    private func quorumBound(
        _ readings: [ReplicaID: Reading], _ voters: [ReplicaID], own id: ReplicaID, now: Milliseconds,
        order: (Milliseconds, Milliseconds) -> Bool
    ) -> Milliseconds? {
        let own: Milliseconds = ownTime(now)
        var times: [Milliseconds] = []
        times.reserveCapacity(voters.count)
        for voter in voters {
            if voter == id {
                times.append(own)
            } else if let reading = readings[voter], reading.age(now) <= readingAgeMax {
                times.append(reading.time(now))
            }
        }
        guard times.count > voters.count / 2 else { return nil }
        times.sort(by: order)
        let bound: Milliseconds = times[voters.count / 2]
        return max(bound, own) - min(bound, own) <= Self.tolerance ? own : bound
    }
}
