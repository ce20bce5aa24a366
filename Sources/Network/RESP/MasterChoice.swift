package import Keyspace

/// Chooses the host that Sentinel clients should use. Hosts that have the same reports make the same choice.
///
/// Among the ready hosts, the first rule that applies decides:
///
///     stable leader of database 0 ─> host that names itself ─> new leader ─> first in the list
///
/// Every host serves correctly, so a disagreement only costs a hop. Times are monotonic milliseconds.
package struct MasterChoice: Sendable {
    package struct Report: Sendable, Equatable {
        package let redis: Address
        package let sentinel: Address?
        package var isReady: Bool = false
        /// The gRPC address of its choice. Behind a load balancer, hosts may share their Redis address.
        package var master: String?
        /// The term in which its replica leads the group of database 0, or 0.
        package var leaderTerm: UInt64 = 0
        package var isStableLeader: Bool = false

        package init(redis: Address, sentinel: Address?) { (self.redis, self.sentinel) = (redis, sentinel) }
    }

    package enum Response: Sendable {
        /// `nil` from a release before 0.5.0.
        case report(Report?)
        case failed
        case timedOut
    }

    private struct Peer: Sendable {
        let host: String
        var report: Report?
        var misses: Int = MasterChoice.missesMax
        var isUp: Bool { misses < MasterChoice.missesMax }
    }

    /// A host asks this many hosts, so the traffic grows linearly with the cluster.
    package static let hostsMax: Int = 8
    /// Some clients close their connections at each switch.
    private static let stableTime: UInt64 = 10_000
    private static let missesMax: Int = 2
    /// A host that has finished no round for this long was paused, and its report is outdated.
    private static let reportLifetime: UInt64 = 3_500

    /// After a crash, clients reconnect and ask by themselves. ioredis stops for good if an event interrupts that.
    private static let crashEventDelay: UInt64 = 1_000

    private let host: String
    private var own: Report
    /// Includes this host.
    private var peers: [Peer] = []
    private var roundStart: UInt64 = 0
    private var leaderSince: UInt64 = 0
    /// The latest choice, also while there is none.
    private var lastMaster: Address?
    /// The master in the latest event.
    private var announced: Address?
    private var eventsResumeAt: UInt64 = 0

    package init(host: String, redis: Address, sentinel: Address?) {
        (self.host, own) = (host, Report(redis: redis, sentinel: sentinel))
    }

    package var master: Address? { own.master == nil ? nil : lastMaster }
    package var isMaster: Bool { own.master == host }

    package var hasDelayedEvent: Bool { master != nil && announced != lastMaster }

    /// Whether a responding host still sends its clients here.
    package var isNamedByPeer: Bool { others.contains { $0.isUp && $0.report?.master == host } }

    private var others: [Peer] { peers.filter { $0.host != host } }

    package func report(now: UInt64) -> Report {
        var report = own
        if now >= roundStart + Self.reportLifetime { report.isReady = false }
        return report
    }

    /// - Parameter isSentinelPort: lists the other hosts' Sentinel ports instead of their Redis ports.
    package func view(isSentinelPort: Bool) -> SentinelView {
        let listed = others.compactMap { peer in
            (isSentinelPort ? peer.report?.sentinel : peer.report?.redis).map { (address: $0, isUp: peer.isUp) }
        }
        // A host that has been down since this one started has no known address.
        return SentinelView(
            master: lastMaster ?? own.redis, isMasterUp: master != nil, others: listed,
            otherCount: listed.count + others.count { $0.report == nil })
    }

    /// Call `choose` afterwards.
    ///
    /// - Parameters:
    ///   - hosts: their gRPC addresses, in the same order on every host.
    ///   - start: when the requests were sent.
    package mutating func record(_ responses: [String: Response], of hosts: [String], leaderTerm: UInt64, start: UInt64)
    {
        // The round before a stop can overtake the periodic one.
        guard start >= roundStart else { return }
        if start >= roundStart + Self.reportLifetime { own.master = nil }
        if exchange(&own.leaderTerm, with: leaderTerm) != leaderTerm { leaderSince = start }
        (own.isStableLeader, roundStart) = (leaderTerm > 0 && start >= leaderSince + Self.stableTime, start)
        peers = (hosts.contains(host) ? hosts : hosts + [host]).map { host in
            var peer = peers.first { $0.host == host } ?? Peer(host: host)
            switch responses[host] {
            case .report(let report): (peer.report, peer.misses) = (report, 0)
            case .timedOut: peer.misses = min(peer.misses + 1, Self.missesMax)
            case .failed where host == own.master:
                (peer.misses, eventsResumeAt) = (Self.missesMax, start + Self.crashEventDelay)
            case .failed, nil: peer.misses = Self.missesMax
            }
            return peer
        }
    }

    /// Returns the events to publish.
    package mutating func choose(isReady: Bool) -> [Publication] {
        own.isReady = isReady
        let reports = peers.compactMap { peer in
            (peer.host == host ? own : peer.isUp ? peer.report : nil).map { (host: peer.host, report: $0) }
        }
        let term = reports.map(\.report.leaderTerm).max() ?? 0
        func rank(_ host: String, _ report: Report) -> Int {
            let leads = term > 0 && report.leaderTerm == term
            return (leads && report.isStableLeader ? 4 : 0) + (report.master == host ? 2 : 0) + (leads ? 1 : 0)
        }
        // A host that has just been cut off is still ready, and must not call clients to itself.
        let isConnected = term > 0 || 2 * (others.count(where: \.isUp) + 1) > peers.count
        let chosen = reports.filter { isConnected && $0.report.isReady }.min { rank($0.0, $0.1) > rank($1.0, $1.1) }
        own.master = chosen?.host
        guard let new = chosen?.report.redis else { return [] }
        lastMaster = new
        guard roundStart >= eventsResumeAt, case let old = exchange(&announced, with: new), old != new else {
            return []
        }
        return SentinelView.events(from: old ?? own.redis, to: new)
    }
}
