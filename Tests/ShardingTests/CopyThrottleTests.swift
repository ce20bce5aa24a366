import FlotillaSharding
import FlotillaTelemetry
import Keyspace
import Testing

/// How fast transfers go while others use the node.
@Suite struct CopyThrottleTests {
    /// A node whose clients wait so long, and whose transfers take what they are given, up to a gigabyte a second.
    private struct Node {
        var throttle = CopyThrottle()
        var requests = DurationHistogram()
        var now: UInt64 = 0
        /// Requests of each shard; they go to the first ones in turn.
        var loads: [UInt64] = [0, 0]
        var shardsUsed = 1
        var receivers: Int = 1

        /// A second passes. Returns how many bytes were carried.
        @discardableResult
        mutating func pass(requests count: Int, milliseconds: UInt64, isCarrying: Bool = true) -> UInt64 {
            var carried: UInt64 = 0
            for _ in 0..<4 {
                for number in 0..<count / 4 {
                    requests.record(milliseconds * 1_000_000)
                    loads[number % shardsUsed] += 1
                }
                var time: UInt64 = 0
                while isCarrying, time < 250 {
                    // A piece of 256 KiB takes a quarter of a millisecond at least.
                    for _ in 0..<4 where time < 250 {
                        carried += 256 << 10
                        time += throttle.delay(after: 256 << 10, receivers: receivers, now: now + time)
                    }
                    time += 1
                }
                now += 250
                throttle.sample(requests: requests, syncs: DurationHistogram(), loads: loads, now: now)
            }
            return carried
        }
    }

    @Test func whereNobodyWaitsNothingIsHeldBack() {
        var node = Node()
        #expect(node.pass(requests: 0, milliseconds: 0) > 900 << 20)
        #expect(node.throttle.rate == nil)
    }

    @Test func whoeverIsSlowedGetsRoomWithinSeconds() {
        var node = Node()
        for _ in 0..<3 { node.pass(requests: 1_000, milliseconds: 2, isCarrying: false) }
        node.pass(requests: 1_000, milliseconds: 3)
        #expect(node.throttle.rate == nil, "a little more is nothing")
        var carried: UInt64 = 0
        for _ in 0..<3 { carried = node.pass(requests: 1_000, milliseconds: 30) }
        #expect(carried <= 2 * node.throttle.rateMin)
        #expect(node.throttle.rate == node.throttle.rateMin, "but never nothing")
        for _ in 0..<8 { carried = node.pass(requests: 1_000, milliseconds: 2) }
        #expect(carried > 500 << 20, "it is well again, and they take what they can")
    }

    /// What they write meanwhile would have to follow it.
    @Test func aCopyDoesNotWaitForTheWritersOfItsOwnShard() {
        var node = Node()
        for _ in 0..<3 { node.pass(requests: 1_000, milliseconds: 2, isCarrying: false) }
        #expect(node.throttle.yields)
        node.throttle.leaving = [0]
        #expect(!node.throttle.yields && node.throttle.isShared, "at once, and files still go to the disk bit by bit")
        #expect(node.pass(requests: 1_000, milliseconds: 30) > 900 << 20)
        node.shardsUsed = 2
        node.pass(requests: 1_000, milliseconds: 30)
        #expect(node.throttle.yields && node.throttle.rate != nil, "but for others")
    }

    /// However many transfers there are, and though nobody waits.
    @Test func aLimitIsForAllTransfersOfANodeTogether() {
        var throttle = CopyThrottle(limit: 1 << 20)
        // Each of twenty carries a piece as soon as it may.
        var due = [UInt64](repeating: 0, count: 20)
        var carried: UInt64 = 0
        while let next = due.indices.min(by: { due[$0] < due[$1] }), due[next] < 60_000 {
            carried += 256 << 10
            due[next] += throttle.delay(after: 256 << 10, now: due[next])
        }
        #expect(carried >= 60 << 20 && carried <= 66 << 20)
    }

    @Test(arguments: [100, 200, 400] as [UInt64]) func aLimitHoldsThoughAPieceTakesLessThanAMillisecond(
        mebibytes: UInt64
    ) {
        var node = Node(throttle: CopyThrottle(limit: mebibytes << 20))
        let carried = node.pass(requests: 0, milliseconds: 0) >> 20
        #expect((mebibytes * 95 / 100...mebibytes * 105 / 100).contains(carried))
    }

    @Test(arguments: [(MovePriority.low, 450, 500), (.normal, 0, 300), (.high, 0, 0)])
    func aCopyPausesOnlyForClientsOfOtherShards(priority: MovePriority, idle: Int, crowded: Int) {
        var node = Node()
        func pausedMilliseconds(isCrowded: Bool) -> Int {
            node.throttle.isCrowded = isCrowded
            return (0..<600).count { node.throttle.pause(atWallTime: $0) > 0 }
        }
        node.throttle.priority = priority
        node.pass(requests: 0, milliseconds: 0)
        #expect(pausedMilliseconds(isCrowded: true) == 0)
        node.pass(requests: 1_000, milliseconds: 2)
        #expect(pausedMilliseconds(isCrowded: false) == idle && pausedMilliseconds(isCrowded: true) == crowded)
        node.throttle.leaving = [0]
        #expect(pausedMilliseconds(isCrowded: true) == 0)
    }

    @Test func eachReceiverGetsTheMinimumRateOfTheCurrentPriority() {
        var node = Node(receivers: 3)
        node.pass(requests: 1_000, milliseconds: 2, isCarrying: false)
        for (priority, mebibytes) in [(MovePriority.low, 16), (.high, 333), (.normal, 64)] {
            node.throttle.priority = priority
            for _ in 0..<3 { node.pass(requests: 1_000, milliseconds: 30) }
            let each = Int(node.pass(requests: 1_000, milliseconds: 30) >> 20) / 3
            #expect(abs(each - mebibytes) <= mebibytes / 10, "\(priority)")
        }
    }

    @Test func theLimitHoldsAtHighPriorityAndForAllReceiversTogether() {
        var node = Node(throttle: CopyThrottle(limit: 100 << 20), receivers: 3)
        node.throttle.priority = .high
        #expect((95...105).contains(node.pass(requests: 0, milliseconds: 0) >> 20))
    }

    @Test func aFewRequestsDecideNothing() {
        var node = Node()
        node.pass(requests: 1_000, milliseconds: 2, isCarrying: false)
        for _ in 0..<4 { node.pass(requests: 16, milliseconds: 500) }
        #expect(node.throttle.rate == nil)
    }
}

extension CopyThrottleTests {
    @Test func changesCountTowardsTheLimit() {
        var (limited, free) = (CopyThrottle(limit: 1_000), CopyThrottle())
        #expect(limited.delay(afterChanges: 500, now: 1) == 499 && limited.delay(after: 500, now: 1) == 999)
        #expect(limited.delay(afterChanges: 9_000, now: 1) == 1_000 && limited.delay(after: 0, now: 1) == 9_999)
        #expect(free.delay(afterChanges: 1 << 30, now: 1) == 0)
    }
}
