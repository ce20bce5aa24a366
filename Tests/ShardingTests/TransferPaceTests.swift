import FlotillaSharding
import FlotillaTelemetry
import Keyspace
import Testing

/// How fast transfers go while others use the node.
@Suite struct TransferPaceTests {
    /// A node whose clients wait so long, and whose transfers take what they are given, up to a gigabyte a second.
    private struct Node {
        var pace = TransferPace()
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
                        time += pace.carry(256 << 10, receivers: receivers, now: now + time)
                    }
                    time += 1
                }
                now += 250
                pace.look(requests: requests, syncs: DurationHistogram(), loads: loads, now: now)
            }
            return carried
        }
    }

    @Test func whereNobodyWaitsNothingIsHeldBack() {
        var node = Node()
        #expect(node.pass(requests: 0, milliseconds: 0) > 900 << 20)
        #expect(node.pace.rate == nil)
    }

    @Test func whoeverIsSlowedGetsRoomWithinSeconds() {
        var node = Node()
        for _ in 0..<3 { node.pass(requests: 1_000, milliseconds: 2, isCarrying: false) }
        node.pass(requests: 1_000, milliseconds: 3)
        #expect(node.pace.rate == nil, "a little more is nothing")
        var carried: UInt64 = 0
        for _ in 0..<3 { carried = node.pass(requests: 1_000, milliseconds: 30) }
        #expect(carried <= 2 * node.pace.rateMin)
        #expect(node.pace.rate == node.pace.rateMin, "but never nothing")
        for _ in 0..<8 { carried = node.pass(requests: 1_000, milliseconds: 2) }
        #expect(carried > 500 << 20, "it is well again, and they take what they can")
    }

    /// What they write meanwhile would have to follow it.
    @Test func aCopyDoesNotWaitForTheWritersOfItsOwnShard() {
        var node = Node()
        for _ in 0..<3 { node.pass(requests: 1_000, milliseconds: 2, isCarrying: false) }
        #expect(node.pace.yields)
        node.pace.leaving = [0]
        #expect(!node.pace.yields && node.pace.isShared, "at once, and files still go to the disk bit by bit")
        #expect(node.pass(requests: 1_000, milliseconds: 30) > 900 << 20)
        node.shardsUsed = 2
        node.pass(requests: 1_000, milliseconds: 30)
        #expect(node.pace.yields && node.pace.rate != nil, "but for others")
    }

    /// However many transfers there are, and though nobody waits.
    @Test func aLimitIsForAllTransfersOfANodeTogether() {
        var pace = TransferPace(limit: 1 << 20)
        // Each of twenty carries a piece as soon as it may.
        var due = [UInt64](repeating: 0, count: 20)
        var carried: UInt64 = 0
        while let next = due.indices.min(by: { due[$0] < due[$1] }), due[next] < 60_000 {
            carried += 256 << 10
            due[next] += pace.carry(256 << 10, now: due[next])
        }
        #expect(carried >= 60 << 20 && carried <= 66 << 20)
    }

    @Test(arguments: [100, 200, 400] as [UInt64]) func aLimitHoldsThoughAPieceTakesLessThanAMillisecond(
        mebibytes: UInt64
    ) {
        var node = Node(pace: TransferPace(limit: mebibytes << 20))
        let carried = node.pass(requests: 0, milliseconds: 0) >> 20
        #expect((mebibytes * 95 / 100...mebibytes * 105 / 100).contains(carried))
    }

    @Test func aCrowdedMachineHoldsTransfersBackOnlyForOthers() {
        var node = Node()
        (node.pace.isCrowded, node.pace.priority) = (true, .low)
        #expect(node.pass(requests: 0, milliseconds: 0) > 900 << 20)
        node.pass(requests: 1_000, milliseconds: 2)
        #expect(node.pass(requests: 1_000, milliseconds: 2) < TransferPace.crowdedRateMax / 10 * 11)
        node.pace.leaving = [0]
        #expect(node.pass(requests: 1_000, milliseconds: 2) > 900 << 20)
    }

    @Test func eachReceiverGetsTheMinimumRateOfTheCurrentPriority() {
        var node = Node(receivers: 3)
        node.pass(requests: 1_000, milliseconds: 2, isCarrying: false)
        for (priority, mebibytes) in [(MovePriority.low, 16), (.high, 333), (.normal, 64)] {
            node.pace.priority = priority
            for _ in 0..<3 { node.pass(requests: 1_000, milliseconds: 30) }
            let each = Int(node.pass(requests: 1_000, milliseconds: 30) >> 20) / 3
            #expect(abs(each - mebibytes) <= mebibytes / 10, "\(priority)")
        }
    }

    @Test func theLimitHoldsAtHighPriorityAndForAllReceiversTogether() {
        var node = Node(pace: TransferPace(limit: 100 << 20), receivers: 3)
        node.pace.priority = .high
        #expect((95...105).contains(node.pass(requests: 0, milliseconds: 0) >> 20))
    }

    @Test func aFewRequestsDecideNothing() {
        var node = Node()
        node.pass(requests: 1_000, milliseconds: 2, isCarrying: false)
        for _ in 0..<4 { node.pass(requests: 16, milliseconds: 500) }
        #expect(node.pace.rate == nil)
    }
}

extension TransferPaceTests {
    @Test func changesCountTowardsTheLimit() {
        var (limited, free) = (TransferPace(limit: 1_000), TransferPace())
        #expect(limited.carry(changes: 500, now: 1) == 499 && limited.carry(500, now: 1) == 999)
        #expect(limited.carry(changes: 9_000, now: 1) == 1_000 && limited.carry(0, now: 1) == 9_999)
        #expect(free.carry(changes: 1 << 30, now: 1) == 0)
    }
}
