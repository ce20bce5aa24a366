internal import FlotillaDataModel
package import Keyspace
package import RaftLog

extension GroupCommand {
    private static let encodedPassTime: [UInt8] = GroupCommand.passTime.encoded
    private static let decodedBytesMax: Int = 64 << 10

    /// A shard group's `ProposalTiming`. Returns `nil` if the command needs bounds on true time and there are none.
    ///
    /// Version 2 cannot log the bounds, so its leader adjusts the expiries itself.
    package static func timed(_ payload: [UInt8], at time: GroupTime?, version: ClusterVersion) -> [UInt8]? {
        if payload == encodedPassTime {
            return version.supports(.timeBounds) ? TimeBounds(time)?.prefixing(payload) ?? payload : payload
        }
        guard time?.isExact != true, PlainPut(encoded: payload) == nil else { return payload }
        // This runs in the Raft driver. Needless bounds are harmless, while decoding a large command delays heartbeats.
        if payload.count > decodedBytesMax, payload.first == versioned, version.supports(.timeBounds),
            let bounds = TimeBounds(time)
        {
            return bounds.prefixing(payload)
        }
        guard let command = try? GroupCommand(encoded: payload), command.needsTimeBounds
        else { return payload }
        guard let time, let bounds = TimeBounds(time) else { return nil }
        if version.supports(.timeBounds) { return bounds.prefixing(payload) }
        guard case .execute(let batch, let session) = command, batch.count == 1 else { return payload }
        return GroupCommand.execute(CommandBatch(bounds.adjust(batch.first, at: time.stamp)), session).proposal
    }

    private var needsTimeBounds: Bool {
        switch self {
        case .execute(let batch, _):
            (0..<batch.count).contains { batch[$0].flattenedCommands.contains { $0.expiry != nil } }
        case .activate: true
        default: false
        }
    }
}
