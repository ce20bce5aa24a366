internal import DequeModule
internal import FlotillaAdmission
internal import FlotillaDataModel
internal import FlotillaRESP
internal import FlotillaTelemetry
internal import Keyspace
internal import NIOCore
internal import RaftHost
internal import Synchronization

/// Passes a connection's key commands to the request pipeline, and turns the results into replies.
extension RedisConnection {
    func startRound(_ context: ChannelHandlerContext) {
        // A pending redirect holds back the queue, and so does a client that does not read its replies.
        if running == queue.count, isOpen, context.channel.isWritable { startRound() }
    }

    /// As in Redis, decoded writes still execute after the client has closed the connection.
    func drainAfterClose() {
        for case .result(let index, let result, let bytes) in arrivals?.take() ?? [] {
            load.remove(bytes)
            _ = queue.finish(index, result)
            // Without a client, nothing is worth waiting for.
            if case .failure = result {
                queue = CommandQueue(isProxy: desk.isProxy)
                break
            }
        }
        // The connection may have been closed to free its memory.
        guard queue.hasWrites, !desk.memory.isFull(for: holder) else {
            caller.cancel()
            (arrivals, queue) = (nil, CommandQueue(isProxy: desk.isProxy))
            return hold(0)
        }
        hold(queue.payloadBytes)
        startRound()
    }

    private func startRound() {
        guard queue.canStartRound, let arrivals else { return }
        let (group, pipeline): (LocalGroup, RequestPipeline) = (desk.group, desk.pipeline)
        let needsMap: Bool = queue.count > 1
        let topology: CommandQueue.Topology = CommandQueue.Topology(
            map: needsMap ? group.map : nil, ledGroup: needsMap && desk.isProxy && group.isLeader ? group.gid : nil,
            logsBatches: group.supportsBatches)
        // After a refused WATCH, a pipelined transaction would run unguarded.
        let isWatch: Bool = isExclusive && owed.last?.watched != nil
        var submission: RequestPipeline.Submission = RequestPipeline.Submission()
        queue.startRound(in: topology) { index, next in
            let request: Request = Request(
                .execute(next.batch), session: next.session, forwards: next.forwards, id: UInt64(index), sink: arrivals)
            request.ignoresBackpressure = isWatch
            request.isFollowerRead = allowsFollowerReads
            return pipeline.process(request, in: &submission)
        }
        pipeline.submit(&submission)
    }

    func receiveArrivals(_ context: ChannelHandlerContext) {
        guard isOpen else { return drainAfterClose() }
        guard let arrivals else { return }
        var closeReason: String?
        for arrival in arrivals.take() {
            switch arrival {
            case .result(let index, let result, let bytes):
                // The charge ends when the oldest pending reply is written, together with the rest of its round.
                owed.first?.bytes += bytes
                for completion in queue.finish(index, result) { complete(completion) }
            case .message(let publication, let topic, let bytes):
                guard push(publication, for: topic, bytes: bytes) else {
                    closeReason = "its permission was revoked"; continue
                }
            case .overflow: closeReason = "it does not read its messages fast enough"
            case .login(let number, let result): finishLogin(result, number: number)
            case .reply(let number, let reply, let bytes, let isLast):
                owed[number - first].bytes += bytes
                if isLast { isEnding = true }
                // Waiting for an element is not latency.
                if blockingTask.take() != nil { owed[number - first].command?.start = HostClock.nanoseconds() }
                finish(owed[number - first], with: reply)
            }
        }
        if let closeReason { closeSubscriber(because: closeReason, context) } else { work(context) }
    }

    func complete(_ completion: CommandQueue.Completion) {
        switch completion {
        case .executed(let number, let outcome, let range):
            let pending: OwedAnswer = owed[number - first]
            if let watched = pending.watched { return finish(pending, with: conversation.watches(watched, outcome)) }
            let reply: RESPValue = pending.reading?(outcome.answers[range], time: outcome.time) ?? .ok
            let questions: [Int: NodeQuestion] = pending.reading?.questions ?? [:]
            let messages: [Publication] = Publication.attached(to: outcome.answers[range])
            guard !questions.isEmpty || !messages.isEmpty else { return finish(pending, with: reply) }
            findOut(number) { [desk, id, caller] counts in
                for message in messages { _ = await desk.broker.publish(message) }
                guard case .array(let replies) = reply else { return (reply, false) }
                let reply: RESPValue = await desk.complete(replies, questions, for: id, caller, counts: counts)
                return (reply, false)
            }
        case .failed(let number, let slot, let error):
            if error.code == .outcomeUnknown { isEnding = true }
            if let reply = desk.refusal(error, slot: slot) { return finish(owed[number - first], with: reply) }
            findOut(number) { [desk] _ in
                let reply: RESPValue = await desk.findRefusal(error, slot: slot)
                return (reply, false)
            }
        }
    }

    func finish(_ pending: OwedAnswer, with reply: RESPValue) {
        if reply.isRedirection { desk.meters.redirects.add() }
        running -= 1
        pending.answer = reply
    }

    /// Runs a command with keys in several slots, a few slots at a time.
    func scatter(_ parts: [Conversation.Part], _ reading: Conversation.Reading, number: Int) {
        guard let arrivals else { return }
        let (desk, caller, load): (RedisDesk, Caller, AnswerLoad) = (desk, caller, load)
        owed[number - first].bytes += arrivals.charge(parts.reduce(0) { $0 + $1.transaction.payloadBytes })
        let state: Mutex<Scatter> = Mutex(Scatter(parts))
        @Sendable func perform(_ step: Scatter.Step) {
            switch step {
            case .wait: break
            case .done(.success(let outcome)):
                let reply: RESPValue = reading(outcome)
                arrivals.add(.reply(number: number, reply, bytes: arrivals.charge(reply.payloadBytes), isLast: false))
            case .done(.failure(let error)):
                let reply: RESPValue = .refusal(error, slot: 0, other: nil)
                arrivals.add(.reply(number: number, reply, bytes: 0, isLast: error.code == .outcomeUnknown))
            case .ask(let wave):
                if load.isFull, parts[wave.lowerBound].transaction.isRead {
                    return perform(.done(.failure(.unreadResponses)))
                }
                for index in wave {
                    desk.pipeline.perform(.execute(CommandBatch(parts[index].transaction)), for: caller, forwards: true)
                    { result in
                        perform(state.withLock { $0.heard(result.outcome, of: index) })
                    }
                }
            }
        }
        perform(state.withLock { $0.next() })
    }

    /// Records the latency of the replies that are about to be sent. Equal commands that arrived together take one lock.
    func recordLatencies() {
        var index: Int = 0
        var now: UInt64 = 0
        while index < owed.count, owed[index].isAnswered {
            let start: Int = index
            index += 1
            guard let command = owed[start].command else { continue }
            while index < owed.count, case let next = owed[index], next.isAnswered,
                next.command?.start == command.start, next.command?.name == command.name
            { index += 1 }
            if now == 0 { now = HostClock.nanoseconds() }
            desk.meters.answered(command.name, times: index - start, from: command.start, to: now, of: id) {
                command.words.shortened
            }
        }
    }
}
