internal import FlotillaRESP
internal import FlotillaTelemetry
internal import Keyspace
internal import RaftHost
internal import Synchronization

/// What is counted of Redis' clients and their commands.
final class RedisMeters: Sendable {
    private struct State {
        /// By the names that `COMMAND` knows.
        var commands: [String: DurationHistogram] = [:]
        var slow = SlowLog()
        var slowCount: UInt64 = 0
        /// When the last one was noted.
        var slowAt: UInt64 = 0
    }

    /// Where all are slow, a few tell as much as thousands, and cost less. In nanoseconds.
    private static let slowGap: UInt64 = 1_000_000

    let clients = RedisClients()
    let commands = Counter()
    /// Answers that sent a client to another node.
    let redirects = Counter()
    private let state = Mutex(State())

    /// - Parameters:
    ///   - start: when it was begun, of `HostClock.nanoseconds`.
    ///   - now: when it was answered.
    ///   - words: the command with its arguments, as `SlowLog` keeps them.
    func answered(
        _ name: String, times: Int = 1, from start: UInt64, to now: UInt64, of client: Int64, _ words: () -> [RESPValue]
    ) {
        let time = now - min(now, start)
        let isNoted = state.withLock { state in
            state.commands[name, default: DurationHistogram()].record(time, times: times)
            guard time / 1_000 >= SlowLog.microsecondsMin else { return false }
            state.slowCount += UInt64(times)
            guard now >= state.slowAt + Self.slowGap else { return false }
            state.slowAt = now
            return true
        }
        guard isNoted else { return }
        let (asker, words) = (clients.describe(client), words())
        state.withLock {
            $0.slow.note(words, microseconds: time / 1_000, time: HostClock.wall() / 1_000, client: asker)
        }
    }

    func answer(_ question: SlowLogQuestion) -> RESPValue { state.withLock { $0.slow.answer(question) } }

    /// What the node's status says of them.
    var report: NodeStatus.Redis {
        NodeStatus.Redis(
            connections: UInt64(clients.count), commands: commands.value, redirects: redirects.value,
            slow: state.withLock { $0.slowCount }, latencies: state.withLock { $0.commands })
    }
}
