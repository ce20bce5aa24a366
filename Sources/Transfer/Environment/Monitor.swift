internal import Synchronization

/// State under a lock, for whose changes tasks can wait.
package final class Monitor<State: Sendable>: Sendable {
    private let storage: Mutex<(state: State, waiters: [AsyncStream<Void>.Continuation])>

    package init(_ state: State) { storage = Mutex((state, [])) }

    /// Wakes no task.
    package func withLock<Value: Sendable>(_ body: (inout State) throws -> Value) rethrows -> Value {
        try storage.withLock { try body(&$0.state) }
    }

    /// Wakes the waiting tasks.
    package func update<Value: Sendable>(_ body: (inout State) throws -> Value) rethrows -> Value {
        defer { for waiter in storage.withLock({ exchange(&$0.waiters, with: []) }) { waiter.finish() } }
        return try withLock(body)
    }

    /// Calls `probe` after each update, until it returns a value. Throws if the task is cancelled.
    package func wait<Value: Sendable>(_ probe: (inout State) throws -> Value?) async throws -> Value {
        while true {
            let (change, waiter) = AsyncStream.makeStream(of: Void.self)
            let value = try storage.withLock { storage in
                let value = try probe(&storage.state)
                if value == nil { storage.waiters.append(waiter) }
                return value
            }
            if let value { return value }
            for await _ in change {}
            try Task.checkCancellation()
        }
    }
}
