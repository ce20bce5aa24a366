package import FlotillaSharding
package import RaftLog
internal import Synchronization

/// A `SpaceLedger` that the request pipeline shares with the code that measures disks.
package final class SpaceAccount: Sendable {
    private let ledger: Mutex<SpaceLedger>

    package init(id: ReplicaID) { ledger = Mutex(SpaceLedger(id: id)) }

    package func withLedger<Value: Sendable>(_ body: (inout SpaceLedger) -> Value) -> Value {
        ledger.withLock { body(&$0) }
    }
}
