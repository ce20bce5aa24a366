internal import FlotillaDataModel
internal import FlotillaRESP
internal import Keyspace

/// One blocking command. It repeats a non-blocking attempt whenever `WaitCoordinator` wakes it.
///
///     yielding ──> attempting ──> finished
///                    │    ^          ^
///              empty v    │ wake     │ timeout, cancel
///                    waiting ────────┘
///
/// Neither the timeout nor cancellation interrupts an attempt, because it may already have removed an element.
struct BlockingCall {
    enum Event: Sendable {
        case timer, wake, cancel
        case attempted(Result<CommandOutcome, KvError>)
    }

    enum Step {
        case pause(milliseconds: UInt64)
        case attempt(isFirst: Bool)
        /// Join the wait queues and start the timeout.
        case register
        /// The attempt was not executed, so the same key version must wake the client again.
        case rearm
        case wait
        /// `nil` after a timeout or cancellation.
        case finish(Result<CommandOutcome, KvError>?)
    }

    /// A new client lets those that are already blocked go first, in pauses that double up to this one.
    private static let pauseMax: UInt64 = 16
    /// About 30 years. Longer timers would overflow.
    private static let timeoutMax: UInt64 = 1 << 40

    let client: BlockedClient
    /// Both in monotonic milliseconds.
    let (start, deadline): (UInt64, UInt64?)
    private(set) var command: TypedCommand
    private(set) var isCancelled: Bool
    private var nextPause: UInt64 = 1
    private var (isAttempting, isRegistered, isWoken, isExpired): (Bool, Bool, Bool, Bool) = (
        false, false, false, false
    )

    /// An attempt has found no element.
    var hasWaited: Bool { isRegistered }

    /// Returns `nil` unless the transaction is one blocking command. The first event must be `timer`.
    init?(_ transaction: Transaction, id: UInt64, now: UInt64, isCancelled: Bool) {
        guard transaction.commands.count == 1, let command = transaction.commands[0] as? TypedCommand,
            let blocking = command.blocking
        else { return nil }
        (self.command, self.isCancelled, start) = (command, isCancelled, now)
        client = BlockedClient(
            id: id, keys: blocking.keys, queue: blocking.consumes ? command.consumerGroup ?? [] : nil)
        deadline =
            blocking.timeoutMilliseconds == 0 ? nil : now + min(blocking.timeoutMilliseconds, Self.timeoutMax) + 1
    }

    mutating func handle(_ event: Event, hasClientsAhead: () -> Bool) -> Step {
        var idle = Step.wait
        switch event {
        case .timer where !isRegistered:
            if nextPause <= Self.pauseMax, hasClientsAhead() {
                nextPause *= 2
                return isCancelled ? .finish(nil) : .pause(milliseconds: nextPause / 2)
            }
            isAttempting = true
            return .attempt(isFirst: true)
        case .timer: isExpired = true
        case .wake: isWoken = isWoken || !isExpired
        case .cancel: isCancelled = true
        case .attempted(.success(let outcome)):
            guard let next = outcome.answers.first.flatMap(command.retry) else { return .finish(.success(outcome)) }
            (command, isAttempting) = (next, false)
            if !exchange(&isRegistered, with: true) { idle = .register }
        case .attempted(.failure(let error)):
            guard isRegistered, error.code.isTransient else { return .finish(.failure(error)) }
            (isAttempting, idle) = (false, .rearm)
        }
        if isAttempting { return .wait }
        isAttempting = exchange(&isWoken, with: false) && !isCancelled
        return isAttempting ? .attempt(isFirst: false) : isCancelled || isExpired ? .finish(nil) : idle
    }
}
