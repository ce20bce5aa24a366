internal import Bytes
internal import FlotillaClientCore
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

final class LockOwner: @unchecked Sendable {
    var claim: LockClaim
    var hasAcquired: Bool = false
    /// The number of its request in flight, and when it gives up on it.
    var request: (number: UInt64, timeout: UInt64)?

    init(_ claim: LockClaim) { self.claim = claim }
}

/// Clients that compete for one lock. No two hold it at once, and their fencing tokens rise.
extension World {
    private static let lockKey: [UInt8] = Array("{lock}".utf8)

    mutating func startLockOwners() {
        for number in 0..<3 {
            watches.lockOwners.append(newLockOwner())
            queue.schedule(.redis { $0.runLockOwner(number) }, at: 1_000)
        }
    }

    func isLockCommand(_ entry: Entry) -> Bool {
        guard options.watches, case .execute(let batch, _)? = try? GroupCommand(encoded: entry.payload) else {
            return false
        }
        return batch.first.key == Self.lockKey
    }

    private mutating func newLockOwner() -> LockOwner {
        let id = bigEndianBytes(takeNumber())
        return LockOwner(LockClaim(Self.lockKey, id: id + id, label: [], ttl: .milliseconds(800)))
    }

    private mutating func runLockOwner(_ number: Int) {
        guard now < options.faultyTime else { return }
        queue.schedule(.redis { $0.runLockOwner(number) }, at: now + delay(knobs.isSlow || chance(5) ? 1_500 : 150))
        let owner = watches.lockOwners[number]
        guard owner.request?.timeout ?? 0 <= now else { return }
        if !owner.hasAcquired {
            send(owner.claim.acquisition, for: owner) { try $0.finishAcquisition(of: owner, $1, sentAt: $2) }
        } else if time >= owner.claim.lostAt || chance(10) {
            send(owner.claim.release, for: owner) { _, _, _ in }
            watches.lockOwners[number] = newLockOwner()
        } else if time >= owner.claim.renewAt {
            send(owner.claim.renewal, for: owner) { owner.claim.finishRenewal($1, sentAt: $2, now: $0.time) }
        }
    }

    private mutating func finishAcquisition(of owner: LockOwner, _ outcome: KvOutcome, sentAt: Duration) throws {
        guard case .acquired(let token) = owner.claim.finishAcquisition(outcome, sentAt: sentAt, now: time) else {
            return
        }
        // A TTL holds only while most clocks of its group are right.
        if expiries.lastUntrusted.isEmpty {
            if watches.lockOwners.contains(where: { $0.hasAcquired && time < $0.claim.expiresAt }) {
                try violate("two clients hold the lock")
            }
            if token <= watches.lastFencingToken {
                try violate("fencing token \(token) follows \(watches.lastFencingToken)")
            }
        }
        (owner.hasAcquired, watches.lastFencingToken) = (true, token)
        report.redis[.locks] += 1
    }

    private mutating func send(
        _ transaction: KvTransaction, for owner: LockOwner,
        done: @escaping @Sendable (inout World, KvOutcome, _ sentAt: Duration) throws -> Void
    ) {
        guard let node = nodes.indices.randomElement(using: &random), let frontEnd = frontEnd(of: node) else { return }
        let (number, sentAt, host) = (takeNumber(), time, frontEnd.host)
        owner.request = (number, now + 1_000)
        after(delay(20), on: node) { _ in
            guard frontEnd.pipeline.work.admitsClients else { return }
            frontEnd.pipeline.execute(
                CommandBatch(Transaction(transaction)), for: Caller(origin: .unknown), forwards: true
            ) { result in
                host.emit { world, _ in
                    world.after(world.delay(world.pick([5, 5, 400])), on: node) { world in
                        guard owner.request?.number == number else { return }
                        owner.request = nil
                        if case .success(let outcome) = result { try done(&world, outcome.released, sentAt) }
                    }
                }
            }
        }
    }
}
