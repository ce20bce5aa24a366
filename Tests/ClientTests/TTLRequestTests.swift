import Bytes
import Client
import FlotillaDataModel
import Keyspace
import Testing

/// The client codes two steps itself. These tests compare that with the server's coding.
@Suite struct TTLRequestTests {
    @Test(arguments: [TTLRequest.Change.none, .remove, .set(milliseconds: 0), .set(milliseconds: 1 << 40)], [1, 300])
    func batchEqualsTheLogEncoding(change: TTLRequest.Change, keyBytes: Int) {
        let request = TTLRequest(key: Array(repeating: 7, count: keyBytes), change: change)
        #expect(request.batch == ByteWriter.bytes(CommandBatch(Transaction(request.transaction)).encode))
    }

    @Test(arguments: ValueType.allCases.filter { $0 != .string }, [UInt64(0), 9])
    func readsTheExpiryOfEveryCollectionType(type: ValueType, version: UInt64) throws {
        func remaining(expiry: UInt64?) throws -> FlotillaClient.Remaining? {
            let answer = KeyAnswer(CommandResult.wrongType(type, end: expiry, version: version))
            return try TTLRequest.remaining(in: KvOutcome([.done(true), answer], time: 1 << 41))
        }
        #expect(try remaining(expiry: nil) == .endless)
        #expect(try remaining(expiry: 1 << 41 + 1_500) == .time(.milliseconds(1_500)))
    }
}
