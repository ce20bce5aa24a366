import FlotillaListeners
import Testing

/// What a browser or a person writes into a request line.
@Suite struct RequestLineTests {
    private func question(_ target: String) -> HTTPQuestion? {
        HTTPQuestion(method: "GET", target: target, headers: [:], body: [])
    }

    @Test func everyByteCanBeWrittenWithAPercentSign() {
        let whole = question("/keys/a%2Fb%2f%C3%A9+?key=a%20b+c%2B%26&empty&none=")
        #expect(whole?.path == "/keys/a/b/é+")
        #expect(whole?.parameter("key") == "a b c+&")
        #expect(whole?.parameter("empty") == "")
        #expect(whole?.parameter("none") == "")
    }

    @Test func whatIsNoTextIsRefused() {
        for target in ["/%", "/%4", "/%4g", "/%+1", "/%ff", "/%c3", "/?a=%", "/?%zz=1", "keys", "", "%2"] {
            #expect(question(target) == nil, "\(target)")
        }
    }
}
