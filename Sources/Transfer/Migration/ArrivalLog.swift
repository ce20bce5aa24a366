internal import FlotillaSharding
internal import FlotillaTelemetry
package import Keyspace
internal import Synchronization

/// Shards that come to this node's group, for those who watch: written by its `DriverRunner`.
package final class ArrivalLog: Sendable {
    private static let arrivedMax = 64

    private let runtime: any Runtime
    private let outages = Meter()
    private let state = Mutex(State())

    private struct State {
        var underWay: [NodeStatus.Arrival] = []
        /// When that was written down.
        var writtenAt: UInt64 = 0
        /// The last one first.
        var arrived: [NodeStatus.Arrived] = []
    }

    package init(_ runtime: any Runtime) { self.runtime = runtime }

    func write(_ underWay: [NodeStatus.Arrival], now: UInt64) {
        state.withLock { ($0.underWay, $0.writtenAt) = (underWay, now) }
    }

    func hasArrived(_ shard: ShardEpoch, from gid: GroupID, _ times: MoveTimes) {
        if let outage = times.outage { outages.record(outage * 1_000_000) }
        let arrived = NodeStatus.Arrived(
            shard: shard.shard, epoch: shard.epoch, from: gid, tookMs: times.took, outageMs: times.outage,
            endedAt: runtime.wallTime)
        state.withLock { state in
            state.arrived.insert(arrived, at: 0)
            if state.arrived.count > Self.arrivedMax { state.arrived.removeLast() }
        }
    }

    package func complete(_ status: inout NodeStatus) {
        let now = runtime.now
        state.withLock { state in
            status.arrivals = state.underWay.map { arrival in
                var arrival = arrival
                arrival.sinceMs += now - min(now, state.writtenAt)
                return arrival
            }
            status.arrived = state.arrived
        }
        status.outages = outages.value
    }
}
