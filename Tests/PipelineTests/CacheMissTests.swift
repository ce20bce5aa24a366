import FlotillaPipeline
import FlotillaRESP
import Testing

@Suite struct CacheMissTests {
    @Test func commandWaitsForItsFetchAndKeepsItsPlace() throws {
        let client = TestConnection(try TestNode())
        client.scheduler.conversation.sharesCaches = true
        let name = String(repeating: "a", count: 40)
        let replies = try client.run(
            "SET k 1|SCRIPT EXISTS \(name) short|GET k|GET k|GET k|GET k|SCAN 0|scan \(1 << 50)")
        #expect(replies == ["OK", "0 0", "1", "1", "1", "1", "OK", "OK"])
        #expect(client.fetched == [.scripts(names: [name]), .cursor(1 << 50)])
    }
}
