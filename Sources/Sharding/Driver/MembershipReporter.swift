internal import Keyspace
internal import RaftLog

/// Reports a leader's membership to the controller, because clients find the group through the shard map.
struct MembershipReporter: Sendable {
    private static let retryDelay: Milliseconds = 1_000
    /// An address may still be listed for the group that used it before.
    private static let refusalDelay: Milliseconds = 10_000

    private var reportedIndex: LogIndex = 0
    private var lastFailure: DriverResponse.Failure?
    private(set) var wakeAt: Milliseconds = 0

    /// The group is not in the map, and may join again.
    mutating func reset() { reportedIndex = 0 }

    mutating func run(
        _ replica: GroupDriver.Replica, listedAs known: ShardMap.Group, _ requests: inout PendingRequests,
        now: Milliseconds
    ) {
        guard now >= wakeAt, !requests.has(.membership) else { return }
        let (membership, identity) = (replica.membership, replica.identity)
        let isNew = known.identity != identity && !identity.isEmpty
        guard isNew || reportedIndex < membership.index else { return }
        let addresses = membership.members.map(\.address)
        // An earlier leader's report may still change the map, so equal addresses are compared again later.
        guard isNew || known.addresses != addresses else { return }
        requests.send(
            .reportGroup(addresses: addresses, membershipIndex: membership.index, identity: identity), for: .membership,
            now: now)
    }

    mutating func handle(
        _ response: DriverResponse, to request: DriverRequest, _ requests: inout PendingRequests, now: Milliseconds
    ) {
        guard case .reportGroup(let addresses, let index, _) = request else { return }
        if response == .done {
            requests.log(.mapNames(addresses))
            (reportedIndex, lastFailure, wakeAt) = (index, nil, now + MapPoller.interval)
        } else {
            if response.failure != lastFailure { requests.log(.addressesRefused(response.failure)) }
            lastFailure = response.failure
            wakeAt = now + (response.failure.isForGood ? Self.refusalDelay : Self.retryDelay)
        }
    }
}
