import RaftLog
import Testing

/// Replica 1 has received entry 2, whose result has the digest 77.
@Suite struct ResultCheckTests {
    private let fixture: DriverFixture
    private let entry = LogPosition(index: 2, term: 1)

    init() {
        var configuration = ReplicaDriver.Configuration()
        configuration.core.isThrifty = true
        fixture = DriverFixture(configuration: configuration)
        fixture.append(2, term: 1, after: BootstrapRecord.position, [1])
        fixture.settle()
    }

    private func receive(_ attachment: ResultMessage, from peer: UInt64) throws {
        let (from, to) = (ReplicaID(peer), ReplicaID(1))
        var message = Message(
            from: from, to: to, fromIncarnation: DriverFixture.incarnation(from),
            toIncarnation: DriverFixture.incarnation(to), term: 1, body: .heartbeatReply(round: 0))
        message.resultCheck = attachment
        fixture.driver.receive(try Message(encoded: message.encoded), now: fixture.now)
    }

    private func sent() -> [ResultMessage] { fixture.effects().messages.compactMap(\.resultCheck) }

    private func applyOnRequest() throws {
        try receive(.request(id: 9, after: 1, through: entry), from: 2)
        let effects = fixture.effects()
        var completion = WriteCompletion(serial: try #require(effects.write).serial, applied: entry)
        completion.results = [(2, 77)]
        fixture.driver.completed(completion)
        #expect(effects.messages.isEmpty && sent() == [.response(id: 9, digest: 77)])
    }

    @Test func resultsFromBeforeARestartAreUnknown() throws {
        try applyOnRequest()
        try receive(.request(id: 10, after: 0, through: entry), from: 2)
        #expect(sent() == [.response(id: 10, digest: nil)])
    }

    @Test func aRequestCommitsNoEntryOfAnotherTerm() throws {
        try receive(.request(id: 9, after: 1, through: LogPosition(index: 2, term: 2)), from: 3)
        #expect(fixture.effects().isEmpty && fixture.driver.core.commit == 1)
    }

    @Test(arguments: [("77", "ready"), ("5 77", "ready"), ("5 5", "outvoted"), ("5 -", "failed"), ("5", "timeout")])
    func aQuorumMustAgree(responses: String, verdict: String) throws {
        try applyOnRequest()
        fixture.driver.confirmResults(after: 1, token: 7, now: 0)
        #expect(sent() == Array(repeating: .request(id: 2, after: 1, through: entry), count: 2))
        for (peer, digest) in zip([2, 3], responses.split(separator: " ")) {
            try receive(.response(id: 2, digest: UInt64(digest)), from: UInt64(peer))
        }
        if verdict == "timeout" {
            fixture.now = 100
            #expect(sent().count == 1)
            fixture.now = 1_800
        }
        let effects = fixture.effects()
        #expect((effects.readyReads, effects.failedReads) == (verdict == "ready" ? ([7], []) : ([], [7])))
        #expect(effects.isOutvoted == (verdict == "outvoted"))
    }
}
