import FlotillaClientCore
import Testing

@Suite struct MapWatchTests {
    @Test func onlyAClientThatIsInUseWaitsForMaps() {
        var watch = MapWatch()
        let begins = [0, 999, 1_000, 5_000].map { watch.used(now: .milliseconds($0)) }
        #expect(begins == [false, false, true, false])
        let goesOn = [64, 65].map { watch.goesOn(now: .seconds($0)) }
        #expect(goesOn == [true, false])
        let again = [70, 71].map { watch.used(now: .seconds($0)) }
        #expect(again == [false, true])
    }
}
