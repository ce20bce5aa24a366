import FlotillaPipeline
import Testing

/// Times are in microseconds.
private struct Gateway {
    typealias Queue = MergeQueue<String, Int>

    var queue = Queue(countMax: 256)
    var inFlight: [(batch: Queue.Batch, sentAt: UInt64)] = []
    var timers: [UInt64] = []
    var now: UInt64 = 0

    /// Returns the sizes of the batches that leave.
    @discardableResult mutating func receive(_ count: Int, key: String = "write", isPrompt: Bool = true) -> [Int] {
        var isDue = false
        for command in 0..<count where queue.append(command, key: key, isPrompt: isPrompt, now: now * 1_000) {
            isDue = true
        }
        return isDue ? forward() : []
    }

    @discardableResult mutating func respond() -> [Int] {
        let (batch, sentAt) = inFlight.removeFirst()
        return batch.isAwaited && queue.noteResponse(to: batch, sentAt: sentAt, now: now * 1_000) ? forward() : []
    }

    @discardableResult mutating func wait(_ microseconds: UInt64) -> [Int] {
        now += microseconds
        let fired = timers.filter { $0 <= now * 1_000 }.sorted()
        timers.removeAll { fired.contains($0) }
        return fired.flatMap { forward(firedTimer: $0) }
    }

    private mutating func forward(firedTimer: UInt64? = nil) -> [Int] {
        let (batches, timer) = queue.takeDue(now: now * 1_000, firedTimer: firedTimer)
        if let timer { timers.append(timer) }
        for batch in batches {
            if batch.isAwaited { queue.noteSent(batch, now: now * 1_000) }
            inFlight.append((batch, now * 1_000))
        }
        return batches.map(\.commands.count)
    }
}

@Suite struct MergeQueueTests {
    private var gateway = Gateway()

    @Test mutating func aBatchWaitsForTheResponseAndForMostOfItsClients() {
        #expect(gateway.receive(20) == [20])
        #expect(gateway.receive(20) + gateway.wait(1_000) + gateway.respond() + gateway.receive(10) == [])
        #expect(gateway.receive(8) == [38])
    }

    @Test(arguments: [(5, true), (50, false)])
    mutating func fewClientsAndSlowClientsAreNotAwaited(count: Int, isPrompt: Bool) {
        #expect(gateway.receive(count, isPrompt: isPrompt) + gateway.receive(1) == [count, 1])
    }

    @Test mutating func otherKeysAndLargeBatchesDoNotWait() {
        gateway.receive(20)
        #expect(gateway.receive(1, key: "read") + gateway.receive(300) == [1, 256])
    }

    @Test mutating func aClientThatReturnsWithAnotherKeyEndsTheWait() {
        gateway.receive(20)
        #expect(gateway.receive(3) + gateway.wait(1_000) + gateway.respond() == [])
        #expect(gateway.receive(20, key: "read") == [3, 20])
    }

    @Test(arguments: [(300, 300), (2_500, 2_000)] as [(UInt64, UInt64)])
    mutating func theWaitForClientsIsNoLongerThanTheirRound(round: UInt64, longest: UInt64) {
        gateway.receive(20)
        #expect(gateway.receive(3) + gateway.wait(round) + gateway.respond() + gateway.wait(longest - 1) == [])
        #expect(gateway.wait(1) == [3])
    }

    @Test mutating func aBatchWithoutAResponseDelaysOthersOnce() {
        gateway.receive(20)
        #expect(gateway.receive(3) + gateway.wait(4_999) == [])
        #expect(gateway.wait(1) + gateway.receive(1) == [3, 1])
    }

    @Test mutating func everyCommandLeavesWithinFiveMillisecondsAndTimersStayFew() {
        var state: UInt64 = 1
        func draw(_ bound: UInt64) -> UInt64 {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return (state >> 33) % bound
        }
        var waiting = 0
        for step in 1...20_000 {
            let count = Int(draw(12))
            waiting += count - gateway.receive(count, key: "\(draw(3))", isPrompt: draw(5) > 0).reduce(0, +)
            if !gateway.inFlight.isEmpty, draw(3) > 0 { waiting -= gateway.respond().reduce(0, +) }
            waiting -= gateway.wait(draw(400)).reduce(0, +)
            #expect(gateway.timers.count < 20)
            guard step % 100 == 0 else { continue }
            for _ in 0..<50 { waiting -= gateway.wait(100).reduce(0, +) }
            #expect(waiting == 0)
        }
    }
}
