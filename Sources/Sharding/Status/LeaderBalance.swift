package import Keyspace
package import RaftLog

/// Chooses leadership transfers that spread leaders over hosts.
///
/// A leader moves only to a host that leads at least two groups fewer, so every transfer improves the balance and a
/// balanced cluster stays as it is. The controller moves last and does not count as load.
package struct LeaderBalance: Sendable {
    package struct Transfer: Sendable, Equatable {
        package let gid: GroupID
        /// The current leader's address.
        package let leader: String
        package let target: UInt64
    }

    /// One run of a node's process.
    private struct Process: Hashable {
        let address: String
        let startedAt: UInt64?

        init(_ member: GroupHealth.Member) { (address, startedAt) = (member.address, member.status?.startedAt) }
    }

    /// The pause before another transfer to the same process doubles, in case it keeps losing its leadership.
    private static let backoff: ClosedRange<Milliseconds> = 10_000...600_000

    private var previouslyReady: Set<Process> = []
    private var attempts: [Process: (time: Milliseconds, pause: Milliseconds)] = [:]

    /// The host of each managed replica's address. Other nodes share a host if they share a host name.
    package var managedHosts: [String: String] = [:]

    package init() {}

    package func host(of address: String) -> String { managedHosts[address] ?? Self.host(of: address) }

    package static func host(of address: String) -> String {
        let host: String = Address(address)?.host.lowercased() ?? address
        return host == "localhost" ? "127.0.0.1" : host
    }

    /// Call it periodically. A target must have been ready in the previous call too.
    ///
    /// - Parameter migrating: groups whose leaders stay, because a new leader would interrupt the migration.
    package mutating func plan(_ groups: [GroupHealth], migrating: Set<GroupID>, now: Milliseconds) -> [Transfer] {
        defer { previouslyReady = Set(groups.flatMap { $0.readyMembers.map(Process.init) }) }
        attempts = attempts.filter { now < $0.value.time + 2 * Self.backoff.upperBound }
        func isEnabled(_ group: GroupHealth) -> Bool {
            group.members.allSatisfy { $0.status?.balancesLeaders != false }
        }
        guard groups.allSatisfy({ $0.gid != .controller || isEnabled($0) }) else { return [] }
        var counts: [String: Int] = [:]
        for group in groups where group.gid != .controller {
            if let leader = group.leader { counts[host(of: leader.address), default: 0] += 1 }
        }
        func load(_ member: GroupHealth.Member) -> Int { counts[host(of: member.address)] ?? 0 }
        var transfers: [Transfer] = []
        for group in groups.sorted(by: { $0.gid > $1.gid }) where isEnabled(group) && !migrating.contains(group.gid) {
            // A new leader would send its snapshot from the start.
            guard let leader = group.leader, group.members.allSatisfy({ $0.status?.rebuild == nil }),
                let target = group.readyMembers.filter({ isEligible($0, now: now) }).min(by: { load($0) < load($1) }),
                let id = target.status?.id, load(leader) - load(target) >= (group.gid == .controller ? 1 : 2)
            else { continue }
            counts[host(of: leader.address), default: 0] -= 1
            counts[host(of: target.address), default: 0] += 1
            let pause: Milliseconds =
                attempts[Process(target)].map { min(2 * $0.pause, Self.backoff.upperBound) } ?? Self.backoff.lowerBound
            attempts[Process(target)] = (now, pause)
            transfers.append(Transfer(gid: group.gid, leader: leader.address, target: id))
        }
        return transfers
    }

    private func isEligible(_ member: GroupHealth.Member, now: Milliseconds) -> Bool {
        guard let status = member.status, status.alarms.isEmpty, !status.isShortOfSpace, !status.isControllerUnreachable
        else { return false }
        return previouslyReady.contains(Process(member))
            && attempts[Process(member)].map { now >= $0.time + $0.pause } != false
    }
}
