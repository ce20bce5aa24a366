internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// The committed history of every shard, found by comparing its keys before and after each entry. It does not use the
/// history rows that it checks.
final class CommittedChanges: @unchecked Sendable {
    typealias Keys = [[UInt8]: KeyRecord]

    struct Step {
        let before: Keys
        let after: Keys
        /// The shard's time.
        let time: Milliseconds
        /// A forced command has restarted the shard, perhaps without some changes.
        let isRestart: Bool

        var changed: Set<[UInt8]> {
            Set(before.keys).union(after.keys).filter { before[$0]?.version != after[$0]?.version }
        }
    }

    /// By version.
    private(set) var steps: [ShardID: [UInt64: Step]] = [:]
    /// The versions that only replicas with a damaged copy of the shard have applied so far.
    private(set) var unobserved: [ShardID: Set<UInt64>] = [:]
    private var observed: [ShardID: Set<UInt64>] = [:]
    /// A forced command or a full disk has ended the history of some shard.
    private(set) var hasDiscardedHistory: Bool = false

    var latestVersions: [ShardID: UInt64] { steps.compactMapValues { $0.keys.max() } }

    func keys(of shard: ShardID, before version: UInt64) -> Keys {
        steps[shard]?.filter { $0.key < version }.max { $0.key < $1.key }?.value.after ?? [:]
    }

    /// Call it before a replica applies an entry, and call the result afterwards.
    func observe(_ entry: Entry, _ machine: GroupMachine, _ context: ApplyContext) -> (GroupMachine, ApplyContext) ->
        Void
    {
        let earlier = Self.keys(machine, context)
        return { [self, records = machine.shards] machine, context in
            let command = try? GroupCommand(encoded: entry.payload)
            if command == .discardHistory || command?.mayFollowDataLoss == true { hasDiscardedHistory = true }
            let later = Self.keys(machine, context)
            for (shard, record) in machine.shards where record.state == .serving {
                let version = entry.index + record.versionShift
                if later[shard] != nil, earlier[shard] != nil || records[shard]?.state != .serving {
                    observed[shard, default: []].insert(version)
                    unobserved[shard]?.remove(version)
                } else if observed[shard]?.contains(version) != true {
                    unobserved[shard, default: []].insert(version)
                }
            }
            for (shard, after) in later {
                guard let record = machine.shards[shard], steps[shard]?[entry.index + record.versionShift] == nil else {
                    continue
                }
                // One entry may shorten a padded expiry and remove the key.
                var before = earlier[shard] ?? after
                for trim in machine.trims?[entry.index] ?? [] { before[trim.key]?.end = trim.expiry }
                let step = Step(
                    before: before, after: after, time: record.time(atLogTime: context.logTime),
                    isRestart: command?.mayFollowDataLoss == true && record.epoch != records[shard]?.epoch)
                if step.isRestart || !step.changed.isEmpty {
                    steps[shard, default: [:]][entry.index + record.versionShift] = step
                }
            }
        }
    }

    /// Leaves out unreadable shards. Another replica reports those.
    private static func keys(_ machine: GroupMachine, _ context: ApplyContext) -> [ShardID: Keys] {
        var shards: [ShardID: Keys] = [:]
        for (shard, record) in machine.shards where record.state == .serving {
            guard let family = context.families[ShardRecord.family(shard)] else {
                shards[shard] = [:]
                continue
            }
            shards[shard] = (try? context.scan(family, lower: [KeyRows.user], upper: [KeyRows.user + 1], limit: .max))
                .map { rows in
                    Keys(uniqueKeysWithValues: rows.map { (Array($0.key.dropFirst()), KeyRecord(row: $0.value)) })
                }
        }
        return shards
    }
}
