internal import GRPCCore
package import Keyspace

/// Whether a node still answers while something long is expected of it. A process that is paused, or a machine that is
/// cut off, keeps its connections open and says nothing: to wait for it would hold up a shard that others could serve.
package struct Liveness: Sendable {
    package let connections: ConnectionPool
    /// Consecutive failed probes after which a node counts as down. A single one may be a short stall.
    private let missesMax: Int

    package init(connections: ConnectionPool, missesMax: Int = 2) {
        (self.connections, self.missesMax) = (connections, missesMax)
    }

    /// Between questions, and how long an answer may take.
    private static let interval: Duration = .milliseconds(500)
    private static let patience: Duration = .seconds(1)

    /// Whether somebody answers at an address, whoever it is.
    package func isAlive(_ endpoint: Address) async -> Bool {
        let peer = Flotilla_V1_Peer.Client(wrapping: connections.connection(to: endpoint).client)
        do {
            _ = try await peer.identify(
                Flotilla_V1_IdentifyRequest(), options: .flotilla(timeout: Self.patience))
            return true
        } catch let error as RPCError {
            // A refusal is an answer.
            return ![.unavailable, .deadlineExceeded, .cancelled].contains(error.code)
        } catch {
            return false
        }
    }

    /// Carries out what is asked of a node, as long as the node answers other questions meanwhile.
    ///
    /// - Parameter isLongPoll: the call is open all the time, so a responsive node is probed less often.
    package func whileAlive<Result: Sendable>(
        _ endpoint: Address, isLongPoll: Bool = false, _ body: @escaping @Sendable () async throws -> Result
    ) async throws -> Result {
        try await withThrowingTaskGroup(of: Result?.self) { group in
            group.addTask { try await body() }
            group.addTask {
                var misses = 0
                while misses < missesMax {
                    try await Task.sleep(for: isLongPoll && misses == 0 ? Self.interval * 4 : Self.interval)
                    misses = await isAlive(endpoint) ? 0 : misses + 1
                }
                throw KvError(.unavailable, "\(endpoint) doesn't answer")
            }
            defer { group.cancelAll() }
            while let finished = try await group.next() {
                if let finished { return finished }
            }
            throw CancellationError()
        }
    }
}
