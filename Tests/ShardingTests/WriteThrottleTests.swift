import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// Writers who are faster than the copy of their shard.
@Suite struct WriteThrottleTests {
    private struct Door {
        var throttle = WriteThrottle()
        var writes = WriteThrottle.Queue<Int>()

        mutating func ask(_ write: Int, of bytes: Int = 10, to shard: ShardID = 3, now: Milliseconds)
            -> WriteThrottle.Queue<Int>.Verdict
        {
            writes.submit(write, of: bytes, to: shard, &throttle, now: now)
        }

        mutating func time(_ now: Milliseconds, alarm: Milliseconds? = nil) -> (taken: [Int], late: [Int]) {
            let turn = writes.advance(to: now, &throttle, timer: alarm)
            return (turn.taken, turn.late)
        }

        mutating func alarm(now: Milliseconds) -> Milliseconds? { writes.nextTimer(throttle, now: now) }

        /// A round in which so much may be written, after one that took a second.
        static func slowed(to bytes: UInt64) -> Door {
            var door = Door()
            door.throttle.allow(nil, to: 3, now: 0)
            door.throttle.allow(bytes, to: 3, now: 1_000)
            return door
        }
    }

    /// Bytes that are taken of a writer who offers so many in each millisecond.
    private func taken(of bytes: Int, _ throttle: inout WriteThrottle, during time: Range<Milliseconds>) -> Int {
        time.count { throttle.admits(bytes, to: 3, now: $0) } * bytes
    }

    @Test func whoOutrunsTheFirstCopyGetsAnEighthOfTheirRate() {
        var throttle = WriteThrottle()
        throttle.leaving = [3]
        throttle.limit(3, of: 16 * 16_000_000, exportedSince: 0, now: 1_000)
        #expect(taken(of: 32_000, &throttle, during: 1_000..<1_500) == 16_000_000, "a sixteenth of the shard is free")
        #expect((3_900_000...4_100_000).contains(taken(of: 32_000, &throttle, during: 1_500..<2_500)))
        throttle.allow(nil, to: 3, now: 2_500)
        #expect(
            taken(of: 32_000, &throttle, during: 2_500..<3_500) < 4_100_000, "also in the round that has no allowance")
        #expect(
            taken(of: 32_000, &throttle, during: 11_000..<11_100) == 3_200_000,
            "a target that falls silent slows nobody")
        #expect(!throttle.isOn)
    }

    @Test func aCurbEndsWithItsMoveThoughItsExportGoesOn() {
        var throttle = WriteThrottle()
        throttle.leaving = [3]
        throttle.limit(3, of: 0, exportedSince: 0, now: 1_000)
        throttle.leaving = []
        throttle.limit(3, of: 0, exportedSince: 0, now: 1_001)
        #expect(!throttle.isOn)
    }

    @Test func whoIsSlowerThanTheFirstCopyNoticesNothing() {
        var throttle = WriteThrottle()
        throttle.leaving = [3]
        throttle.limit(3, of: 256 << 20, exportedSince: 0, now: 1_000)
        #expect(taken(of: 2_000, &throttle, during: 1_000..<9_000) == 16_000_000)
    }

    @Test func whoWaitsBehindACurbIsWokenWhenItOpens() throws {
        var door = Door()
        door.throttle.leaving = [3]
        door.throttle.limit(3, of: 0, exportedSince: 0, now: 0)
        for write in 0...1 { #expect(door.ask(write, of: write == 0 ? 1 << 20 : 100_000, now: 1_000) == .taken) }
        #expect(door.ask(2, now: 1_000) == .waits)
        let alarm = try #require(door.alarm(now: 1_000) as Milliseconds?)
        #expect((1_080...1_100).contains(alarm) && door.time(alarm, alarm: alarm).taken == [2])
    }

    @Test func writesGetTheirTurnsInTheOrderInWhichTheyCame() throws {
        var door = Door.slowed(to: 100)
        var taken = [0, 1].filter { door.ask($0, now: 1_000) == .taken }
        #expect(taken == [0, 1], "an eighth at once, and the last may go beyond")
        for write in 2...6 { #expect(door.ask(write, now: 1_000) == .waits) }
        #expect(door.ask(90, to: 4, now: 1_000) == .taken, "the other shards don't move")
        var now = Milliseconds(1_000)
        for _ in 0..<20 {
            guard let next = door.alarm(now: now) else { break }
            #expect(next > now)
            now = next
            let turn = door.time(now, alarm: now)
            #expect(turn.late.isEmpty && turn.taken.count == 1, "each as soon as there is room")
            taken += turn.taken
        }
        #expect(taken == [0, 1, 2, 3, 4, 5, 6])
        #expect(now <= 1_400, "all within the time of the round")
    }

    @Test func aRoundThatTakesThriceAsLongAsExpectedLeavesNobodyWithoutAnAnswer() {
        var door = Door.slowed(to: 1_000_000)
        var times: [Milliseconds] = []
        for now: Milliseconds in 1_000..<2_500 {
            while door.throttle.admits(1_000, to: 3, now: now) { times.append(now) }
        }
        #expect(times.count <= 1_000)
        #expect(zip(times, times.dropFirst() + [2_500]).allSatisfy { $1 - $0 < 100 })
    }

    /// A key's new end has 40 bytes, and whoever copies the shard has to bring its whole row over.
    @Test func aWriteCountsAsWhatSuchWritesChange() {
        var throttle = WriteThrottle()
        var changed: UInt64 = 0
        throttle.allow(nil, to: 3, now: 0)
        for round: Milliseconds in 1...5 {
            throttle.allow(100_000, to: 3, now: round * 1_000)
            throttle.measure(3, changed: changed)
            let before = changed
            for now in round * 1_000..<(round + 1) * 1_000 {
                while throttle.admits(40, to: 3, now: now) { changed += 64_000 }
            }
            if round > 1 { #expect(changed - before <= 164_000, "in round \(round)") }
        }
        #expect(changed > 0)
    }

    /// What was written meanwhile would count as the doing of the few that were admitted before.
    @Test func whatIsWrittenWithoutAnAllowanceIsNotWeighed() {
        var throttle = WriteThrottle()
        throttle.allow(1_000, to: 3, now: 0)
        throttle.measure(3, changed: 0)
        _ = throttle.admits(100, to: 3, now: 0)
        // The allowance lapses, or a new leader of the target begins without one.
        for lapses in [true, false] {
            if lapses { _ = throttle.admits(1, to: 3, now: 10_000) } else { throttle.allow(nil, to: 3, now: 10_000) }
            throttle.allow(1_000_000, to: 3, now: 11_000)
            throttle.measure(3, changed: 60_000_000)
            let admitted = (0..<100).prefix { _ in throttle.admits(1_000, to: 3, now: 11_999) }.count
            #expect(admitted == 100, "lapses: \(lapses)")
        }
    }

    @Test func whoComesLaterGoesBehindThoseWhoWait() {
        var door = Door.slowed(to: 100)
        _ = (door.ask(0, of: 50, now: 1_000), door.ask(1, now: 1_000))
        #expect(door.ask(2, now: 1_300) == .waits, "there would be room by now")
        #expect(door.time(1_300).taken == [1, 2])
    }

    @Test func nobodyWaitsForLongerThanHisAttemptLasts() throws {
        var door = Door.slowed(to: 100)
        _ = (door.ask(0, of: 200, now: 1_000), door.ask(1, now: 1_000))
        #expect(door.alarm(now: 1_000) == 1_400)
        #expect(door.alarm(now: 1_001) == nil, "one is set")
        let turn = door.time(1_400, alarm: 1_400)
        #expect(turn.late == [1] && turn.taken.isEmpty)
        #expect(door.alarm(now: 1_400) == nil, "nobody waits")
    }

    /// Once a shard is frozen, whoever waits is to hear who has it, and not to wait here first.
    @Test func allWhoWaitGoOnWhenTheBrakeIsReleased() {
        var door = Door.slowed(to: 100)
        _ = (door.ask(0, of: 200, now: 1_000), door.ask(1, now: 1_000), door.ask(2, now: 1_000))
        door.throttle.release(3)
        #expect(door.time(1_001).taken == [1, 2])
    }

    /// A machine that sleeps may wake a caller before the clock by which writes wait has come as far.
    @Test func anAlarmThatRingsEarlyIsSetAgain() {
        var door = Door.slowed(to: 100)
        _ = (door.ask(0, of: 200, now: 1_000), door.ask(1, now: 1_000))
        #expect(door.alarm(now: 1_000) == 1_400)
        #expect(door.time(1_100, alarm: 1_400).late.isEmpty)
        #expect(door.alarm(now: 1_100) == 1_400, "the one before has rung")
        #expect(door.time(1_400, alarm: 1_400).late == [1])
    }

    @Test func atMostSoManyWait() {
        var door = Door.slowed(to: 100)
        _ = door.ask(0, of: 200, now: 1_000)
        for write in 0..<WriteThrottle.Queue<Int>.writesMax { _ = door.ask(write, now: 1_000) }
        #expect(door.ask(1, now: 1_000) == .busy)
    }
}
