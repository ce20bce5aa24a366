internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost

/// Reads of many keys that have come together, at the price of one request.
extension GroupFront {
    /// Values are read until they have so many bytes.
    private static let valueBytesMax = 256 << 10

    /// Reads the keys in their order, linearizably, up to the first one of which more is to be said than what it has: it is another
    /// group's, or may have ended, or this node doesn't lead. That one and the rest are to be asked for one by one.
    ///
    /// - Parameter done: called once, on any thread, with the first values, or none.
    func readValues(
        of keys: [[UInt8]], isFull: @escaping @Sendable () -> Bool, in submission: inout Submission,
        done: @escaping @Sendable ([[UInt8]?]) -> Void
    ) {
        let start = submission.start
        submission.add { [self] result in
            var found = Found()
            do throws(EngineError) {
                if case .ready(let snapshot) = result, !isFull() {
                    try read(keys, GroupReader(node.layout, in: snapshot), into: &found)
                }
            } catch {
                // Of other errors the key's own read tells.
                if error == ClientRead.notInMemory { return false }
            }
            let now = HostClock.nanoseconds()
            for (key, shard) in zip(keys, found.shards) {
                hotKeys.note(isWrite: false) { key }
                node.metrics.answered(
                    NodeMetrics.Pending(operation: .get, shard: shard, start: start), nil, at: now)
            }
            done(found.values)
            return true
        }
    }

    private struct Found {
        var values: [[UInt8]?] = []
        var shards: [ShardID] = []
    }

    private func read(_ keys: [[UInt8]], _ reader: GroupReader, into found: inout Found) throws(EngineError) {
        guard let count = try knownShardCount(reader) else { return }
        found.values.reserveCapacity(keys.count)
        found.shards.reserveCapacity(keys.count)
        var bytes = 0
        for key in keys {
            let shard = Slot.shard(of: key, shardCount: count)
            guard bytes < Self.valueBytesMax, Self.invalid(key: key) == nil, ownershipRefusal(of: shard) == nil,
                case .success(let record) = try reader.record(of: key, in: shard)
            else { return }
            if let end = record?.end, try end <= clock(of: shard, reader) { return }
            bytes += record?.value.count ?? 0
            found.values.append(record?.value)
            found.shards.append(shard)
        }
    }
}
