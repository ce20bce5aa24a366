internal import FlotillaDataModel
internal import Keyspace
internal import Synchronization

/// Delays a slot's client writes, in order, while a script that has conflicted with them runs again.
final class WriteGate: Sendable {
    private static let bytesMax: Int = 64 << 20

    private struct Held {
        let bytes: Int
        let resume: @Sendable () -> Void
    }

    private let hasSlots: Atomic<Bool> = Atomic(false)
    private let state: Mutex<(slots: [Int: [Held]], bytes: Int)> = Mutex(([:], 0))

    var isOpen: Bool { !hasSlots.load(ordering: .acquiring) }

    func holds(_ slot: Int) -> Bool { state.withLock { $0.slots[slot] != nil } }

    /// Calls `resume` now or when the slot is released. Returns false, and never calls it, if too many writes are waiting.
    func wait(for slot: Int, bytes: Int, _ resume: @escaping @Sendable () -> Void) -> Bool {
        let held = Held(bytes: bytes + 256, resume: resume)
        let isHeld: Bool? = state.withLock { state in
            guard state.slots[slot] != nil else { return nil }
            guard state.bytes < Self.bytesMax else { return false }
            state.slots[slot]?.append(held)
            state.bytes += held.bytes
            return true
        }
        if isHeld == nil { resume() }
        return isHeld ?? true
    }

    /// Holds these slots, and releases all others. One call at a time.
    func hold(_ slots: Set<Int>) {
        guard !isOpen || !slots.isEmpty else { return }
        let released = state.withLock { state in
            for slot in slots where state.slots[slot] == nil { state.slots[slot] = [] }
            return state.slots.keys.filter { !slots.contains($0) }.sorted()
        }
        for slot in released {
            while case let writes = takeWrites(of: slot), !writes.isEmpty { for write in writes { write.resume() } }
        }
        hasSlots.store(!slots.isEmpty, ordering: .releasing)
    }

    /// The slot stays held until none are left, so that no later write overtakes them.
    private func takeWrites(of slot: Int) -> [Held] {
        state.withLock { state in
            let writes = state.slots[slot] ?? []
            state.slots[slot] = writes.isEmpty ? nil : []
            state.bytes = writes.reduce(state.bytes) { $0 - $1.bytes }
            return writes
        }
    }
}

extension RequestPipeline {
    /// Returns true if the write waits at the gate, or was refused. A batch is cut before a later write that would wait.
    func waitsAtGate(_ request: Request, of group: any GroupReplica, in submission: inout Submission) -> Bool {
        guard !writeGate.isOpen, let batch = request.batch, !batch.traits.contains(.script),
            let overloaded = request.checkTransactions({ !$0.isRead && writeGate.holds($0.slot) ? .overloaded : nil })
        else { return false }
        submit(&submission)
        let isAccepted = writeGate.wait(for: batch.first.slot, bytes: batch.payloadBytes) { [self] in
            guard !request.caller.isGone else { return reply(to: request, .failed(.dropped)) }
            var submission = newSubmission()
            _ = propose(request, to: group, in: &submission)
            submit(&submission)
        }
        if !isAccepted { reroute(request, after: overloaded) }
        return true
    }
}
