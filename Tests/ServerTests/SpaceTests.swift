import Engines
import FlotillaDataModel
import FlotillaServer
import FlotillaSharding
import FlotillaTransfer
import Foundation
import Keyspace
import RaftLog
import Synchronization
import Testing

@Suite struct SpaceTests {
    /// What makes room must get through when there is none.
    @Test func deletesAreNotRefusedForWantOfRoom() {
        #expect(!Transaction(key: [1], .delete).traits.contains(.addsData))
        #expect(!Transaction(key: [1], .compareAndSet(expected: [1], value: nil)).traits.contains(.addsData))
        #expect(Transaction(key: [1], .put(value: [])).traits.contains(.addsData))
        #expect(Transaction(key: [1], .append(value: [1])).traits.contains(.addsData))
        #expect(Transaction(key: [1], .compareAndSet(expected: nil, value: [])).traits.contains(.addsData))
    }

    /// Exports and copies that begin together see the same free bytes.
    @Test func whatOneTransferWasPromisedAnotherDoesNotGet() throws {
        let free = Mutex<UInt64>(100)
        let room = DiskRoom { free.withLock(\.self) }
        func left() -> UInt64 { room.promise { ($0, 0) }.result }
        var promises = [room.promise { ($0, 60) }.promise]
        #expect(left() == 40)
        // What it has written shows on the disk.
        free.withLock { $0 = 70 }
        promises[0].used(30)
        #expect(left() == 40)
        // It has written more than it said.
        free.withLock { $0 = 30 }
        promises[0].used(40)
        #expect(left() == 30)
        promises.append(room.promise { ($0, 50) }.promise)
        #expect(left() == 0, "never more than there is")
        promises = []
        #expect(left() == 30)
        #expect(throws: KvError.self) { try room.promise { _ throws -> (Void, UInt64) in throw KvError(.noSpace, "") } }
        #expect(left() == 30)
    }

    @Test func whereNobodyKnowsWhatIsFreeNothingIsKept() {
        let room = DiskRoom { nil }
        let one = room.promise { ($0, .max) }
        #expect(one.result == .max && room.promise { ($0, .max) }.result == .max)
    }

    private func member(_ id: UInt64, _ standing: Member.Standing = .voter) -> Member {
        Member(
            id: ReplicaID(id), address: "n\(id)", incarnation: Incarnation(high: id, low: id), standing: standing)
    }

    private func candidates(_ membership: Membership, live: [UInt64], matches: [UInt64: LogIndex]) -> [UInt64] {
        let pairs = matches.map { (ReplicaID($0.key), $0.value) }
        return RoomSuccessor.candidates(
            for: ReplicaID(1), in: membership, live: Set(live.map { ReplicaID($0) }),
            matches: Dictionary(uniqueKeysWithValues: pairs)
        ).map(\.id.rawValue)
    }

    @Test func aLeaderShortOfRoomGivesWayToWhoeverHasRoomAndMostOfTheLog() async {
        // Replica 1 leads; 5 is down, 6 a learner.
        let membership = Membership(members: (1...5).map { member($0) } + [member(6, .learner)])
        let found = candidates(membership, live: [1, 2, 3, 4, 6], matches: [1: 9, 2: 7, 3: 8, 4: 8, 5: 9, 6: 9])
        #expect(found == [3, 4, 2])
        var asked: [UInt64] = []
        let successor = await RoomSuccessor.first(among: found.map { member($0) }) { member in
            asked.append(member.id.rawValue)
            return member.id.rawValue != 3
        }
        #expect(successor?.id.rawValue == 4)
        #expect(asked == [3, 4])
    }

    @Test func aLeaderStaysWhenNobodyHasRoom() async {
        let others = [member(2), member(3)]
        #expect(await RoomSuccessor.first(among: others) { _ in false } == nil)
        #expect(candidates(Membership(members: [member(1)]), live: [1], matches: [1: 9]).isEmpty)
    }

    /// At 4 GiB a second, nobody fills a disk between two looks.
    @Test(
        arguments: [(0, 200), (1 << 30, 200), (3 << 30, 512), (1 << 50, 1_000)] as [(UInt64, UInt64)])
    func theFullerADiskTheSoonerItIsLookedAt(free: UInt64, pause: UInt64) {
        #expect(SpaceGuard.pause(free: free, enough: 1 << 30) == pause)
    }
}
