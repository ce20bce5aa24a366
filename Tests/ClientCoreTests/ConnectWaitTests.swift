import FlotillaClientCore
import Testing

struct ConnectWaitTests {
    @Test(arguments: [false, true]) func onlyAConnectedNodeGetsTheFullPatience(connects: Bool) {
        var window = SessionWindow<Int>(isConnecting: true)
        let ticket = window.send(1, Patience(silence: .seconds(1), end: .milliseconds(1_200)), now: .zero)
        #expect(ticket?.alarm == .milliseconds(200))
        if connects { window.connected(now: .milliseconds(10)) }
        let (told, alarm) = window.time(.milliseconds(200))
        let expected: Duration? = connects ? .milliseconds(1_010) : nil
        #expect(told.isEmpty == connects)
        #expect(alarm == expected)
    }
}
