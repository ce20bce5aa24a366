import Engines
import RaftLog
import Testing

/// Drivers that have restarted with given logs, on a perfect network and instant disks. Other members are down.
final class DriverGroup {
    private(set) var drivers: [UInt64: ReplicaDriver] = [:]
    private var now: Milliseconds = 0

    static func membership(voters: [UInt64], learners: [UInt64] = []) -> Membership {
        Membership(
            members: (voters + learners).sorted().map {
                Member(
                    id: ReplicaID($0), address: "n\($0)", incarnation: DriverFixture.incarnation(ReplicaID($0)),
                    standing: voters.contains($0) ? .voter : .joining)
            })
    }

    /// - Parameter compacted: the number of entries that have left the log.
    func start(
        _ id: UInt64, term: Term, log: [Entry], applied: Int, compacted: Int = 0,
        membership: Membership = DriverFixture.membership, forkPoints: [LogPosition] = []
    ) {
        let positions = [BootstrapRecord.position] + log.map { LogPosition(index: $0.index, term: $0.term) }
        let state = RestoredState(
            hardState: HardState(term: term), base: positions[compacted],
            stored: Array(positions[...applied].dropFirst(compacted + 1)), unapplied: Array(log[applied...]),
            applied: positions[applied], membership: membership)
        var configuration = ReplicaDriver.Configuration()
        configuration.core.forkPoints = forkPoints
        drivers[id] = ReplicaDriver(
            id: ReplicaID(id), incarnation: DriverFixture.incarnation(ReplicaID(id)),
            configuration: configuration, state: state, seed: id, now: now)
    }

    func stop(_ id: UInt64) { drivers[id] = nil }

    var leader: UInt64? { drivers.first { $0.value.core.isLeader }?.key }
    var contradicting: [UInt64] { drivers.filter(\.value.core.contradictsLeader).keys.sorted() }

    func write(_ count: Int) throws {
        let leader = try #require(leader)
        for _ in 0..<count { _ = try drivers[leader]?.propose([1], token: nil, stamp: 0).get() }
        try run(for: 100)
    }

    func transferLeadership() throws {
        let leader = try #require(leader)
        _ = drivers[leader]?.handOver()
        try run(for: 1_000)
    }

    func run(for duration: Milliseconds = 10_000) throws {
        for _ in 0..<duration / 10 {
            now += 10
            for id in drivers.keys.sorted() {
                drivers[id]?.tick(now: now)
                guard let effects = drivers[id]?.effects(now: now) else { continue }
                for message in effects.messages {
                    var decoded = try Message(encoded: message.encoded)
                    decoded.committed = message.committed
                    drivers[message.to.rawValue]?.receive(decoded, now: now)
                }
                for needed in effects.neededEntries { drivers[id]?.entriesUnreadable(for: needed.peer) }
                if let write = effects.write { try complete(write, on: id) }
            }
        }
    }

    private func complete(_ write: WriteRequest, on id: UInt64) throws {
        var completion = WriteCompletion(serial: write.serial)
        for entry in write.commands.map(\.entry) {
            completion.applied = LogPosition(index: entry.index, term: entry.term)
            guard entry.kind == .membership else { continue }
            completion.membership = try (completion.membership ?? drivers[id]?.core.membership)?.applying(
                MembershipChange(encoded: entry.payload), at: entry.index)
        }
        drivers[id]?.completed(completion)
    }
}
