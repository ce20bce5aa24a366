import FlotillaCommandSupport
import Keyspace
import Testing

@Suite struct ShardListTests {
    @Test(arguments: [("5", "5"), ("0-7,12", "0-7,12"), ("12,3-4,2-3,12", "2-4,12"), ("0-1023", "0-1023")])
    func rangesAreSortedAndMerged(text: String, merged: String) throws {
        #expect(rangesText(try shardList(text)) == merged)
    }

    @Test(arguments: ["", ",", "1,", "7-0", "-1", "1-", "1-2-3", "1--2", "a", "1 2", "1024", "0-99999999999999999999"])
    func otherTextIsRefused(text: String) { #expect(throws: (any Error).self) { try shardList(text) } }
}
