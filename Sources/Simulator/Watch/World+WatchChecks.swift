internal import FlotillaDataModel
internal import Keyspace

/// Compares each update of a watch with the committed history.
extension World {
    mutating func check(_ update: WatchUpdate, of client: WatchClient) throws {
        if client.token == nil, !update.events.isEmpty { try violate("the first update of a watch has events") }
        let previous = exchange(&client.token, with: update.token) ?? update.token
        for event in update.events {
            if event.isInitial, previous.listing == nil || client.mirror[event.key] != nil {
                try violate("a watch lists \(Self.name(event.key)) again")
            }
            client.mirror[event.key] = event.kind == .put ? event.version : nil
            report.redis[event.isInitial ? .listedKeys : event.kind == .expire ? .expireEvents : .watchEvents] += 1
        }
        for (offset, shard) in shards(of: client).enumerated() {
            let (start, end) = (previous.positions[offset], update.token.positions[offset])
            let events = update.events.filter {
                !$0.isInitial && Slot.shard(of: $0.key, shardCount: knobs.shardCount) == shard
            }
            guard start <= end, events.allSatisfy({ (start..<end).contains($0.position) }),
                zip(events, events.dropFirst()).allSatisfy({ $0.position < $1.position })
            else { try violate("a watch of shard \(shard) repeats or reorders changes between \(start) and \(end)") }
            try compare(events, with: start.version..<end.version, of: shard, client.target)
            if client.lists, update.isCaughtUp { try checkMirror(of: client, in: shard, before: end.version) }
        }
        // The copy that a forced command has overruled serves until it learns of that.
        if update.isCaughtUp, report.forced + report.groupsLost == 0 {
            try checkReached(client.committed, by: client, "is caught up too early")
        }
    }

    func checkReached(_ versions: [ShardID: UInt64], by client: WatchClient, _ problem: String) throws {
        for (offset, shard) in shards(of: client).enumerated()
        where client.token?.positions[offset].version ?? 0 <= versions[shard] ?? 0 {
            try violate("a watch of shard \(shard) \(problem)")
        }
    }

    private mutating func compare(
        _ events: [WatchEvent], with versions: Range<UInt64>, of shard: ShardID, _ target: WatchTarget
    )
        throws
    {
        let steps = watches.changes.steps[shard]?.filter { versions.contains($0.key) } ?? [:]
        let entries = Dictionary(grouping: events) { $0.position.version }
        let unobserved = watches.changes.unobserved[shard] ?? []
        for version in Set(steps.keys).union(entries.keys).subtracting(unobserved).sorted() {
            let (step, received) = (steps[version], Dictionary(grouping: entries[version] ?? []) { $0.key })
            if step?.isRestart == true { try violate("a watch continues across the forced restart of shard \(shard)") }
            let changed = Set(step?.changed.filter { target.covers($0) } ?? [])
            for key in changed.union(received.keys).sorted(by: { $0.lexicographicallyPrecedes($1) }) {
                guard let own = received[key], let last = own.last else {
                    try violate("a watch misses version \(version) of \(Self.name(key))")
                }
                guard own.dropLast().allSatisfy({ $0.version == 0 }), last.version == version else {
                    try violate("a watch offers \(own.map { $0.version }) as the versions of \(Self.name(key))")
                }
                report.redis[.overwrittenEvents] += own.count - 1
                // One entry may create a key and delete it again.
                var isRight =
                    (changed.contains(key) || own.count > 1 && last.kind == .delete)
                    && (last.kind == .put) == (step?.after[key] != nil)
                if let record = step?.after[key] {
                    isRight =
                        isRight
                        && (record.type == .string ? last.value == record.value : last.collection == record.type.name)
                }
                // A script sees a key that has expired since its run.
                if let step, case let hasExpired = step.before[key]?.end ?? .max <= step.time,
                    !hasExpired || !key.starts(with: "{r".utf8)
                {
                    isRight = isRight && (own[0].kind == .expire) == hasExpired
                }
                if !isRight {
                    try violate("a watch reports \(own.map { $0.kind }) for version \(version) of \(Self.name(key))")
                }
            }
        }
    }

    private func checkMirror(of client: WatchClient, in shard: ShardID, before version: UInt64) throws {
        guard watches.changes.unobserved[shard]?.contains(where: { $0 < version }) != true else { return }
        let mirror = client.mirror.filter { Slot.shard(of: $0.key, shardCount: knobs.shardCount) == shard }
        // A listing leaves out a key that has expired but still has its row.
        let keys = watches.changes.keys(of: shard, before: version).filter {
            client.target.covers($0.key) && ($0.value.end == nil || mirror[$0.key] != nil)
        }
        if mirror != keys.mapValues({ $0.version }) {
            try violate("a mirror differs from shard \(shard) before version \(version)")
        }
    }

    private func shards(of client: WatchClient) -> [ShardID] {
        client.target.shards(of: knobs.shardCount).map { ShardID(clamping: $0) }
    }
    private static func name(_ key: [UInt8]) -> String { String(decoding: key, as: UTF8.self) }
}
