internal import Keyspace

/// From cluster version 4, a `CommandBatch` may begin with a script. The leader runs its transactions in order.
extension Transaction {
    /// Scripts without keys run on the node that received them.
    package var isSlotlessScript: Bool {
        traits.contains(.script) && guards.isEmpty && commands.allSatisfy { ($0 as? ScriptCall)?.hasSlot == false }
    }

    /// Whether it may be part of a batch that begins with `first`, which may be this transaction.
    package func isBatchable(after first: Transaction) -> Bool {
        guard first.traits.contains(.script) else { return isBatchable }
        guard traits.contains(.script) else {
            return isBatchable && !traits.contains(.consumes) && !first.hasNoEffect && !first.isSlotlessScript
        }
        // A batch runs on one node and in one lane.
        return guards.isEmpty && !isAllOrNothing && !traits.contains(.prefix) && hasNoEffect == first.hasNoEffect
            && isSlotlessScript == first.isSlotlessScript
    }
}
