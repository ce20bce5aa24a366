import Dispatch
import FlotillaListeners
import Keyspace
import Synchronization
import Testing

@Suite struct PortProbeTests {
    @Test func aProbeNeverOccupiesThePort() {
        let address = Address(host: "127.83.41.7", port: 1903)
        let failures = Atomic(0)
        DispatchQueue.concurrentPerform(iterations: 4) { _ in
            for _ in 0..<5_000 where (try? address.checkIsFree()) == nil { failures.add(1, ordering: .relaxed) }
        }
        let count = failures.load(ordering: .relaxed)
        #expect(count == 0)
    }
}
