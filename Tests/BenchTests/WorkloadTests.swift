import FlotillaBench
import Keyspace
import Testing

@Suite struct WorkloadTests {
    @Test(arguments: [
        (ClusterBench.Work.ycsbA, 50, "put"), (.ycsbB, 5, "put"), (.ycsbC, 100, "get"), (.ycsbE, 95, "scan"),
        (.ycsbF, 50, "readModifyWrite"),
    ])
    func hasTheProportionsOfYCSB(work: ClusterBench.Work, percent: Int, operation: String) {
        var workload = OperationGenerator(work, keyCount: 1_000, skew: 0.99, scatters: true, seed: 1)
        let count = (0..<10_000).count { _ in "\(workload.next())".hasPrefix(operation) }
        #expect(abs(count - percent * 100) < 200)
    }

    @Test func keysSortByNumberAndABatchSharesASlot() {
        let keys = (0..<1_100).map { OperationGenerator.key($0) }
        #expect(zip(keys, keys.dropFirst()).allSatisfy { $0.lexicographicallyPrecedes($1) })
        #expect(Set(keys[300..<400].map { Slot.of($0) }).count == 1)
    }
}
