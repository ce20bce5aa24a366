import FlotillaPipeline
import Synchronization
import Testing

@Suite struct AnswerGateTests {
    @Test func noMoreThanItsCountAreInAndTheOthersFollowInTheirOrder() {
        let gate = AnswerGate(2, bytesMax: 30)
        let entered = Mutex<[Int]>([])
        let places = (0..<6).map { number in gate.enter(10) { entered.withLock { $0.append(number) } } }
        #expect(places == [.inside, .inside, .waits, .waits, .waits, .none])
        #expect(entered.withLock { $0 } == [0, 1])
        gate.leave()
        #expect(entered.withLock { $0 } == [0, 1, 2])
        for _ in 0..<4 { gate.leave() }
        #expect(entered.withLock { $0 } == [0, 1, 2, 3, 4])
        #expect(gate.enter(10) {} == .inside)
    }

    /// As when a leader loses its office: everybody who was let in is refused at once.
    @Test func whoLeavesAtOnceDoesNotPileUp() {
        let gate = AnswerGate(1, bytesMax: 200_000)
        let count = Mutex(0)
        _ = gate.enter(1) {}
        for _ in 0..<200_000 {
            _ = gate.enter(1) {
                count.withLock { $0 += 1 }
                gate.leave()
            }
        }
        gate.leave()
        #expect(count.withLock { $0 } == 200_000)
    }
}
