import FlotillaRESP
import Testing

@Suite final class WaitQueuesTests {
    private var queues = WaitQueues()

    private func add(_ id: UInt64, keys: [[UInt8]] = [[1]], queue: [UInt8]? = [], waited: UInt64 = 0, now: UInt64 = 0) {
        _ = queues.register(BlockedClient(id: id, keys: keys, queue: queue), of: "node", waited: waited, now: now)
    }

    private func next(exists: Bool = true) -> [UInt64] {
        queues.lengths(on: [1], exists: exists).flatMap { queue, length in
            queues.wake(queue == nil ? length : 1, in: queue, on: [1], version: 1).runs.flatMap(\.ids)
        }
    }
    private func remove(_ id: UInt64) -> [[UInt8]] { queues.remove(id) }

    @Test func theLongestWaitingClientIsNextWhateverTheOrderOfRegistration() {
        add(3, waited: 10)
        add(1, keys: [[1], [2], [1]], waited: 500)
        add(2, waited: 200)
        #expect(next() == [1])
        #expect(remove(1) == [[1]] && next() == [2])
        #expect(remove(3) == [] && remove(2) == [] && queues.keys.isEmpty)
    }

    @Test func readersAndConsumerGroupsDoNotCompete() {
        for (id, queue) in [nil, nil, [7], [7], [8 as UInt8]].enumerated() { add(UInt64(id), queue: queue) }
        #expect(next() == [0, 1, 2, 4] && next(exists: false) == [2, 4])
    }

    @Test func onlyARenewedLeaseKeepsItsPlace() {
        for id: UInt64 in [1, 2, 3] { add(id) }
        for id: UInt64 in [3, 2] { add(id, now: 1_000) }
        queues.expire(now: WaitQueues.leaseMilliseconds)
        #expect(next() == [2])
    }
}
