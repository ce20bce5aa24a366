internal import Bytes
internal import FlotillaAuth
internal import FlotillaClientCore
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import Synchronization

/// Forward stage: the node acts as a client of the cluster, which retries and executes each write once.
extension RequestPipeline {
    func forward(_ request: Request) {
        request.routing = .remote
        if request.kind == .leaderWrite {
            work.begin(.request)
            work.end(exchange(&request.kind, with: .request))
        }
        if case .scan(let scan) = request.operation, scan.shards == [] { return scanCluster(scan, for: request) }
        guard !merge(request) else { return }
        guard !request.isRead, request.batch?.traits.contains(.returnsValues) == true else {
            return send(request, leaving: nil)
        }
        limitResults(of: [request]) { self.send(request, leaving: $0) }
    }

    /// Delays writes that return values while their group has many in flight. `send` must leave the gate that it gets.
    func limitResults(of requests: [Request], _ send: @escaping @Sendable (AnswerGate?) -> Void) {
        guard !requests[0].isRead, requests.contains(where: { $0.batch?.traits.contains(.returnsValues) == true })
        else { return send(nil) }
        let owner = routes.owner(of: requests[0].shard) ?? .none
        let gate = forwardedLargeResults.withLock { gates in
            let gate = gates[owner] ?? AnswerGate()
            gates[owner] = gate
            return gate
        }
        guard gate.enter(requests.reduce(0) { $0 + ($1.batch?.payloadBytes ?? 0) }, { send(gate) }) == .none
        else { return }
        for request in requests { reply(to: request, .failed(.overloaded)) }
    }

    private func send(_ request: Request, leaving gate: AnswerGate?) {
        let done: @Sendable (KvResponse) -> Void = { response in
            // Discarding a read's result is safe, and bounds the memory of a client that does not read.
            let result = (request.isRead ? request.backpressure : nil).map { .failed($0) } ?? response.result
            self.reply(to: request, result, version: response.version)
            gate?.leave()
        }
        // The owner may run a build that cannot decode a newer command. Its refusal after a lost attempt would also
        // leave the outcome unknown.
        let refusal =
            request.backpressure
            ?? request.checkTransactions {
                $0.traits.contains(.typed) || $0.sizeError(at: .v3) != nil
                    ? versionError($0) : nil
            }
        guard refusal == nil, let body = encode(request) else {
            return done(KvResponse(id: 0, refusal ?? .notForwardable))
        }
        let subject: KvCall.Subject = request.batch.map { .key($0.first.key) } ?? .shard(request.shard ?? 0)
        host.forward(forwarded(body, to: subject, for: request), done: done)
    }

    func forwarded(_ body: KvRequest.Body, to subject: KvCall.Subject, for request: Request) -> ForwardedRequest {
        var forwarded = ForwardedRequest(body, to: subject, isRead: request.isRead)
        let (caller, principal) = (request.caller, request.caller.principal)
        forwarded.onBehalfOf = principal == .node ? request.onBehalfOf : host.authorizer.forwardedName(of: principal)
        forwarded.timeout = caller.remainingTime
        forwarded.needsOutcome = caller === requeuer.caller || request.isClientPop
        if !request.isRead { forwarded.age = .nanoseconds(request.heldNanoseconds) }
        forwarded.isAbandoned = { caller.isGone || self.isLate(request) }
        forwarded.isUndecided = isSettling
        return forwarded
    }

    private func encode(_ request: Request) -> KvRequest.Body? {
        switch request.operation {
        case .execute(let batch):
            // The released form shares its values with the request, while an encoded batch is a copy.
            // It also turns a type error into a refusal, which a Redis transaction must not get.
            // A copy may take long, and the leader sends keepalives only for a batch.
            let isNative =
                batch.first.isStrict || batch.first.form != .transaction
                || batch.first.traits.isDisjoint(with: [.returnsValues, .needsString, .logged])
            if batch.count == 1 && isNative || !supports(.commandBatches),
                let released = batch.first.releasedRequest(request.session)
            {
                return .operation(released)
            }
            var writer = ByteWriter(reserving: batch.payloadBytes + 64)
            batch.encode(to: &writer)
            return .batch(writer.bytes, request.session)
        case .scan(let scan): return .operation(.scan(scan))
        case .listSessions(let page): return .operation(.listSessions(page))
        case .closeSession(let shard, let token): return .operation(.closeSession(shard, token: token))
        case .history(let query): return .history(query.encoded)
        case .clear: return nil
        }
    }
}
