internal import Engines
internal import Keyspace
internal import RaftLog

extension GroupMachine {
    /// Converts the shard records after an entry has activated a cluster version. An activation may skip versions.
    mutating func upgradeRecords(in context: ApplyContext) throws(EngineError) {
        let previous = version
        version = try ClusterVersion(in: context)
        guard version.supports(.timeBounds), !previous.supports(.timeBounds) else { return }
        let logTime: Milliseconds = groupTime(in: context)
        for (shard, var record) in shards where record.timeShift > 0 {
            record.startClock(at: record.time(atLogTime: logTime), logTime: logTime, nil)
            setRecord(shard, record)
        }
    }
}
