import FlotillaTransfer
import Testing

@Suite struct BatchWindowTests {
    private let batch = [UInt8](repeating: 0, count: 400 << 10)

    private func id(_ number: Int) -> BatchID { BatchID(family: 0, number: number) }

    /// It is full, with one receiver.
    private func window(announced: Int = 1) -> BatchWindow {
        var window = BatchWindow(bytesMax: batch.count, receivers: announced, now: 0)
        window.join(7)
        window.append(id(0), batch, isSnapshotCheap: true)
        return window
    }

    @Test func batchStaysUntilEveryReceiverRequestsTheNext() {
        var window = window()
        window.join(8)
        window.request(id(1), by: 7)
        window.request(id(0), by: 8)
        #expect(window.next(now: 0) == .wait(until: 1_000) && window.isJoinable)
        window.leave(8)
        #expect(window.next(now: 1) == .produce && window[id(0)] == nil && !window.isJoinable)
    }

    @Test func delayingAFasterReceiverSpendsTheBudget() {
        var window = window()
        window.join(8)
        for number in 1...10 {
            window.request(id(number), by: 8)
            _ = window.next(now: UInt64(number - 1) * 100)
            window.request(id(number), by: 7)
            #expect(window.next(now: UInt64(number) * 100) == .produce)
            window.append(id(number), batch, isSnapshotCheap: true)
        }
        #expect(window.next(now: 1_000) == .spill(id(10), batch))
    }

    @Test func announcedReceiverIsAwaitedBriefly() {
        var window = window(announced: 2)
        window.request(id(1), by: 7)
        #expect(window.next(now: 0) == .wait(until: 500))
        #expect(window.next(now: 500) == .produce)
    }

    @Test(arguments: [(100, true, nil), (100, false, 10), (200, true, 9), (1_000, true, 1)] as [(UInt64, Bool, Int?)])
    func slowReceiverOrCostlySnapshotCausesASpill(interval: UInt64, isCheap: Bool, expected: Int?) {
        var window = window()
        _ = window.next(now: 0)
        let spilledAt = (1..<100).first { number in
            let now = UInt64(number) * interval
            if case .spill = window.next(now: now) { return true }
            window.request(id(number), by: 7)
            _ = window.next(now: now)
            window.append(id(number), batch, isSnapshotCheap: isCheap)
            _ = window.next(now: now)
            return false
        }
        #expect(spilledAt == expected)
    }
}
