import Keyspace

extension NodeStatus.Arrival {
    /// `nil` of a step that this program doesn't know.
    init?(_ wire: Flotilla_V1_Arrival) {
        let step: Step
        switch wire.step {
        case .copying: step = .copying
        case .following: step = .following
        case .deciding: step = .deciding
        case .collecting: step = .collecting
        case .ending: step = .ending
        case .unspecified, .UNRECOGNIZED: return nil
        }
        self.init(
            shard: ShardID(wire.shard), epoch: wire.epoch, from: GroupID(wire.from), step: step,
            behindBytes: wire.behindBytes, sinceMs: wire.sinceMs)
    }

    var wire: Flotilla_V1_Arrival {
        var wire = Flotilla_V1_Arrival()
        (wire.shard, wire.epoch, wire.from) = (shard.rawValue, epoch, from.rawValue)
        wire.step =
            switch step {
            case .copying: .copying
            case .following: .following
            case .deciding: .deciding
            case .collecting: .collecting
            case .ending: .ending
            }
        (wire.behindBytes, wire.sinceMs) = (behindBytes, sinceMs)
        return wire
    }
}

extension NodeStatus.Arrived {
    init(_ wire: Flotilla_V1_Arrived) {
        self.init(
            shard: ShardID(wire.shard), epoch: wire.epoch, from: GroupID(wire.from), tookMs: wire.tookMs,
            outageMs: wire.hasOutageMs ? wire.outageMs : nil, endedAt: wire.endedMs)
    }

    var wire: Flotilla_V1_Arrived {
        var wire = Flotilla_V1_Arrived()
        (wire.shard, wire.epoch, wire.from) = (shard.rawValue, epoch, from.rawValue)
        (wire.tookMs, wire.endedMs) = (tookMs, endedAt)
        if let outageMs { wire.outageMs = outageMs }
        return wire
    }
}
