package import FlotillaAuth
package import FlotillaDataModel
package import FlotillaRESP
package import Keyspace
internal import Synchronization

/// Hands results from any thread to a Redis connection's event loop.
package final class Mailbox: ResponseSink {
    enum Item: Sendable {
        /// The result of a request in the `CommandQueue`'s current round. The budget has been charged `bytes`.
        case result(index: Int, Result<CommandOutcome, KvError>, bytes: Int)
        case scattered(number: Int, Result<CommandOutcome, KvError>)
        /// For the blocking command with this ID, which may have ended.
        case blocking(UInt64, BlockingCall.Event)
        /// The reply to a command. With `isLast`, the connection closes after it.
        case reply(number: Int, RESPValue, bytes: Int, isLast: Bool)
        /// The output of a `LargeReply`.
        case encoded(number: Int, RESPValue, [Publication])
        /// The replies to a batch of the `PublicationQueue`, with their numbers.
        case published([(Int, RESPValue)])
        case login(number: Int, Result<Principal, KvError>)
        case message(Publication, Topic, bytes: Int)
        /// The subscriber has too many unread messages.
        case overflow
        /// The timer of `scheduleReadTimeout`.
        case readTimeout
        /// The timer of `holdsCommands`.
        case pauseTimer
    }

    private static let chargedBytesMin: Int = 4 << 10

    private let items: Mutex<[Item]> = Mutex([])
    private let hasOverflowed: Atomic<Bool> = Atomic(false)
    private let caller: Caller
    let budget: any ReplyBudget
    let wake: @Sendable () -> Void

    /// - Parameter wake: schedules a call of `CommandScheduler.receive` on the event loop.
    package init(_ caller: Caller, _ budget: any ReplyBudget, wake: @escaping @Sendable () -> Void) {
        self.caller = caller
        self.budget = budget
        self.wake = wake
    }

    package func caller(of id: UInt64) -> Caller { caller }
    package func isFull(for id: UInt64) -> Bool { budget.isFull }

    package func send(_ response: KvResponse) {
        add(.result(index: Int(response.id), response.result.outcome, bytes: charge(response.payloadBytes)))
    }

    package func send(_ outcome: CommandOutcome, for id: UInt64) {
        add(.result(index: Int(id), .success(outcome), bytes: charge(outcome.payloadBytes)))
    }

    package func finish(_ number: Int, _ reply: RESPValue, bytes: Int, isLast: Bool) {
        add(.reply(number: number, reply, bytes: bytes, isLast: isLast))
    }

    package func finishLogin(_ number: Int, _ result: Result<Principal, KvError>) {
        add(.login(number: number, result))
    }

    package func deliver(_ publication: Publication, for topic: Topic) {
        guard !hasOverflowed.load(ordering: .relaxed) else { return }
        guard !budget.isHalfFull, !budget.isFull else {
            hasOverflowed.store(true, ordering: .relaxed)
            return add(.overflow)
        }
        let bytes = publication.channel.count + publication.payload.count + topic.name.count + 128
        budget.add(bytes)
        add(.message(publication, topic, bytes: bytes))
    }

    /// Returns the bytes charged. Small results are not counted.
    func charge(_ bytes: Int) -> Int {
        guard bytes >= Self.chargedBytesMin else { return 0 }
        budget.add(bytes)
        return bytes
    }

    func add(_ item: Item) {
        let isFirst = items.withLock { items in
            items.append(item)
            return items.count == 1
        }
        if isFirst { wake() }
    }

    /// Requires an empty array, whose capacity the mailbox keeps.
    func take(into taken: inout [Item]) { items.withLock { if !$0.isEmpty { swap(&$0, &taken) } } }
}

extension KvResponse.Result {
    var outcome: Swift.Result<CommandOutcome, KvError> {
        switch self {
        case .transacted(let outcome): .success(CommandOutcome(released: outcome))
        case .failed(let error): .failure(error)
        default: .failure(.unexpectedResult)
        }
    }
}
