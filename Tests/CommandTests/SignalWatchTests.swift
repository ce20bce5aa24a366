import FlotillaSystem
import Testing

@Suite struct SignalWatchTests {
    private final class Captured: Sendable {}

    @Test func endReleasesTheCapturedObjectsAtOnce() {
        for _ in 0..<100 {
            weak var observed: Captured?
            let watch = {
                let captured = Captured()
                observed = captured
                return SignalWatch { _ in withExtendedLifetime(captured) {} }
            }()
            #expect(observed != nil)
            watch.end()
            #expect(observed == nil)
        }
    }
}
