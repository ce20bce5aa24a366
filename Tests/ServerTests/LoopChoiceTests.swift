import FlotillaListeners
import Testing

@Suite struct LoopChoiceTests {
    private func place(_ count: Int, perLoop: Int, utilizations: [Double] = [0, 0, 0]) -> [Int] {
        var choice = LoopChoice(loops: utilizations.count, connectionsPerLoop: perLoop)
        for index in utilizations.indices { choice.loads[index].utilization = utilizations[index] }
        for _ in 0..<count { choice.loads[choice.next].connections += 1 }
        return choice.loads.map(\.connections)
    }

    @Test func oneLoopIsFilledBeforeTheNext() {
        #expect(place(50, perLoop: 128, utilizations: [0.6, 0, 0]) == [50, 0, 0])
        #expect(place(150, perLoop: 128) == [128, 22, 0])
    }

    @Test func fullLoopsShareTheRestEvenly() {
        #expect(place(600, perLoop: 128) == [200, 200, 200])
        #expect(place(7, perLoop: 1) == [3, 2, 2])
    }

    @Test func aSaturatedLoopGetsNoConnectionWhileAnotherIsNot() {
        #expect(place(300, perLoop: 128, utilizations: [0.9, 0, 0]) == [0, 150, 150])
        #expect(place(6, perLoop: 128, utilizations: [0.9, 1, 0.8]) == [2, 2, 2])
    }
}
