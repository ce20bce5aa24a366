import RaftLog
import Testing

@Test(arguments: [(1, 3), (3, 17)]) func aSoleMemberRetainsLessLog(members: Int, retainedEntries: Int) throws {
    var configuration = ReplicaDriver.Configuration()
    configuration.retainedBytes = 17 << 20
    let node = DriverFixture(
        configuration: configuration,
        voters: Membership(members: Array(DriverFixture.membership.members.prefix(members))))
    node.becomeLeader()
    for _ in 0..<30 {
        let position = try node.propose([UInt8](repeating: 0, count: (1 << 20) + 1))
        node.settle()
        node.receive(2, term: position.term, .appended(match: position.index))
        node.settle()
    }
    #expect(Int(node.driver.core.applied + 1 - node.driver.core.firstIndex) == retainedEntries)
}

@Test(arguments: [(Int.max, 1), (2 << 20, 20)])
func aHoldOnTheLogEndsAtTheDiskSpaceLimit(limit: Int, firstIndexMin: Int) throws {
    let node = DriverFixture(voters: Membership(members: Array(DriverFixture.membership.members.prefix(1))))
    node.becomeLeader()
    node.driver.holdLog(for: 10_000, now: node.now)
    node.driver.limitLog(toBytes: limit)
    for _ in 0..<20 {
        _ = try node.propose([UInt8](repeating: 0, count: (1 << 20) + 1))
        node.settle()
    }
    #expect((firstIndexMin...firstIndexMin + 1).contains(Int(node.driver.core.firstIndex)))
}

@Suite struct UnarchivedLogTests {
    private let node: DriverFixture

    init() {
        var configuration = ReplicaDriver.Configuration()
        (configuration.retainedEntries, configuration.keepsUnarchivedLog) = (4, true)
        node = DriverFixture(
            configuration: configuration, voters: Membership(members: Array(DriverFixture.membership.members.prefix(1)))
        )
        node.becomeLeader()
    }

    private func write(_ count: Int) throws {
        for _ in 0..<count {
            _ = try node.propose([UInt8](repeating: 0, count: 256 << 10))
            node.settle()
        }
    }

    /// The entries that each compaction deletes.
    private func drain() -> [LogIndex] {
        node.driver.tick(now: node.now)
        var (steps, first) = ([LogIndex](), node.driver.core.firstIndex)
        while let write = node.effects().write {
            steps.append(node.driver.core.firstIndex - exchange(&first, with: node.driver.core.firstIndex))
            node.complete(write)
        }
        return steps
    }

    @Test func entriesStayUntilTheyAreArchivedAndThenGoInSmallSteps() throws {
        try write(40)
        #expect(node.driver.core.firstIndex == 2)
        node.driver.didArchiveLog(through: 30)
        #expect(drain().allSatisfy { $0 <= 2 })
        #expect((29...31).contains(node.driver.core.firstIndex))
    }

    @Test func aShortageOfSpaceOverridesTheArchive() throws {
        node.driver.limitLog(toBytes: 2 << 20)
        try write(40)
        #expect((7...12).contains(node.driver.core.applied + 1 - node.driver.core.firstIndex))
    }

    @Test func theLogShrinksWhenArchivingEnds() throws {
        try write(40)
        node.driver.keepUnarchivedLog(false)
        node.driver.didArchiveLog(through: 3)
        #expect(drain().allSatisfy { $0 <= 2 })
        #expect(node.driver.core.applied + 1 - node.driver.core.firstIndex <= 5)
    }
}
