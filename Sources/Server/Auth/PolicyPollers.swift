internal import Synchronization

/// The group nodes that poll the controller's leader for users and roles.
///
/// A node outside the shard map still serves Redis subscribers and forwards requests, so it needs every revocation.
final class PolicyPollers: Sendable {
    private static let lease: Duration = .seconds(3)
    private static let countMax: Int = 65_536

    private let leaseEnds: Mutex<[String: ContinuousClock.Instant]> = Mutex([:])

    var addresses: Set<String> { leaseEnds.withLock { Set($0.filter { .now < $0.value }.keys) } }

    func record(_ address: String) {
        leaseEnds.withLock { leaseEnds in
            if leaseEnds.count >= Self.countMax { leaseEnds = [:] }
            leaseEnds[address] = .now + Self.lease
        }
    }
}
