import FlotillaRESP
import Testing

@Suite struct ReadOrderTests {
    private func started(_ numbers: [Int]) -> ReadOrder {
        var order: ReadOrder = ReadOrder()
        for number in numbers { order.start(number) }
        return order
    }

    @Test(
        arguments: [
            ([1, 2, 4], [1, 2, 4], []), ([2, 4, 1], [1], [2, 4]), ([1, 4, 2], [1, 2], [4]), ([2, 1, 4], [1], [2, 4]),
        ] as [([Int], [Int], [Int])])
    func readsBehindAPostponedOneAreRepeated(finishing: [Int], accepted: [Int], repeated: [Int]) {
        var order: ReadOrder = started([1, 2, 4])
        var sent: [Int] = []
        for number in finishing {
            #expect(order.takeRepeats() == [])
            if order.finish(number, wasOvertaken: false) { sent.append(number) }
        }
        #expect(sent == accepted)
        #expect(Array(order.takeRepeats()) == repeated)
        #expect(!order.isBlocked)
    }

    @Test func readEvaluatedEarlyIsRepeatedEvenIfItFinishesLast() {
        var order: ReadOrder = started([1, 2])
        #expect([order.finish(1, wasOvertaken: true), order.finish(2, wasOvertaken: false)] == [true, false])
        #expect(order.takeRepeats() == [2])
    }

    @Test func unusableResultRepeatsEverythingBehindIt() {
        var order: ReadOrder = started([1, 2])
        _ = order.finish(1, wasOvertaken: false, isUsable: false)
        _ = order.finish(2, wasOvertaken: false)
        #expect(order.takeRepeats() == [1, 2])
    }
}
