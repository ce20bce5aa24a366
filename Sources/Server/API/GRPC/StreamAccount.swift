internal import FlotillaListeners
internal import GRPCCore
internal import Synchronization
internal import Wire

/// The open watches of one gRPC connection, including those of the health service.
final class WatchCount: Sendable {
    fileprivate let count: Atomic<Int> = Atomic(0)

    var isFull: Bool { count.load(ordering: .relaxed) >= StreamConnection.callsMax }
}

/// What one gRPC stream holds of the budget: itself, and a message on its way in, from the moment its length is known.
final class StreamAccount: StreamBudget, Sendable {
    /// Of a stream itself, with the short messages and answers that nobody counts.
    private let streamBytes: Int

    let ledger: MemoryLedger
    /// The connection.
    let holder: MemoryAccount.Holder
    private let gate: ConnectionGate
    /// `nil` unless the stream is a watch.
    private let watches: WatchCount?
    /// What the ledger holds for a message that nobody has taken over.
    private let admitted = Atomic<Int>(0)

    /// `nil`: there is no room for another stream.
    init?(ledger: MemoryLedger, holder: MemoryAccount.Holder, gate: ConnectionGate, watches: WatchCount?) {
        // Watches are mostly idle, and their number has a limit of its own.
        streamBytes = watches != nil ? 2 << 10 : 16 << 10
        guard ledger.take(streamBytes, for: holder) else { return nil }
        self.ledger = ledger
        self.holder = holder
        self.gate = gate
        self.watches = watches
        gate.begin(holder)
        watches?.count.add(1, ordering: .relaxed)
    }

    /// A gRPC library buffers megabytes, so a slow consumer of a watch looks stalled for minutes. The ledger bounds what
    /// such consumers hold.
    var allowsSlowReader: Bool { watches != nil }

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
        watches?.count.subtract(1, ordering: .relaxed)
    }
}
