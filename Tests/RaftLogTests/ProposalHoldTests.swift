import RaftLog
import Testing

@Suite struct ProposalHoldTests {
    @Test func endsOnReleaseOrAtItsLimit() {
        var hold = ProposalHold()
        hold.begin(for: 30, now: 100)
        #expect(hold.isActive(now: 110))
        hold.end(now: 110)
        #expect(!hold.isActive(now: 110))
        hold.begin(for: .max, now: 1_000)
        #expect(hold.isActive(now: 1_249) && !hold.isActive(now: 1_250))
    }

    @Test func repeatedRequestsHoldAFifthOfTheTime() {
        var hold = ProposalHold()
        let held = (UInt64(0)..<1_500).count { now in
            hold.begin(for: 30, now: now)
            return hold.isActive(now: now)
        }
        #expect(held == 300)
    }
}
