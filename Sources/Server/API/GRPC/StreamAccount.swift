internal import FlotillaAdmission
internal import GRPCCore
internal import Synchronization
internal import Wire

/// What one gRPC stream holds of the budget: itself, and a message on its way in, from the moment its length is known.
final class StreamAccount: StreamBudget, Sendable {
    /// Of a stream itself, with the short messages and answers that nobody counts.
    private let streamBytes: Int

    let ledger: MemoryLedger
    /// The connection.
    let holder: MemoryAccount.Holder
    private let gate: ConnectionGate
    /// What the ledger holds for a message that nobody has taken over.
    private let admitted = Atomic<Int>(0)

    /// `nil`: there is no room for another stream.
    init?(ledger: MemoryLedger, holder: MemoryAccount.Holder, gate: ConnectionGate, isWatch: Bool) {
        // Watches are mostly idle, and their number has a limit of its own.
        streamBytes = isWatch ? 2 << 10 : 16 << 10
        guard ledger.take(streamBytes, for: holder) else { return nil }
        self.ledger = ledger
        self.holder = holder
        self.gate = gate
        gate.begin(holder)
    }

    /// No more should be made for this client now.
    var isFull: Bool { ledger.isFull(for: holder) }

    func admit(_ bytes: Int) throws(RPCError) {
        guard ledger.take(bytes, for: holder) else { throw .noMemory }
        admitted.add(bytes, ordering: .relaxed)
    }

    /// The bytes of the message that has come belong to whoever has the lease. What nobody takes goes with the stream.
    func takeMessage() -> MemoryLease? {
        let bytes = admitted.exchange(0, ordering: .relaxed)
        return bytes > 0 ? MemoryLease(of: ledger, holder: holder, bytes: bytes) : nil
    }

    func charge(_ bytes: Int) -> MemoryLease {
        ledger.charge(bytes, for: holder)
        return MemoryLease(of: ledger, holder: holder, bytes: bytes)
    }

    func hold(_ bytes: Int) -> any Sendable { charge(bytes) }

    func close() {
        ledger.give(streamBytes + admitted.exchange(0, ordering: .relaxed), from: holder)
        gate.end(holder)
    }
}
