internal import Engines
internal import FlotillaPipeline
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// What a group's node says of its shards.
extension LocalGroup {
    /// Adds to a node's status what its group's rows say.
    ///
    /// - Parameters:
    ///   - isExact: count keys and hash what the shards hold, by scanning.
    ///   - exactShards: the same for these alone.
    func complete(_ status: inout NodeStatus, isExact: Bool, exactShards: Set<ShardID>) throws {
        status.config = routes.number
        let snapshot = try node.engine.snapshot()
        defer { snapshot.close() }
        let reader = GroupReader(node.layout, in: snapshot)
        status.logTimeMs = try reader.logTime()
        status.transfers = target.transfers
        status.copySteps = status.transfers.map {
            NodeStatus.CopyStep(
                shard: $0.shard, epoch: $0.epoch, kind: .transferring, doneBytes: $0.copiedBytes,
                totalBytes: $0.totalBytes)
        }
        if status.role == .leader { status.hotKeys = hotKeys.now }
        var sizer: ShardSizer = ShardSizer(reader: reader, view: snapshot, engine: node.engine)
        for (shard, record) in try reader.records().sorted(by: { $0.key < $1.key }) where record.state != .gone {
            let isExact = isExact || exactShards.contains(shard)
            let load = node.metrics.load(of: shard)
            var row = ShardStatus(
                shard: shard, state: .serving, epoch: record.epoch, reads: load.reads, writes: load.writes)
            if case .frozen = record.state {
                row.state = .bePulling
            } else if let move = map?.row(shard)?.move, move.to == layout.gid, move.phase == .collecting {
                row.state = .gcing
            }
            do {
                try sizer.measure(&row, sessions: record.sessions, isExact: isExact)
                if isExact { row.exact = try reader.exactStatus(of: shard) }
            } catch let error as EngineError where error.isDamage {
                node.host?.noteDamage(error)
                (row.isUnreadable, row.keysEstimated) = (true, true)
            }
            status.shards.append(row)
        }
        let here = Set(status.shards.map(\.shard))
        for shard in try target.pulling(reader).subtracting(here).sorted() {
            let load = node.metrics.load(of: shard)
            status.shards.append(
                ShardStatus(shard: shard, state: .pulling, reads: load.reads, writes: load.writes))
        }
    }
}
