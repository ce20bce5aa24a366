internal import Synchronization

/// Delays a group's client writes, in order, while a script that has lost against them runs again.
final class WriteGate: Sendable {
    private static let bytesMax: Int = 64 << 20

    private struct Held { let propose: @Sendable () -> Void }

    private let closed: Atomic<Bool> = Atomic(false)
    private let state: Mutex<(held: [Held], bytes: Int)> = Mutex(([], 0))

    var isClosed: Bool { closed.load(ordering: .acquiring) }

    func close() { closed.store(true, ordering: .releasing) }

    /// Calls `propose` now or when the gate opens. Returns false, and never calls it, if too many writes are waiting.
    func pass(bytes: Int, _ propose: @escaping @Sendable () -> Void) -> Bool {
        let isHeld: Bool? = state.withLock { state in
            guard isClosed else { return nil }
            guard state.bytes < Self.bytesMax else { return false }
            state.held.append(Held(propose: propose))
            state.bytes += bytes + 256
            return true
        }
        if isHeld == nil { propose() }
        return isHeld ?? true
    }

    /// It stays closed until the held writes are proposed, so that no later write overtakes them.
    func open() {
        while isClosed {
            let held: [Held] = state.withLock { state in
                if state.held.isEmpty { closed.store(false, ordering: .releasing) }
                return exchange(&state, with: ([], 0)).held
            }
            for write in held { write.propose() }
        }
    }
}
