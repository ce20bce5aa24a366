internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Holds a node's `Fence`. Every client request and every outgoing migration passes `refusal(of:)`.
final class NodeFence: Sendable {
    /// Keeps the lock off the request path of a node without a fence.
    private let isSet: Atomic<Bool> = Atomic(false)
    private let fence: Mutex<Fence?> = Mutex(nil)
    /// The newest verified map. Its lock serializes updates, which use the disk.
    private let map: Mutex<ShardMap?> = Mutex(nil)

    var current: Fence? { isSet.load(ordering: .acquiring) ? fence.withLock { $0 } : nil }

    func refusal(of shard: @autoclosure () -> ShardID?) -> KvError? { current?.refusal(of: shard()) }

    /// Derives the fence anew, from `newer` or else from the last map, and stores it.
    fileprivate func update(_ newer: ShardMap?, on node: Node<GroupMachine>) throws {
        try map.withLock { map in
            if newer != nil, newer == map { return }
            let view: any ReadSnapshot = try node.engine.snapshot()
            defer { view.close() }
            guard let newest = try newer ?? map ?? Fence.storedMap(in: view) else { return }
            let next: Fence? = try Fence(newest, replica: node.id, node.layout, in: view)
            map = newest
            if let advice = next?.advice, advice != current?.advice { node.log.warning("\(advice)") }
            fence.withLock { $0 = next }
            isSet.store(next != nil, ordering: .releasing)
            guard let batch = try Fence.batch(storing: next, over: view) else { return }
            view.close()
            // On a full disk the fence holds in memory, and the next update stores it.
            try? node.engine.write(batch, durability: .synced)
        }
    }
}

extension Node where Machine == GroupMachine {
    func updateFence(by map: ShardMap? = nil) async throws {
        try await offload { [self] in try fence.update(map, on: self) }
    }

    /// Updates the fence as the replica applies its log. Returns when the task is cancelled.
    func maintainFence() async {
        var term: Term?
        var snapshots: UInt64?
        await repeatOnChange {
            // A snapshot may have brought an outdated shard since the last update.
            let isNewTerm: Bool = exchange(&term, with: host?.status.term) != term
            let hasNewSnapshot: Bool = exchange(&snapshots, with: host?.status.snapshotsInstalled) != snapshots
            if isNewTerm || hasNewSnapshot || fence.current != nil { try? await updateFence() }
            return fence.current == nil ? 1_000 : 100
        }
    }
}
