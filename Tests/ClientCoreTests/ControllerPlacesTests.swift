import FlotillaClientCore
import Testing

@Suite struct ControllerPlacesTests {
    /// Behind a tunnel the members' own addresses may be useless; once they are all that is left they are the only ones.
    @Test func thoseThatWereNamedAreAskedAsLongAsOneAnswers() {
        var places = ControllerPlaces(["a:1", "b:1"])
        places.gaveNoAnswer()
        #expect(places.addresses == ["a:1", "b:1"], "nobody has said anything else")
        places.gaveNoAnswer()
        places.learn(["c:1", "d:1"])
        places.learn([])
        #expect(places.addresses == ["a:1", "b:1"])
        places.gaveNoAnswer()
        #expect(places.addresses == ["c:1", "d:1"])
        places.learn(["d:1", "e:1"])
        #expect(places.addresses == ["d:1", "e:1"])
        places.gaveNoAnswer()
        #expect(places.addresses == ["a:1", "b:1"])
    }
}
