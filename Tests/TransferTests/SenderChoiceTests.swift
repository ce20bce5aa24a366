import FlotillaTransfer
import RaftLog
import Testing

@Suite struct SenderChoiceTests {
    /// Each word is a host, and optionally a digit for its zone. A dash is a replica without a locality.
    private func replicas(_ places: String) -> [SenderChoice.Replica] {
        places.split(separator: " ").enumerated().map { id, place in
            let locality =
                place == "-" ? Locality() : Locality(host: "\(place.prefix(1))", zone: "\(place.dropFirst())")
            let formats = place.hasPrefix("L") ? ["portable"] : ["native", "portable"]
            return SenderChoice.Replica(ReplicaID(UInt64(id)), at: "\(id)", in: locality, formats: formats)
        }
    }

    private func senders(from sources: String, to targets: String) -> [[(address: String, terms: ExportTerms)]] {
        replicas(targets).map(SenderChoice(sources: replicas(sources), targets: replicas(targets)).senders)
    }

    @Test(arguments: [
        ("a b c", "c a b", "2 0 1"), ("a b c", "a b d", "0 1 2"), ("a b c", "a e f", "0 1 1"),
        ("a b c", "d e f", "0 0 0"), ("a1 b2 c3", "d3 e1 f2", "2 0 1"), ("a1 b2 c3", "a1 b2 d1", "0 1 0"),
        ("- - -", "- - -", "0 0 0"), ("- b -", "a b -", "0 1 0"), ("a", "a b c", "0 0 0"),
    ])
    func eachTargetReadsFromTheNearestSource(sources: String, targets: String, expected: String) {
        let choices = senders(from: sources, to: targets)
        #expect(choices.map { $0[0].address }.joined(separator: " ") == expected)
        #expect(choices.allSatisfy { Set($0.map(\.address)).count == replicas(sources).count })
    }

    @Test func onlyASoleReceiverOnTheSameHostTakesFiles() {
        let terms = senders(from: "a1 b2 c3", to: "a1 b2 d1").map { $0[0].terms }
        #expect(terms.map(\.receivers) == [2, 1, 2] && terms.map(\.takesFiles) == [false, true, false])
        #expect(terms.map(\.otherSenders) == [[ReplicaID(1)], [ReplicaID(0)], [ReplicaID(1)]])
    }

    @Test func onlyReceiversOfOneExportNeedACommonFormat() {
        #expect(
            senders(from: "a b c", to: "a e L").map { $0[0].terms.formats[0] } == ["native", "portable", "portable"])
    }

    @Test func theZoneComesBeforeOtherFallbacks() {
        #expect(senders(from: "a1 b2 c2", to: "c2")[0].map(\.address) == ["2", "1", "0"])
    }
}
