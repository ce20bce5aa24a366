internal import FlotillaListeners
internal import FlotillaPipeline
internal import Synchronization

/// Bytes of answers that were read and have not left: known to those who read, before they read the next one, for this
/// client and for all.
final class AnswerLoad: ReplyBudget {
    /// Whatever was expected of them: beyond this nothing more is read for the client.
    private static let bytesMax = 64 << 20

    private let bytes = Atomic<Int>(0)
    private let memory: MemoryLedger
    private let holder: MemoryAccount.Holder

    init(_ memory: MemoryLedger, _ holder: MemoryAccount.Holder) {
        self.memory = memory
        self.holder = holder
    }

    // What comes for a client that is gone doesn't leave.
    deinit { memory.give(bytes.load(ordering: .relaxed), from: holder) }

    func add(_ more: Int) {
        guard more > 0 else { return }
        bytes.add(more, ordering: .relaxed)
        memory.charge(more, for: holder)
    }

    func remove(_ less: Int) {
        guard less > 0 else { return }
        bytes.subtract(less, ordering: .relaxed)
        memory.give(less, from: holder)
    }

    var isHalfFull: Bool { bytes.load(ordering: .relaxed) >= Self.bytesMax / 2 }

    var isFull: Bool {
        bytes.load(ordering: .relaxed) >= Self.bytesMax || memory.refuses(holder)
    }
}
