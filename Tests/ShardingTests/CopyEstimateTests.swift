import FlotillaSharding
import Keyspace
import Testing

@Suite struct CopyEstimateTests {
    private func step(_ kind: NodeStatus.CopyStep.Kind, _ done: UInt64, of total: UInt64 = 10_000)
        -> NodeStatus.CopyStep
    {
        NodeStatus.CopyStep(shard: 0, epoch: 2, kind: kind, doneBytes: done, totalBytes: total)
    }

    @Test func followsTheSlowestNode() {
        var estimate = CopyEstimate()
        estimate.record([step(.transferring, 0, of: 0)], now: 0)
        #expect(estimate.step == nil)
        estimate.record([step(.transferring, 1_000), step(.transferring, 5_000)], now: 1_000)
        #expect(estimate.bytesPerSecond == nil)
        estimate.record([step(.verifying, 10), step(.transferring, 2_000)], now: 3_000)
        #expect(estimate.bytesPerSecond == 500)
    }

    @Test func startsOverWithEachStepAndEachRetry() {
        var estimate = CopyEstimate()
        for (second, step) in [step(.exporting, 100), step(.transferring, 900), step(.transferring, 50)].enumerated() {
            estimate.record([step], now: UInt64(second) * 1_000)
            #expect(estimate.step == step && estimate.bytesPerSecond == nil)
        }
    }

    @Test func aStalledCopyHasNoRemainingTime() {
        var estimate = CopyEstimate()
        for second in UInt64(0)...15 { estimate.record([step(.loading, min(second, 3) * 100)], now: second * 1_000) }
        #expect(estimate.bytesPerSecond == 0)
    }
}
