internal import FlotillaTelemetry
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Measures how long the other members take to answer a small call. (The Raft stream goes one way, and its messages wait
/// for disks.)
final class PeerProbe: Sendable {
    /// A member counts as unreachable after this many probes without a response.
    private static let missedProbesMax: Int = 2

    private struct Peer {
        var address: String
        var roundTrips = DurationHistogram()
        var last: UInt64 = 0
        /// Monotonic milliseconds; `nil` before the first answer.
        var heardAt: UInt64?
        var isUnsupported: Bool = false
        var missedProbes: Int = 0
    }

    private let peers = Mutex<[ReplicaID: Peer]>([:])
    private let log: Logger
    private let interval: Duration

    /// It probes every 20 heartbeats, but at most every 2 s, and often enough for `NodeStatus.Peer.isUp`.
    init(heartbeatMilliseconds: Int, log: Logger) {
        (interval, self.log) = (.milliseconds(min(max(20 * heartbeatMilliseconds, 2_000), 4_000)), log)
    }

    /// - Parameters:
    ///   - members: the others, as of now.
    ///   - ask: what the member answers, if it does. Has its own deadline.
    ///   - unsupported: receives the addresses of members whose build is too old, after each round.
    func run(
        members: @Sendable () -> [Member], ask: @escaping @Sendable (Member) async -> Identified?,
        unsupported: @Sendable ([String]) -> Void
    ) async {
        while !Task.isCancelled {
            let members = members()
            await probe(members, ask)
            peers.withLock { peers in
                let ids = Set(members.map(\.id))
                peers = peers.filter { ids.contains($0.key) }
                for member in members {
                    peers[member.id, default: Peer(address: member.address)].address = member.address
                }
            }
            unsupported(peers.withLock { $0.values.filter(\.isUnsupported).map(\.address) }.sorted())
            await Tick.wait(interval)
        }
    }

    private func probe(_ members: [Member], _ ask: @escaping @Sendable (Member) async -> Identified?) async {
        await withTaskGroup(of: Void.self) { group in
            for member in members {
                group.addTask {
                    let start = HostClock.nanoseconds()
                    guard let answer = await ask(member), answer.id == member.id else { return self.missed(member) }
                    self.heard(answer, of: member, after: HostClock.nanoseconds() - start)
                }
            }
        }
    }

    private func missed(_ member: Member) {
        let count: Int? = peers.withLock { peers in
            peers[member.id]?.missedProbes += 1
            return peers[member.id]?.missedProbes
        }
        if count == Self.missedProbesMax { log.warning("member \(member.id) at \(member.address) is unreachable") }
    }

    private func heard(_ answer: Identified, of member: Member, after nanoseconds: UInt64) {
        let now = HostClock.monotonic()
        let missed: Int = peers.withLock { peers in
            var peer = peers[member.id] ?? Peer(address: member.address)
            peer.roundTrips.record(nanoseconds)
            peer.last = nanoseconds
            peer.heardAt = now
            peer.isUnsupported = answer.newestVersion < ClusterVersion.supported.lowerBound
            defer { peers[member.id] = peer }
            return exchange(&peer.missedProbes, with: 0)
        }
        if missed >= Self.missedProbesMax { log.notice("member \(member.id) at \(member.address) is reachable again") }
    }

    /// The others, by id, as a status shows them.
    var report: [NodeStatus.Peer] {
        let now = HostClock.monotonic()
        return peers.withLock { $0 }.sorted { $0.key.rawValue < $1.key.rawValue }.map { id, peer in
            NodeStatus.Peer(
                id: id.rawValue, address: peer.address, roundTripNanoseconds: peer.heardAt.map { _ in peer.last },
                heardAgoMs: peer.heardAt.map { now - min(now, $0) }, roundTrips: peer.roundTrips)
        }
    }
}
