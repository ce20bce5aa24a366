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
