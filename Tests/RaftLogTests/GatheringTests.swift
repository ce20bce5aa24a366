import RaftHost
import RaftLog
import Testing

@Suite struct GatheringTests {
    private var gathering = Gathering<Int>()

    @Test mutating func aLoneRequestGoesAtOnceAndOthersGoTogetherWhenItIsDone() {
        gathering.add(1)
        #expect(gathering.take(done: 10, begun: 10, now: 100) == [1])
        gathering.add(2)
        gathering.add(3)
        #expect(gathering.take(done: 10, begun: 11, now: 101) == [])
        #expect(gathering.take(done: 11, begun: 11, now: 102) == [2, 3])
        #expect(gathering.take(done: 13, begun: 13, now: 103) == [])
    }

    @Test mutating func asManyAsAreWorthABatchDoNotWait() {
        gathering.add(0)
        _ = gathering.take(done: 10, begun: 10, now: 100)
        for number in 1..<Gathering<Int>.countMax { gathering.add(number) }
        #expect(gathering.take(done: 10, begun: 11, now: 100) == [])
        gathering.add(64)
        #expect(gathering.take(done: 10, begun: 11, now: 100).count == Gathering<Int>.countMax)
    }

    /// Half a round trip to another continent is more than a batch saves.
    @Test mutating func whereAnswersTakeLongNobodyWaitsUntilTheyAreShortAgain() {
        gathering.add(1)
        _ = gathering.take(done: 0, begun: 0, now: 100)
        gathering.add(2)
        #expect(gathering.take(done: 0, begun: 1, now: 101) == [])
        #expect(gathering.take(done: 0, begun: 1, now: 105) == [2])
        #expect(gathering.take(done: 1, begun: 2, now: 130) == [])
        for number in 3...5 {
            gathering.add(number)
            #expect(gathering.take(done: 1, begun: 2, now: 131) == [number])
        }
        #expect(gathering.take(done: 5, begun: 5, now: 133) == [])
        gathering.add(6)
        #expect(gathering.take(done: 5, begun: 6, now: 134) == [])
    }

    @Test mutating func whoDoesNotLeadHoldsNothingBack() {
        gathering.add(1)
        _ = gathering.take(done: 0, begun: 0, now: 100)
        gathering.add(2)
        #expect(gathering.take(done: nil, begun: 1, now: 101) == [2])
    }
}

extension Gathering {
    fileprivate mutating func take(done: UInt64?, begun: UInt64, now: UInt64) -> [Request] {
        var taken: [Request] = []
        take(done: done, begun: begun, now: now, into: &taken)
        return taken
    }
}
