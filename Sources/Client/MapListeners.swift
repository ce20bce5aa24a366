internal import Keyspace
internal import Synchronization

/// The operations that wait for the map that another one has asked for (`ClientState.MapWish`).
final class MapListeners: Sendable {
    typealias Answer = Result<ShardMap, ClientError>

    private struct State {
        var last: UInt64 = 0
        var waiting: [UInt64: UnsafeContinuation<Answer, Never>] = [:]
    }

    private let state = Mutex(State())

    private static let missed = ClientError(.unavailable, "the shard map request has ended")

    /// To be called once nobody is asking any more: whoever listens from then on would wait for nothing.
    func tell(_ answer: Answer) {
        let told = state.withLock { state in
            defer { state.waiting = [:] }
            return state.waiting
        }
        for continuation in told.values { continuation.resume(returning: answer) }
    }

    /// What the one who asks hears, or a failure at once if nobody asks any more, or if this task is cancelled.
    func hear(whileAsked isAsked: @Sendable () -> Bool) async -> Answer {
        let id = state.withLock { state in
            state.last += 1
            return state.last
        }
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                let isWaiting = state.withLock { state in
                    guard isAsked() else { return false }
                    state.waiting[id] = continuation
                    return true
                }
                guard isWaiting else { return continuation.resume(returning: .failure(Self.missed)) }
                // It may have been cancelled before it waited.
                if Task.isCancelled { leave(id) }
            }
        } onCancel: {
            leave(id)
        }
    }

    private func leave(_ id: UInt64) {
        state.withLock { $0.waiting.removeValue(forKey: id) }?.resume(returning: .failure(Self.missed))
    }
}
