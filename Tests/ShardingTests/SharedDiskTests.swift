import FlotillaSharding
import Testing

@Suite struct SharedDiskTests {
    @Test(arguments: [1, 3, 6]) func budgetsAndHeadroomOfAllReplicasFitOnTheDisk(shares: Int) {
        let (free, headroom) = (1 << 30, 80 << 20)
        var gauge = SpaceGauge(headroomBytes: headroom, shares: shares)
        let budget = gauge.report(.init(freeBytes: free), applied: 1).budgetBytes
        #expect(budget > 8 << 20 && shares * (4 * budget + headroom) + SpaceGauge.recoveryBytes <= free)
    }
}
