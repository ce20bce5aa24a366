internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// Transactions, whatever protocol brought them.
extension GroupFront {
    /// What is asked of the log at once: one round of the group for all of it.
    struct Submission {
        fileprivate var commands: [[UInt8]] = []
        /// One for each of them.
        fileprivate var finishes: [Finish] = []
        fileprivate var reads: [Read] = []
        /// When it came, of `HostClock.nanoseconds`.
        let start = HostClock.nanoseconds()
        /// Told true before several reads are answered one behind the other, and false after them.
        var isReading: (@Sendable (Bool) -> Void)?

        fileprivate mutating func add(_ command: [UInt8], _ finish: Finish) {
            commands.append(command)
            finishes.append(finish)
        }

        /// - Parameter read: as that of a `ClientRead`.
        mutating func add(_ read: @escaping @Sendable (ReadResult) -> Bool) { reads.append(.other(read)) }
    }

    fileprivate enum Read: Sendable {
        case transaction(KvTransaction, Finish)
        case other(@Sendable (ReadResult) -> Bool)
    }

    /// One closure for all commands, and one for all reads.
    func submit(_ submission: inout Submission) {
        let (commands, finishes) = (exchange(&submission.commands, with: []), exchange(&submission.finishes, with: []))
        var asked = exchange(&submission.reads, with: [])
        guard !commands.isEmpty || !asked.isEmpty else { return }
        if asked.count > 1, let isReading = submission.isReading {
            func saying(_ isBeginning: Bool) -> Read {
                .other { _ in
                    isReading(isBeginning)
                    return true
                }
            }
            asked.insert(saying(true), at: 0)
            asked.append(saying(false))
        }
        guard let host = node.host else {
            // It has stopped since.
            for finish in finishes { answer(.busy, finish) }
            for read in asked { _ = answer(read, .busy) }
            return
        }
        let read = { @Sendable [asked] (place: Int, result: ReadResult) in self.answer(asked[place], result) }
        host.submit(commands, reads: asked.indices.map { ClientRead(at: $0, read) }) { self.answer($1, finishes[$0]) }
    }

    private func answer(_ read: Read, _ result: ReadResult) -> Bool {
        switch read {
        case .other(let answer): return answer(result)
        case .transaction(let transaction, let finish):
            guard finish.isCrowded else { return answer(transaction, result, isLast: false, finish) }
            finish(.failure(Self.crowded))
            return true
        }
    }

    /// - Parameters:
    ///   - stamp: `nil`: a retry executes again.
    ///   - reply: gets one answer with this `id`, on any thread, and perhaps before this returns.
    ///   - mayBeCrowded: nothing is read while `reply` is full.
    ///   - submission: to which it is added; nothing is done before that is submitted.
    /// - Returns: false, if it has to wait for its turn, and whatever comes after it would overtake it.
    func transact(
        _ transaction: KvTransaction, _ stamp: SessionStamp? = nil, id: UInt64, reply: any ResponseSink,
        mayBeCrowded: Bool = true, in submission: inout Submission
    ) -> Bool {
        guard let host = node.host else {
            reply.send(KvResponse(id: id, node.unavailable()))
            return true
        }
        if let flaw = transaction.flaw ?? stamp?.flaw {
            reply.send(KvResponse(id: id, KvError(.invalidArgument, flaw)))
            return true
        }
        hotKeys.note(isWrite: !transaction.isRead) {
            // Chance costs a system call.
            transaction.steps[transaction.steps.count == 1 ? 0 : .random(in: transaction.steps.indices)].key
        }
        let shard = shard(ofKey: transaction.steps[0].key)
        let pending = NodeMetrics.Pending(
            operation: transaction.isRead ? .get : .transact, shard: shard, start: submission.start)
        let finish = Finish(metrics: node.metrics, pending: pending, id: id, reply: reply, mayBeCrowded: mayBeCrowded)
        if let refusal = ownershipRefusal(of: shard) ?? versionRefusal(of: transaction) {
            finish(.failure(refusal))
            return true
        }
        if transaction.isRead {
            submission.reads.append(.transaction(transaction, finish))
            return true
        }
        if transaction.addsData, node.space.isShort, host.status.role == .leader {
            finish(.failure(Self.noSpace))
            return true
        }
        let command = GroupCommand.transact(transaction, stamp).proposal
        // More doesn't fit into a message to the other replicas.
        guard command.count <= Limits.requestBytesMax else {
            finish(
                .failure(
                    KvError(
                        .invalidArgument,
                        """
                        the transaction has \(command.count) bytes, including watched keys; the limit is \
                        \(Limits.requestBytesMax)
                        """)))
            return true
        }
        // Looked at once: writers that begin to be slowed in this moment are so from the next write on.
        let maySlow = source.maySlow
        guard transaction.readsValues || maySlow else {
            submission.add(command, finish)
            return true
        }
        /// False: it waits until others have their answers.
        let propose = { @Sendable [longAnswers] () -> Bool in
            guard transaction.readsValues else {
                host.propose(command) { self.answer($0, finish) }
                return true
            }
            let place = longAnswers.enter(command.count) {
                // Nothing is done for who doesn't take what he has asked for.
                guard !finish.isCrowded else {
                    finish(.failure(Self.crowded))
                    return longAnswers.leave()
                }
                host.propose(command) { result in
                    self.answer(result, finish)
                    longAnswers.leave()
                }
            }
            if place == .none {
                finish(.failure(KvError(.busy, "too many pending requests; retry later", retryAfterMilliseconds: 20)))
            }
            return place != .waits
        }
        // What goes by itself must not overtake what was asked for before.
        submit(&submission)
        if maySlow, let shard {
            let isAdmitted = source.admits(transaction.payloadBytes, to: shard) { isTaken in
                if isTaken { _ = propose() } else { finish(.failure(Self.tooFast(shard))) }
            }
            guard isAdmitted else { return false }
        }
        if transaction.readsValues { return propose() }
        submission.add(command, finish)
        return true
    }

    /// Release 70b7754 cannot decode `absentSince`.
    private func versionRefusal(of transaction: KvTransaction) -> KvError? {
        guard transaction.guards.contains(where: { $0.absentSince > 0 }), (try? node.activeVersion()) ?? .v2 < .v3
        else { return nil }
        return KvError(.failedPrecondition, "absent_since needs cluster version 3; run `flotilla upgrade finalize`")
    }

    /// Counts an answer, and gives it. A closure would take memory of its own.
    fileprivate struct Finish: Sendable {
        let metrics: NodeMetrics
        let pending: NodeMetrics.Pending
        let id: UInt64
        let reply: any ResponseSink
        let mayBeCrowded: Bool

        var isCrowded: Bool { mayBeCrowded && reply.isFull(for: id) }

        func callAsFunction(_ result: Result<KvOutcome, KvError>) {
            let response =
                switch result {
                case .success(let outcome): KvResponse(id: id, .transacted(outcome))
                case .failure(let error): KvResponse(id: id, error)
                }
            metrics.answered(pending, response, at: HostClock.nanoseconds())
            reply.send(response)
        }
    }

    private func answer(_ result: ProposalResult<GroupReply>, _ finish: Finish) {
        switch result {
        case .applied(_, .transacted(let outcome)): finish(.success(outcome))
        case .applied(_, .forgotten):
            finish(
                .failure(
                    KvError(
                        .answerForgotten,
                        "the transaction was executed, but its result was too large to keep for a retry")))
        case .applied(_, .refused(let refusal)): refuse(refusal, finish)
        case .applied: finish(.failure(KvError(.internal, "the state machine returned an unexpected result type")))
        case .notLeader: finish(.failure(node.notLeader()))
        case .busy:
            finish(.failure(KvError(.busy, "too many pending requests; retry later", retryAfterMilliseconds: 10)))
        case .unknown:
            finish(.failure(KvError(.outcomeUnknown, "leadership was lost before the transaction was answered")))
        }
    }

    private func refuse(_ refusal: KeyRefusal, _ finish: Finish) {
        guard case .frozen(let shard) = refusal else { return finish(.failure(error(refusal))) }
        source.whenDecided(shard) { finish(.failure(self.error($0, of: shard.shard))) }
    }

    /// False: it isn't in memory, and nothing was answered.
    private func answer(
        _ transaction: KvTransaction, _ result: ReadResult, isLast: Bool, _ finish: Finish
    ) -> Bool {
        do throws(EngineError) { try read(transaction, result, isLast: isLast, finish) } catch {
            if error == ClientRead.notInMemory { return false }
            finish(.failure(unreadable(error)))
        }
        return true
    }

    private func read(
        _ transaction: KvTransaction, _ result: ReadResult, isLast: Bool, _ finish: Finish
    ) throws(EngineError) {
        guard case .ready(let snapshot) = result else { return finish(.failure(readFailure(result))) }
        let reader = GroupReader(node.layout, in: snapshot)
        guard let count = try knownShardCount(reader) else {
            return finish(.failure(error(.wrongGroup(shard: 0))))
        }
        switch try reader.read(transaction, shardCount: count) {
        case .failure(let refusal): refuse(refusal, finish)
        case .success(var outcome):
            var shard: ShardID { Slot.shard(of: transaction.steps[0].key, shardCount: count) }
            if outcome.answers.contains(.absent), node.isAtNewestVersion {
                outcome.readVersion = try reader.readVersion(of: shard)
            }
            let next = outcome.answers.lazy.compactMap { answer in
                if case .value(_, let end, _) = answer { end } else { nil }
            }.min()
            if !isLast, transaction.listsKeys, try isOverdue(shard, reader) {
                return afterTimeHasPassed { _ = self.answer(transaction, $0, isLast: true, finish) }
            }
            guard let next else { return finish(.success(outcome)) }
            let clock = try clock(of: shard, reader)
            if !isLast, next <= clock {
                return afterTimeHasPassed { _ = self.answer(transaction, $0, isLast: true, finish) }
            }
            // What is left of a key's life gets less also while the log has no entries.
            outcome.time = max(outcome.time, min(node.host?.time?.reportedTime(shardTime: clock) ?? clock, next - 1))
            finish(.success(outcome))
        }
    }
}
