package import Keyspace
package import RaftLog

extension GroupCommand {
    private static let encodedPassTime: [UInt8] = GroupCommand.passTime.encoded

    /// A shard group's `ProposalTiming`. Returns `nil` if the command needs bounds on true time and there are none.
    ///
    /// Version 2 cannot log the bounds, so its leader adjusts the expiries itself.
    package static func timed(_ payload: [UInt8], at time: GroupTime?, version: ClusterVersion) -> [UInt8]? {
        if payload == encodedPassTime {
            return version >= .v3 ? TimeBounds(time)?.prefixing(payload) ?? payload : payload
        }
        guard time?.isExact != true, PlainPut(encoded: payload) == nil,
            let command = try? GroupCommand(encoded: payload), command.needsTimeBounds
        else { return payload }
        guard let time, let bounds = TimeBounds(time) else { return nil }
        if version >= .v3 { return bounds.prefixing(payload) }
        guard case .transact(let transaction, let session) = command else { return payload }
        return GroupCommand.transact(bounds.adjust(transaction, at: time.stamp), session).proposal
    }

    private var needsTimeBounds: Bool {
        switch self {
        case .transact(let transaction, _): transaction.steps.contains { $0.action.expiry != nil }
        case .activate: true
        default: false
        }
    }
}
