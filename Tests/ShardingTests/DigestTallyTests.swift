import Engines
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

@Suite struct DigestTallyTests {
    /// One character for each voter. A letter is a copy, in lower case if unverified; "!" is unreadable and "-" is silent.
    private func tally(_ copies: String, receiver: ReplicaID? = nil, next: [UInt8]? = nil) -> DigestTally {
        let members = (0..<UInt64(copies.count)).map {
            Member(id: ReplicaID($0), address: "n:\($0)", incarnation: Incarnation(high: 1, low: $0), standing: .voter)
        }
        var tally = DigestTally(Membership(members: members, index: 1), receiver: receiver)
        for (member, copy) in zip(members, copies) where copy != "-" {
            var digest = ReplicaDigest(isUnverified: copy.isLowercase)
            digest[.shard(0)].isDamaged = copy == "!"
            digest[.shard(0)].rows = ContentHash(count: 1, high: 0, low: UInt64(Array(copy.uppercased().utf8)[0]))
            digest[.shard(0)].next = next
            tally.digests[member.id] = digest
        }
        return tally
    }

    @Test(
        arguments: [
            ("AAA", nil), ("A--", nil), ("BAA", [0]), ("AA!", [2]), ("AAb", [2]), ("ABACA", [1, 3]), ("ABC", []),
            ("AB-", []),
            ("BbA", []), ("AABB", []), ("A!!", []), ("!", []),
        ] as [(String, [ReplicaID]?)])
    func onlyAVerifiedQuorumOutvotesACopy(copies: String, outvoted: [ReplicaID]?) {
        #expect(tally(copies).mismatches().first?.outvoted == outvoted)
    }

    /// The pass finds only shard 0.
    @Test(arguments: [("AAA", 0), ("ABC", 2), ("A--", 2), ("---", 2)])
    func disputesEndWhenTheirShardIsConfirmedOrGone(copies: String, remaining: Int) {
        var (disputes, pass) = (Disputes(), ConsistencyPass(on: 0))
        var mismatches = tally("ABC").mismatches() + tally("ABC").mismatches()
        mismatches[1].scope = .shard(1)
        disputes.record(mismatches)
        disputes.record(pass.record(tally(copies), at: 1))
        disputes.record(pass)
        #expect(disputes.scopes.count == remaining)
    }

    /// Replica 0 runs two passes.
    @Test(
        arguments: [
            ("A!-", "Aa-", true), ("A!-", "A-a", false), ("AA!-", "AA-a", false), ("A!-", "A!a", true),
            ("AB-", "A-a", true), ("!A-", "-Aa", true), ("A!!", "A!-", true), ("AB!", "A--", true),
        ])
    func anUnreadableCopyIsNotDisputedWhileItsReplicaIsAbsent(first: String, second: String, remains: Bool) {
        var disputes = Disputes()
        for copies in [first, second] {
            var pass = ConsistencyPass(on: 0)
            disputes.record(pass.record(tally(copies), at: 1))
            disputes.record(pass)
        }
        #expect(disputes.scopes.isEmpty != remains)
    }

    @Test(arguments: [("A-a", false), ("A-B", false), ("-Aa", true), ("!-A", true)])
    func trustEndsADisputeWithAnAbsentReplica(copies: String, remains: Bool) {
        var (disputes, pass) = (Disputes(), ConsistencyPass(on: 0, trustsOwnCopy: true))
        disputes.record(tally("ABa").mismatches())
        disputes.record(pass.record(tally(copies), at: 1))
        disputes.record(pass)
        #expect(disputes.scopes.isEmpty != remains)
    }

    @Test func trustReachesALaterRangeWithoutAMajority() {
        var pass = ConsistencyPass(on: 0, trustsOwnCopy: true)
        _ = pass.record(tally("A-a", next: [7]), at: 1)
        #expect(pass.next?.lower == [7])
        #expect(pass.next != nil && pass.record(tally("A-b", next: [9]), at: 2).map(\.outvoted) == [[2]])
        #expect(pass.next == nil)
    }

    @Test func trustDecidesOnlyWithoutAMajority() {
        #expect(tally("ABC").mismatches(trusting: 0).first?.outvoted == [1, 2])
        #expect(tally("ABB").mismatches(trusting: 0).first?.outvoted == [0])
        #expect(tally("bBA").mismatches(trusting: 0).first?.outvoted == [])
        #expect(tally("!AB").mismatches(trusting: 0).first?.outvoted == [])
    }

    /// For a migration, a backup and a snapshot: confirmed, sent unverified, or refused (`nil`).
    @Test(
        arguments: [
            ("A", [true, true, true]), ("AA-", [true, true, true]), ("AAB", [true, true, true]),
            ("BAA", [nil, nil, nil]),
            ("AB-", [nil, nil, nil]), ("A--", [nil, nil, false]), ("Aa-", [nil, nil, false]),
            ("Aa!", [nil, true, true]),
        ] as [(String, [Bool?])])
    func theEvidenceNeededDependsOnThePurpose(copies: String, expected: [Bool?]) {
        let purposes: [DigestTally.Purpose] = [.migration, .backup, .snapshot]
        #expect(purposes.map { try? tally(copies).approve($0, from: 0) } == expected)
    }

    @Test func theReceiverOfASnapshotIsNoWitness() throws {
        #expect(["Aa-", "AA-", "A--"].map { tally($0, receiver: 2).restsOnUnverifiedCopies } == [true, false, false])
        #expect(try tally("A-", receiver: 1).approve(.snapshot, from: 0))
        #expect(try !tally("A-A", receiver: 2).approve(.snapshot, from: 0))
    }

    @Test(arguments: [("aAA", true), ("aA", true), ("aA-", false), ("aAB", false), ("bAA", false), ("-AA", false)])
    func aSnapshotIsVerifiedOnlyIfEveryRangeIs(lastRange: String, isVerified: Bool) {
        var pass = ConsistencyPass(on: 0)
        _ = pass.record(tally("aAA", next: [7]), at: 10)
        #expect(pass.next?.lower == [7] && !pass.verifies(snapshotAt: 5))
        _ = pass.record(tally(lastRange), at: 20)
        #expect(pass.verifies(snapshotAt: 5) == isVerified)
        #expect(!pass.verifies(snapshotAt: 15))
    }

    /// Replica 0 is quarantined.
    @Test(
        arguments: [
            ("!!-", 1, true), ("!!A", 1, true), ("!A-", 7, true), ("!AB", 1, false), ("!-A", 1, true),
            ("!AA", 7, false), ("!!AAA", 1, false), ("!!-", nil, false), ("-!A", 1, false),
        ] as [(String, UInt64?, Bool)])
    func quarantineIsLiftedOnlyIfTheChosenCopyIsGone(copies: String, chosen: UInt64?, isLifted: Bool) {
        let mark = ReplicaMarks.Quarantine(index: 7, trusted: chosen.map { ReplicaID($0) })
        #expect(tally(copies).hasNoDonor(for: .shard(0), mark, on: 0, at: 8) == isLifted)
        #expect(!tally(copies).hasNoDonor(for: .shard(1), mark, on: 0, at: 8))
        #expect(!tally(copies).hasNoDonor(for: .shard(0), mark, on: 0, at: 7))
    }
}
