import FlotillaDashboard
import FlotillaListeners
import Testing

@Suite struct KeyQueryTests {
    private func filter(_ query: String) throws -> KeyQuery {
        try KeyQuery(#require(HTTPQuestion(method: "GET", target: "/?\(query)", headers: [:], body: [])))
    }

    @Test(arguments: ["prefix=ab", "pattern=ab*c", "prefix=a&pattern=ab*", "prefix=ab&pattern=a*&after=a"])
    func theLongerPrefixBoundsTheRange(query: String) throws {
        #expect(try filter(query).start == Array("ab".utf8))
        #expect(try filter(query).end == Array("ac".utf8))
    }

    @Test func workIsBounded() throws {
        #expect(try filter("limit=7&type=&pattern=").window == 7)
        #expect(try filter("type=hash").window == 1_000)
        #expect(try filter("pattern=*a").window == 10_000)
        #expect(try filter("pattern=" + String(repeating: "a", count: 1_000)).window == 200)
        #expect(try filter("prefix=a&pattern=b*").window == 0)
    }
}
