internal import Keyspace
internal import RaftHost
internal import Synchronization

/// What other threads have found for a connection, until its event loop takes it over.
final class RedisArrivals: ResponseSink {
    struct Arrival {
        var number: Int
        var finish: RedisConnection.Finish
        /// The evaluation of a later command began before this one finished.
        var wasOvertaken: Bool
    }

    private struct State {
        var list: [Arrival] = []
        /// More will come in a moment, and they leave together: since when, of `HostClock.nanoseconds`.
        var gatheringSince: UInt64?
        var isToldOf = false

        /// True: the event loop is to be told now.
        mutating func tells() -> Bool {
            guard !isToldOf, !list.isEmpty else { return false }
            isToldOf = true
            return true
        }
    }

    private static let gatheringMax: UInt64 = 1_000_000
    /// Of a pipeline's commands.
    private static let usualCount = 16
    private let state = Mutex(State())
    private let lastEvaluated: Atomic<Int> = Atomic(0)
    private let load: AnswerLoad
    private let tell: @Sendable () -> Void

    /// - Parameter tell: has the event loop call `take`, soon.
    init(_ load: AnswerLoad, tell: @escaping @Sendable () -> Void) {
        self.load = load
        self.tell = tell
    }

    /// Of a transaction whose id is the number of its command.
    func send(_ response: KvResponse) {
        let result: Result<KvOutcome, KvError> =
            switch response.result {
            case .transacted(let outcome): .success(outcome)
            case .failed(let error): .failure(error)
            default: .failure(KvError(.internal, "unexpected response type for a transaction"))
            }
        count(Int(response.id), .outcome(result))
    }

    /// Called just before a read is evaluated in submission order, and not when a postponed read resumes.
    func isFull(for id: UInt64) -> Bool {
        lastEvaluated.store(Int(id), ordering: .sequentiallyConsistent)
        return load.isFull
    }

    /// `add` for what `AnswerLoad` doesn't have yet.
    func count(_ number: Int, _ finish: RedisConnection.Finish) {
        load.add(finish.bytes)
        add(number, finish)
    }

    func add(_ number: Int, _ finish: RedisConnection.Finish) {
        let tells = state.withLock { state in
            let wasOvertaken: Bool = lastEvaluated.load(ordering: .sequentiallyConsistent) > number
            state.list.append(Arrival(number: number, finish: finish, wasOvertaken: wasOvertaken))
            guard !state.isToldOf else { return false }
            // What is long makes room as soon as it has left, and where each has to be read from the disk, it takes long.
            let waits = state.gatheringSince.map { HostClock.nanoseconds() < $0 + Self.gatheringMax } ?? false
            return (!waits || finish.bytes > 0) && state.tells()
        }
        if tells { tell() }
    }

    /// Told true before answers come one behind the other, and false after them.
    func gather(_ isGathering: Bool) {
        let tells = state.withLock { state in
            if isGathering { state.list.reserveCapacity(Self.usualCount) }
            state.gatheringSince = isGathering ? HostClock.nanoseconds() : nil
            return !isGathering && state.tells()
        }
        if tells { tell() }
    }

    func take() -> [Arrival] {
        state.withLock { state in
            defer { (state.list, state.isToldOf) = ([], false) }
            // The next ones may gather anew.
            if state.gatheringSince != nil { state.gatheringSince = HostClock.nanoseconds() }
            return state.list
        }
    }
}
