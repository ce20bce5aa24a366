internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import FlotillaSystem
internal import FlotillaTelemetry
internal import FlotillaTransfer
package import Keyspace
internal import RaftHost
package import RaftLog
internal import Synchronization

/// What a node counts of itself since its process began.
package final class NodeMetrics: Sendable {
    /// The raw value is its place among the meters.
    package enum Operation: Int, CaseIterable, Sendable {
        case get, scan, put, append, delete, compareAndSet, transact

        init(_ transaction: Transaction) {
            switch transaction.form {
            case .get: self = .get
            case .put: self = .put
            case .append: self = .append
            case .delete: self = .delete
            case .compareAndSet: self = .compareAndSet
            case .transaction: self = transaction.isRead ? .get : .transact
            }
        }

        var isRead: Bool { self == .get || self == .scan }
    }

    /// A request on its way to its answer.
    package struct Pending: Sendable {
        var operation: Operation
        /// `nil`: not known yet.
        var shard: ShardID?
        /// Of `HostClock.nanoseconds`.
        var start: UInt64

        package init(operation: Operation, shard: ShardID?, start: UInt64) {
            self.operation = operation
            self.shard = shard
            self.start = start
        }
    }

    package struct ShardLoad: Sendable {
        package var reads: UInt64 = 0
        package var writes: UInt64 = 0
    }

    private final class OperationMeters: Sendable {
        let latency = Meter()
        let errors = Counter()
    }

    private struct Leadership {
        var leader: ReplicaID?
        var changes: UInt64 = 0
    }

    let startedAt = HostClock.wall()
    let diskSync = Meter()
    private let operations = Operation.allCases.map { _ in OperationMeters() }
    private let leadership = Mutex(Leadership())
    private let proposalsFailed = Counter()
    /// By shard; as long as the largest number that was asked for.
    private let loads = Mutex<[ShardLoad]>([])

    package init() {}

    package func answered(_ pending: Pending, _ response: KvResponse, at now: UInt64) {
        if case .failed(let error) = response.result {
            answered(pending, error, at: now)
        } else {
            answered(pending, nil, at: now)
        }
    }

    package func answered(_ pending: Pending, _ error: KvError?, at now: UInt64) {
        if let error {
            if !pending.operation.isRead { proposalsFailed.add() }
            switch error.code {
            // Whoever holds an old map or another leader asks elsewhere: no failure of the store.
            case .notLeader, .wrongGroup, .sessionExpired: return
            default: meters(pending.operation).errors.add()
            }
            return
        }
        meters(pending.operation).latency.record(now - min(now, pending.start))
        guard let shard = pending.shard else { return }
        loads.withLock { Self.count(shard, isRead: pending.operation.isRead, in: &$0) }
    }

    /// Counts the first transactions of a batch. A lock for each would make the reader threads queue up.
    func executed(_ count: Int, of batch: CommandBatch, shardCount: Int?, nanoseconds: UInt64) {
        let reads = (0..<count).count { batch[$0].isRead }
        meters(.get).latency.record(nanoseconds, times: reads)
        meters(.transact).latency.record(nanoseconds, times: count - reads)
        guard let shardCount else { return }
        loads.withLock { loads in
            for index in 0..<count {
                Self.count(batch[index].shard(of: shardCount), isRead: batch[index].isRead, in: &loads)
            }
        }
    }

    /// A merged scan is one request, but it reads every shard.
    func scanned(_ shards: [ShardID]) {
        loads.withLock { loads in for shard in shards { Self.count(shard, isRead: true, in: &loads) } }
    }

    private static func count(_ shard: ShardID, isRead: Bool, in loads: inout [ShardLoad]) {
        while loads.count <= shard.index { loads.append(ShardLoad()) }
        if isRead { loads[shard.index].reads += 1 } else { loads[shard.index].writes += 1 }
    }

    package func load(of shard: ShardID) -> ShardLoad {
        loads.withLock { $0.indices.contains(shard.index) ? $0[shard.index] : ShardLoad() }
    }

    /// A term without a leader is no change; the next leader is one, even if it is the last one again.
    package func led(by leader: ReplicaID?) {
        leadership.withLock { state in
            if let leader, leader != state.leader { state.changes += 1 }
            state.leader = leader
        }
    }

    private func meters(_ operation: Operation) -> OperationMeters { operations[operation.rawValue] }

    var waits: NodeThrottle.Load {
        var requests = DurationHistogram()
        for operation in operations { requests += operation.latency.value }
        return (requests, diskSync.value, loads.withLock { $0.map { $0.reads + $0.writes } }, Crowding.isFelt)
    }

    /// Adds what was counted to a node's status.
    package func complete(_ status: inout NodeStatus, pending: Int) {
        status.operations = Operation.allCases.map { operation in
            NodeStatus.Operation(
                name: "\(operation)", errors: meters(operation).errors.value, latency: meters(operation).latency.value)
        }
        status.fsync = diskSync.value
        status.leaderChanges = leadership.withLock { $0.changes }
        status.proposalsPending = UInt64(pending)
        status.proposalsFailed = proposalsFailed.value
        status.startedAt = startedAt
    }
}
