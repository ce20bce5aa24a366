internal import FlotillaClientCore
public import Keyspace

/// Several steps at once, and keys that end.
extension FlotillaClient {
    /// Takes steps on keys of one slot together and in their order: nobody sees what is between two of them. Keys with equal
    /// `{tags}` in them are of one slot.
    ///
    ///     let paid = try await client.transact(
    ///         KvTransaction(
    ///             [KeyStep(Array("{ann}balance".utf8), .add(-5)), KeyStep(Array("{ann}orders".utf8), .append(order))],
    ///             isAllOrNothing: true, guards: [KeyGuard(Array("{ann}state".utf8), .equal(Array("open".utf8)))]))
    ///
    /// It is executed once, as every write. Where a network fails after that, and the answers have more than a kilobyte, the
    /// error is `outcomeUnknown` with a sentence that says it was executed.
    ///
    /// - Returns: whether it was carried out, and an answer for each step that was tried.
    public func transact(_ transaction: KvTransaction) async throws(ClientError) -> KvOutcome {
        try await transact(transaction, until: ClientClock.now + options.deadline)
    }

    func transact(_ transaction: KvTransaction, until end: Duration) async throws(ClientError) -> KvOutcome {
        if let flaw = transaction.flaw { throw ClientError(.invalidArgument, flaw) }
        let call = KvCall(.key(transaction.steps[0].key), isWrite: !transaction.isRead, end: end)
        guard
            case .transacted(let outcome) = try await carryOut(call, { .operation(.transact(transaction, $0)) }).result
        else {
            throw Self.confused
        }
        return outcome
    }

    /// Sends a command batch in its log encoding. `key` selects the shard.
    package func send(batch: [UInt8], key: [UInt8], isWrite: Bool) async throws(ClientError) -> KvOutcome {
        let call = KvCall(.key(key), isWrite: isWrite, end: ClientClock.now + options.deadline)
        guard case .transacted(let outcome) = try await carryOut(call, { .batch(batch, $0) }).result else {
            throw Self.confused
        }
        return outcome
    }

    /// Sets a value that is there for so long, by the time of its shard. What isn't longer than nothing removes the key.
    public func put(_ key: [UInt8], _ value: [UInt8], for lifetime: Duration) async throws(ClientError) {
        let time = KeyLifetime.lasts(lifetime.wholeMilliseconds)
        switch try await take(.set(value: value, time), on: key) {
        case .done: return
        case .refused(.tooLong):
            throw ClientError(.invalidArgument, KeyspaceError.valueTooLarge(bytes: value.count).description)
        default: throw Self.confused
        }
    }

    /// When a key ends.
    public enum Remaining: Sendable, Equatable {
        case endless
        case time(Duration)
    }

    /// How long a key is there still, by the time of its shard; `nil`: it isn't.
    public func remaining(_ key: [UInt8]) async throws(ClientError) -> Remaining? {
        try await execute(TTLRequest(key: key, change: .none))
    }

    private func execute(_ request: TTLRequest) async throws(ClientError) -> Remaining? {
        let outcome: KvOutcome
        do throws(ClientError) { outcome = try await transact(request.transaction) } catch {
            guard error.isWrongType else { throw error }
            outcome = try await send(batch: request.batch, key: request.key, isWrite: request.change != .none)
        }
        return try TTLRequest.remaining(in: outcome)
    }

    /// What a key has.
    public struct Record: Sendable, Equatable {
        public var value: [UInt8]
        public var remaining: Remaining
        /// Grows with every write to the key except a renewal; 0: it was written before there were versions.
        public var version: UInt64
    }

    /// A key's value with its version, for `replace`; `nil`: the key is absent.
    public func record(_ key: [UInt8]) async throws(ClientError) -> Record? {
        let outcome = try await transact(KvTransaction([KeyStep(key, .read)]))
        switch outcome.answers.first {
        case .absent?: return nil
        case .value(let value, let end, let version)?:
            let remaining = end.map { end in
                Remaining.time(.milliseconds(Int64(clamping: end - min(end, outcome.time))))
            }
            return Record(value: value, remaining: remaining ?? .endless, version: version)
        default: throw Self.confused
        }
    }

    /// Replaces a value (`nil`: deletes it) if nothing has written to the key since `record` gave this version. Returns whether
    /// it did. A value that was changed and changed back has another version.
    public func replace(
        _ key: [UInt8], version: UInt64, with value: [UInt8]?
    ) async throws(ClientError) -> Bool {
        let action: KeyAction =
            value.map { .set(value: $0, if: .version(version)) } ?? .delete(if: .version(version))
        switch try await take(action, on: key) {
        case .done(let isDone): return isDone
        case .refused(.tooLong):
            throw ClientError(.invalidArgument, KeyspaceError.valueTooLarge(bytes: value?.count ?? 0).description)
        default: throw Self.confused
        }
    }

    /// Lets a key end after so long, or never (`nil`). Returns how long it is there then; `nil`: it is absent.
    @discardableResult
    public func limit(_ key: [UInt8], to lifetime: Duration?) async throws(ClientError) -> Remaining? {
        try await execute(
            TTLRequest(key: key, change: lifetime.map { .set(milliseconds: $0.wholeMilliseconds) } ?? .remove))
    }

    func take(_ action: KeyAction, on key: [UInt8]) async throws(ClientError) -> KeyAnswer {
        guard let answer = try await transact(KvTransaction([KeyStep(key, action)])).answers.first else {
            throw Self.confused
        }
        return answer
    }
}
