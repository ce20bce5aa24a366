internal import FlotillaAuth
internal import FlotillaRESP
internal import Keyspace
internal import Synchronization

/// Hands results from any thread to a Redis connection's event loop.
final class RedisArrivals: ResponseSink, Subscriber {
    enum Arrival: Sendable {
        /// The result of a request in the `CommandQueue`'s current round. `AnswerLoad` has been charged `bytes`.
        case result(index: Int, Result<KvOutcome, KvError>, bytes: Int)
        /// The reply to a command. With `isLast`, the connection closes after it.
        case reply(number: Int, RESPValue, bytes: Int, isLast: Bool)
        case login(number: Int, Result<Principal, KvError>)
        case message(Publication, Topic, bytes: Int)
        /// The subscriber has too many unread messages.
        case overflow
    }

    private let arrivals: Mutex<[Arrival]> = Mutex([])
    private let hasOverflowed: Atomic<Bool> = Atomic(false)
    private let caller: Caller
    private let load: AnswerLoad
    private let wake: @Sendable () -> Void

    /// - Parameter wake: schedules a call of `take` on the event loop.
    init(_ caller: Caller, _ load: AnswerLoad, wake: @escaping @Sendable () -> Void) {
        self.caller = caller
        self.load = load
        self.wake = wake
    }

    func caller(of id: UInt64) -> Caller { caller }
    func isFull(for id: UInt64) -> Bool { load.isFull }

    func send(_ response: KvResponse) {
        add(.result(index: Int(response.id), response.result.outcome, bytes: charge(response.payloadBytes)))
    }

    func deliver(_ publication: Publication, for topic: Topic) {
        guard !hasOverflowed.load(ordering: .relaxed) else { return }
        guard !load.isHalfFull, !load.isFull else {
            hasOverflowed.store(true, ordering: .relaxed)
            return add(.overflow)
        }
        let bytes: Int = publication.channel.count + publication.payload.count + topic.name.count + 128
        load.add(bytes)
        add(.message(publication, topic, bytes: bytes))
    }

    /// Returns the bytes charged. Small results are not counted.
    func charge(_ bytes: Int) -> Int {
        guard bytes >= RedisConnection.countedBytesMin else { return 0 }
        load.add(bytes)
        return bytes
    }

    func add(_ arrival: Arrival) {
        let isFirst: Bool = arrivals.withLock { arrivals in
            arrivals.append(arrival)
            return arrivals.count == 1
        }
        if isFirst { wake() }
    }

    func take() -> [Arrival] { arrivals.withLock { exchange(&$0, with: []) } }
}

extension KvResponse.Result {
    var outcome: Swift.Result<KvOutcome, KvError> {
        switch self {
        case .transacted(let outcome): .success(outcome)
        case .failed(let error): .failure(error)
        default: .failure(.unexpectedResult)
        }
    }
}
