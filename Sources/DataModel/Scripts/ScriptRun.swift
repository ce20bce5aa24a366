internal import Keyspace

/// The speculative execution of a transaction with scripts.
public struct ScriptRun {
    /// The transaction, with each script replaced by its `ScriptEffects`.
    public let effects: Transaction
    /// The results on the snapshot. They are final only if the transaction has no writes.
    public let outcome: CommandOutcome
    /// The earliest expiry of the live records that were read.
    public let nextExpiry: UInt64?
    /// Bytes read and written.
    public let cost: Int

    /// Effects for which keys expire by the time of the run. They need `ClusterFeature.scriptTimes`.
    public var timedEffects: Transaction { changingEffects { $0.time = outcome.time } }

    /// Effects that cannot conflict, for a run without writes. `nil` if the transaction has other commands than scripts.
    public var repliesOnly: Transaction? {
        effects.commands.allSatisfy { $0 is ScriptEffects } ? changingEffects { $0.steps = [] } : nil
    }

    private func changingEffects(_ change: (inout ScriptEffects) -> Void) -> Transaction {
        effects.replacingCommands(
            effects.commands.map { command in
                guard var script = command as? ScriptEffects else { return command }
                change(&script)
                return script
            })
    }
}

extension Transaction {
    /// It consists of reads and read-only scripts.
    public var hasNoEffect: Bool {
        isRead
            || traits.contains(.script)
                && commands.allSatisfy {
                    ($0 as? ScriptCall)?.isReadOnly ?? $0.traits.isDisjoint(with: [.writes, .logged])
                }
    }

    /// The time of the run that produced `ScriptRun.timedEffects`.
    package var scriptTime: UInt64? {
        traits.contains(.scriptEffects) ? commands.lazy.compactMap { $0 as? ScriptEffects }.first?.time : nil
    }
}
