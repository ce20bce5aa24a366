import FlotillaDataModel
import FlotillaRESP
import Testing

@Suite struct DatabaseSizeTests {
    @Test func cappedDatabasesShareTheUncountedKeysOfTheirShard() {
        #expect(RedisDatabase.estimateSizes(counted: [10, 3, 0], partial: [0], shardKeys: [103]) == [100, 3, 0])
        #expect(RedisDatabase.estimateSizes(counted: [10, 3, 10], partial: [0, 2], shardKeys: [103]) == [50, 3, 50])
    }

    @Test(arguments: [[], [0], [12]] as [[UInt64]]) func anEstimateIsNeverBelowTheCount(shardKeys: [UInt64]) {
        #expect(RedisDatabase.estimateSizes(counted: [10, 3], partial: [0], shardKeys: shardKeys) == [10, 3])
    }
}
