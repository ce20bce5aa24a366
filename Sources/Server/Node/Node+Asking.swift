internal import Engines
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// Asking a node's own replica.
extension Node {
    /// Proposes and waits for the answer; failures as a `KvError`.
    ///
    /// - Parameter isUrgent: of the group itself, so that nothing that clients have waiting keeps it out.
    func propose(_ payload: [UInt8], isUrgent: Bool = true) async throws -> Machine.Reply {
        guard let host else { throw unavailable() }
        if !isUrgent, let refusal = fence.refusal(of: nil) { throw refusal }
        let result = await withCheckedContinuation { continuation in
            host.propose(payload, isUrgent: isUrgent) { continuation.resume(returning: $0) }
        }
        switch result {
        case .applied(_, let reply): return reply
        case .notLeader: throw notLeader()
        case .busy: throw KvError(.busy, "too many pending requests; retry later", retryAfterMilliseconds: 20)
        case .unknown:
            throw KvError(.outcomeUnknown, "leadership was lost before the request was answered")
        }
    }

    /// A linearizable view; failures as a `KvError`. `body` runs on the host's reading thread.
    ///
    /// - Parameter isUrgent: of the group itself, as with proposals.
    func read<Result: Sendable>(
        isUrgent: Bool = true, _ body: @escaping @Sendable (any ReadSnapshot) throws -> Result
    ) async throws -> Result {
        guard let host else { throw unavailable() }
        if !isUrgent, let refusal = fence.refusal(of: nil) { throw refusal }
        return try await withCheckedThrowingContinuation { continuation in
            host.read(isUrgent: isUrgent) { [self] result in
                switch result {
                case .ready(let snapshot):
                    continuation.resume(with: Swift.Result { try noticingDamage { try body(snapshot) } })
                case .notLeader: continuation.resume(throwing: self.notLeader())
                case .busy:
                    continuation.resume(
                        throwing: KvError(.busy, "too many pending requests; retry later", retryAfterMilliseconds: 20))
                case .failed(let error):
                    continuation.resume(throwing: KvError(.internal, error.description))
                }
            }
        }
    }

    /// The address of the node that leads, as soon as this one knows it; empty after so long.
    func leader(within limit: Duration) async -> String {
        let (news, post) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let number = follow { post.yield() }
        let alarm = Task {
            try? await Task.sleep(for: limit)
            post.finish()
        }
        defer {
            unfollow(number)
            alarm.cancel()
        }
        // It may have changed before anybody listened.
        post.yield()
        for await _ in news where !leaderAddress.isEmpty { break }
        return leaderAddress
    }

    func unavailable() -> KvError {
        KvError(.unavailable, obstacle?.sentence ?? "the node is starting", retryAfterMilliseconds: 100)
    }
}
