internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// The disk of a replica whose group was lost, in case it turns up again.
struct LostReplica {
    var name: String
    var id: ReplicaID
    var layout: GroupLayout
    var engine: MemoryEngine
    var identity: [UInt8]
}

/// Fencing as a node executes it, and the invariant that a replaced owner serves nothing.
extension World {
    /// Derives a node's fence and stores it, as `NodeFence` does.
    @discardableResult
    mutating func updateFence(_ node: Int) throws -> Fence? {
        guard let layout = nodes[node].layout else { return nil }
        let view: any ReadSnapshot = try nodes[node].disk.observed()
        defer { view.close() }
        let fence: Fence? = try (nodes[node].map ?? Fence.storedMap(in: view)).flatMap {
            try Fence($0, replica: nodes[node].id, layout, in: view)
        }
        if let batch = try Fence.batch(storing: fence, over: view) {
            try nodes[node].engine.write(batch, durability: .synced)
        }
        nodes[node].mayBeFenced = fence != nil
        nodes[node].fence = fence
        if fence?.replacement == .givenUp {
            try violate("\(nodes[node].name) is fenced, but its data was not given up")
        }
        if let map = nodes[node].map {
            // A shard can migrate away and back while a follower lags. Raft keeps that follower from serving it.
            nodes[node].directory.replacedCopies = nodes[node].directory.replacedCopies.filter {
                map[$0.shard].gid != layout.gid || $0.epoch < map.resetEpochs[$0.shard] ?? 0
            }
            for (shard, record) in try GroupReader(layout, in: view).records()
            where record.isOverruled(by: map[shard].gid, epoch: map[shard].epoch, own: layout.gid) {
                nodes[node].directory.replacedCopies.insert(ShardEpoch(shard: shard, epoch: record.epoch))
            }
        }
        return fence
    }

    /// Returns the redirect for a client's request. A node that has ever learned that its copy was replaced must have one.
    mutating func fenceRefusal(of shard: ShardID, on node: Int) throws -> KvError? {
        if nodes[node].mayBeFenced, let refusal = try updateFence(node)?.refusal(of: shard) { return refusal }
        guard let record = (nodes[node].shell as? SimulatedReplica<GroupMachine>)?.machine.shards[shard],
            record.state == .serving,
            nodes[node].directory.replacedCopies.contains(ShardEpoch(shard: shard, epoch: record.epoch))
        else { return nil }
        try violate("\(nodes[node].name) admits a request for shard \(shard), although it was replaced as the owner")
    }

    /// Copies the metadata of a group's replicas before their disks are lost.
    mutating func keepLostReplicas(of gid: GroupID) throws {
        for node in groups[gid].nodes.map({ nodes[$0] }) {
            guard let layout = node.layout else { continue }
            let view: any ReadSnapshot = try node.disk.durable()
            defer { view.close() }
            var batch: WriteBatch = WriteBatch()
            try view.scan(layout.meta) { key, value in
                batch.put(layout.meta, key: Array(key), value: Array(value))
                return true
            }
            let engine: MemoryEngine = MemoryEngine()
            try engine.createFamily(layout.meta)
            try engine.write(batch, durability: .synced)
            losses.replicas.append(
                LostReplica(
                    name: node.name, id: node.id, layout: layout, engine: engine, identity: groups[gid].identity))
        }
    }

    /// Whichever map a lost replica would find on its return after `give-up`, it must refuse all its shards.
    func checkLostReplicas(by map: ShardMap) throws {
        for replica in losses.replicas where map.groups[replica.layout.gid]?.identity != replica.identity {
            let view: any ReadSnapshot = try replica.engine.snapshot()
            defer { view.close() }
            let fence: Fence? = try Fence(map, replica: replica.id, replica.layout, in: view)
            let served: [ShardID] = try GroupReader(replica.layout, in: view).records().filter {
                $0.value.state == .serving
            }.keys.sorted()
            guard let shard = served.first(where: { fence?.refusal(of: $0) == nil }) else { continue }
            try violate("the lost disk of \(replica.name) would serve shard \(shard) under map \(map.number)")
        }
    }
}
