import FlotillaSharding
import Keyspace
import Testing

@Suite struct HealthTests {
    private func group(
        _ gid: UInt64, leader: UInt64 = 0, earlier: GroupHealth? = nil, _ change: (inout NodeStatus?) -> Void = { _ in }
    ) -> GroupHealth {
        let members = (0..<3).map {
            NodeStatus.Member(id: UInt64($0), address: "db\($0):\(5_000 + gid)", isVoter: true)
        }
        return GroupHealth(
            gid: GroupID(gid),
            members: members.map { member in
                var status: NodeStatus? = NodeStatus(
                    gid: GroupID(gid), id: member.id, address: member.address,
                    role: member.id == leader ? .leader : .follower, term: 1, commitIndex: 50, lastApplied: 50,
                    firstIndex: 1, lastIndex: 50, leaderID: leader, members: members)
                status?.balancesLeaders = true
                change(&status)
                return GroupHealth.Member(address: member.address, status: status)
            }, earlier: earlier)
    }

    @Test func onlyTheUnreadyMemberCanStop() {
        #expect(group(1).readyMembers.count == 3 && group(1).refusalToStop("db0:5001") == nil)
        for degraded in [
            group(1) { if $0?.id == 2 { $0 = nil } }, group(1) { if $0?.id == 2 { $0?.lastApplied = 9 } },
            group(1) { $0?.members[2].isInactive = true }, group(1) { if $0?.id == 2 { $0?.isShortOfSpace = true } },
        ] {
            #expect((0..<3).map { degraded.refusalToStop("db\($0):5001") == nil } == [false, false, true])
        }
        let busy = group(1, earlier: group(1)) { $0?.commitIndex = 90_000 }
        #expect(busy.readyMembers.count == 3)
    }

    @Test func aMemberWithAnExpiredCertificateIsNotReady() {
        let expired = group(1) { if $0?.id == 2 { $0?.alarms = [.init(.invalidCertificate, "expired")] } }
        #expect(expired.readyMembers.count == 2 && expired.refusalToStop("db0:5001") != nil)
    }

    @Test(arguments: 1...10) func leadersSpreadOnceAndStay(groupCount: Int) {
        var leaders = [UInt64](repeating: 0, count: groupCount + 1)
        var balance = LeaderBalance()
        for round in 0..<UInt64(20) {
            let transfers = balance.plan(
                leaders.enumerated().map { group(UInt64($0), leader: $1) }, migrating: [], now: round * 3_000)
            #expect(transfers.isEmpty == (round != 1))
            for transfer in transfers { leaders[Int(transfer.gid.rawValue)] = transfer.target }
        }
        for counted in [leaders[...], leaders.dropFirst()] {
            let counts = (0..<UInt64(3)).map { host in counted.count { $0 == host } }.sorted()
            #expect(counts[2] - counts[0] <= 1)
        }
    }

    @Test func balancingBacksOffAndRespectsExclusions() {
        func transfers(_ groups: [GroupHealth], migrating: Set<GroupID> = [1]) -> Int {
            var balance = LeaderBalance()
            return (0..<UInt64(200)).reduce(0) {
                $0 + balance.plan([group(1)] + groups, migrating: migrating, now: $1 * 3_000).count
            }
        }
        #expect(transfers([group(2)]) == 12)
        #expect(transfers([group(2)], migrating: [1, 2]) == 0)
        let rebuild = NodeStatus.Rebuild(copiedBytes: 1, totalBytes: 2, bytesPerSecond: 1)
        #expect(transfers([group(2) { if $0?.id == 1 { $0?.rebuild = rebuild } }]) == 0)
        #expect(transfers([group(2) { $0?.isShortOfSpace = true }]) == 0)
        #expect(transfers([group(2) { if $0?.id == 1 { $0?.balancesLeaders = false } }]) == 0)
        #expect(transfers([group(2), group(0) { $0?.balancesLeaders = false }]) == 0)
    }
}
