internal import DequeModule
internal import Synchronization

/// Collects the attempts of clients that were woken together, and releases them at once, in the order of the wake-up.
///
/// A key's rounds are released in order too. An attempt that misses its round's timeout proceeds alone.
final class WakeOrder<Attempt: Sendable>: Sendable {
    private struct Round {
        let key: [UInt8]
        let clients: [UInt64]
        var missing: Set<UInt64>
        var attempts: [UInt64: Attempt] = [:]
    }

    private struct State {
        var rounds: [Int: Round] = [:]
        var lastRound: Int = 0
        var roundsByKey: [[UInt8]: Deque<Int>] = [:]
        var roundByClient: [UInt64: Int] = [:]
        /// Rounds stay separate, because clients of other nodes may queue between them.
        var ready: Deque<[Attempt]> = []
        /// Only one thread releases attempts, which keeps their order.
        var isReleasing: Bool = false

        /// Ends the complete rounds at the front of this round's key.
        mutating func advance(after changed: Int) {
            guard rounds[changed]?.missing.isEmpty == true, let key = rounds[changed]?.key else { return }
            while let number = roundsByKey[key]?.first, let round = rounds[number], round.missing.isEmpty {
                if !round.attempts.isEmpty { ready.append(round.clients.compactMap { round.attempts[$0] }) }
                for client in round.clients { roundByClient[client] = nil }
                rounds[number] = nil
                roundsByKey[key]?.removeFirst()
            }
            if roundsByKey[key]?.isEmpty == true { roundsByKey[key] = nil }
        }
    }

    private let state: Mutex<State> = Mutex(State())
    private let host: any PipelineHost
    private let release: @Sendable ([Attempt]) -> Void

    /// - Parameter release: gets at least one attempt.
    init(_ host: any PipelineHost, release: @escaping @Sendable ([Attempt]) -> Void) {
        (self.host, self.release) = (host, release)
    }

    /// Starts a round for those of the clients that are in none.
    func expect(_ woken: [UInt64], on key: [UInt8]) {
        let number: Int? = state.withLock { state in
            let clients = woken.filter { state.roundByClient[$0] == nil }
            guard !clients.isEmpty else { return nil }
            state.lastRound += 1
            state.rounds[state.lastRound] = Round(key: key, clients: clients, missing: Set(clients))
            state.roundsByKey[key, default: []].append(state.lastRound)
            for client in clients { state.roundByClient[client] = state.lastRound }
            return state.lastRound
        }
        guard let number else { return }
        host.after(milliseconds: WaitCoordinator.roundMillisecondsMax) { [self] in
            update { state in
                state.rounds[number]?.missing = []
                state.advance(after: number)
            }
        }
    }

    /// Returns false, and never releases the attempt, if no round expects any of its clients.
    ///
    /// - Parameter attempt: `nil` if the clients will not try now.
    @discardableResult
    func arrive(_ attempt: Attempt?, for clients: [UInt64]) -> Bool {
        update { state in
            var isHeld = false
            for client in clients {
                guard let number = state.roundByClient[client], state.rounds[number]?.missing.remove(client) != nil
                else { continue }
                if !exchange(&isHeld, with: true) { state.rounds[number]?.attempts[client] = attempt }
                state.advance(after: number)
            }
            return isHeld
        }
    }

    private func update<Result: Sendable>(_ change: (inout State) -> Result) -> Result {
        let (result, releases) = state.withLock { state in
            (change(&state), !state.ready.isEmpty && !exchange(&state.isReleasing, with: true))
        }
        while releases, let attempts = takeReady() { release(attempts) }
        return result
    }

    private func takeReady() -> [Attempt]? {
        state.withLock { state in
            state.isReleasing = !state.ready.isEmpty
            return state.ready.popFirst()
        }
    }
}
