internal import Bytes
internal import Engines
internal import Keyspace
internal import RaftLog

extension GroupMachine {
    /// Runs a step that may start a shard's service under a new epoch without a migration. If it does, key versions skip
    /// those that a lost owner may have used.
    mutating func takeOver(
        _ shard: ShardID, at index: LogIndex, in context: inout ApplyContext,
        by step: (inout GroupMachine, inout ApplyContext) -> GroupReply
    ) throws(EngineError) -> GroupReply {
        let before: ShardRecord? = shards[shard]
        let reply: GroupReply = step(&self, &context)
        guard version.supports(.uniqueKeyVersions), var record = shards[shard], record.epoch != before?.epoch else {
            return reply
        }
        let floor: UInt64 = KeyVersions.floor(ofEpoch: record.epoch).addingClamped(try KeyVersions.margin(in: context))
        record.versionShift = max(before?.versionShift ?? 0, floor)
        setRecord(shard, record)
        if record.epoch > 1 { deletions.recordArrival(of: shard, at: index) }
        try findPadding(in: shard, &context)
        return reply
    }

    /// Replaces a copy from before `shard.epoch` by an empty shard.
    mutating func reset(_ shard: ShardEpoch, in context: inout ApplyContext) -> GroupReply {
        guard version.supports(.shardResets) else { return .outOfStep("resetting a shard needs cluster version 3") }
        guard let before = shards[shard.shard], before.isVoid(afterResetAt: shard.epoch) else { return .stepped }
        context.unmapFamily(ShardRecord.family(shard.shard))
        context.unmapFamily(ChangeRows.family(shard.shard))
        forgetSessions(of: shard.shard)
        var record: ShardRecord = ShardRecord(state: .serving, epoch: shard.epoch)
        record.rejectedEpoch = before.rejectedEpoch
        setRecord(shard.shard, record)
        return .stepped
    }
}

extension ShardRecord {
    /// Whether the copy predates a reset of its shard. If a later migration has frozen it, the target decides instead.
    func isVoid(afterResetAt reset: UInt64?) -> Bool {
        guard let reset else { return false }
        switch state {
        case .serving: return epoch < reset
        case .frozen(_, let frozenAt): return frozenAt < reset
        case .gone: return false
        }
    }
}

extension GroupCommand {
    /// Whether it may follow a forced command, so that the group must first activate the controller's cluster version.
    package var mayFollowDataLoss: Bool {
        switch self {
        case .adopt(let shard, _): shard.epoch > 1
        case .thaw, .reset: true
        default: false
        }
    }
}
