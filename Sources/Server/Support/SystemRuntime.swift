internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog

struct SystemRuntime: Runtime {
    /// `FLOTILLA_FAILPOINTS=before-activate=3000` pauses a task for 3,000 ms at that point.
    private static let failpoints: [String: UInt64] = namedMilliseconds(inVariable: "FLOTILLA_FAILPOINTS")

    var now: Milliseconds { HostClock.monotonic() }
    var wallTime: Milliseconds { HostClock.wall() }

    func random() -> UInt64 { .random(in: 1 ... .max) }

    /// Short pauses are part of a cutover, so they must not be rounded up.
    func sleep(for duration: Duration) async throws {
        try await Task.sleep(for: duration, tolerance: duration <= .milliseconds(20) ? .zero : nil)
    }

    func tick(_ interval: Milliseconds) async -> Bool { await Tick.wait(.milliseconds(interval)) }

    func spawn<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) -> Task<Value, any Error> {
        Task(operation: body)
    }

    func offload<Value: Sendable>(at priority: MovePriority?, _ body: @escaping @Sendable () throws -> Value)
        async throws -> Value
    {
        if let priority { try await offloadLong(at: priority, body) } else { try await FlotillaServer.offload(body) }
    }

    func failpoint(_ name: String) async {
        guard let milliseconds = Self.failpoints[name] else { return }
        LogQueue.standardError.append("held at \(name)\n")
        try? await Task.sleep(for: .milliseconds(milliseconds))
    }
}
