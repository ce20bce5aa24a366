import FlotillaSimulator
import RaftLog
import Testing

/// A group of one voter grows. With two voters, it would stop when either fails.
@Suite struct PromotionTests {
    private let group = TranscriptGroup(configuration: ReplicaDriver.Configuration())
    private let leader = ReplicaID(1)
    private let first = ReplicaID(2)
    private let second = ReplicaID(3)

    init() throws {
        try group.found(leader, members: [leader], logTerms: [], term: 1)
        try run(for: 3_000)
    }

    private var voters: [ReplicaID] { group.nodes[leader]?.driver.core.membership.voters ?? [] }

    private func run(for duration: Milliseconds) throws {
        for _ in 0..<duration / 50 {
            group.now += 50
            for id in group.ids { try group.give(.tick, to: id) }
            try group.stabilize()
        }
    }

    private func add(_ id: ReplicaID) throws {
        try group.addBlank(id)
        let change = MembershipChange.add(id, address: "n\(id)", incarnation: TranscriptGroup.incarnation(id))
        try group.give(.change(change), to: leader)
        try run(for: 100)
    }

    private func catchUp(_ id: ReplicaID) throws {
        try group.beginSnapshot(from: leader, to: id)
        try group.endSnapshot(to: id, arrives: true)
        try run(for: 200)
    }

    @Test func loneLearnerIsPromotedAfterADelay() throws {
        try add(first)
        try catchUp(first)
        #expect(voters == [leader])
        try run(for: 1_000)
        #expect(voters == [leader, first])
    }

    @Test func allLearnersCatchUpBeforeAnyIsPromoted() throws {
        try add(first)
        try add(second)
        try catchUp(first)
        try run(for: 5_000)
        #expect(voters == [leader])
        try catchUp(second)
        try run(for: 500)
        #expect(voters == [leader, first, second])
    }

    @Test(arguments: [0, 100, 5_000] as [Milliseconds])
    func deathOfTheFirstLearnerStopsNothing(before: Milliseconds) throws {
        try add(first)
        try add(second)
        try catchUp(first)
        group.isolated = [first]
        try run(for: before)
        try catchUp(second)
        try run(for: 5_000)
        let core = try #require(group.nodes[leader]?.driver.core)
        #expect(core.isLeader && core.commit == core.lastPosition.index)
    }
}
