package import Keyspace
package import RaftLog

/// Time, tasks and randomness. The simulator can repeat a run only if this module gets them nowhere else.
package protocol Runtime: Sendable {
    /// Monotonic.
    var now: Milliseconds { get }
    /// Unix time.
    var wallTime: Milliseconds { get }

    /// Never 0.
    func random() -> UInt64
    /// Throws if the task is cancelled.
    func sleep(for duration: Duration) async throws
    /// The pause of a periodic task, which may be shorter than the interval. Returns false if the task is cancelled.
    func tick(_ interval: Milliseconds) async -> Bool
    @discardableResult
    func spawn<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) -> Task<Value, any Error>
    /// Runs blocking work, which cancellation does not interrupt. Work on a whole shard has a priority.
    func offload<Value: Sendable>(at priority: MovePriority?, _ body: @escaping @Sendable () throws -> Value)
        async throws -> Value
    /// A test can pause the task here.
    func failpoint(_ name: String) async
}

extension Runtime {
    func sleep(_ milliseconds: Milliseconds) async throws { try await sleep(for: .milliseconds(milliseconds)) }

    func offload<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
        try await offload(at: nil, body)
    }

    /// Calls `body` at a monotonic time, if there is one, unless the returned task is cancelled first.
    @discardableResult
    package func timer(at time: Milliseconds?, _ body: @escaping @Sendable () -> Void) -> Task<Void, any Error>? {
        guard let time else { return nil }
        return spawn {
            try await sleep(for: .milliseconds(Int64(clamping: time - min(time, now))))
            body()
        }
    }
}
