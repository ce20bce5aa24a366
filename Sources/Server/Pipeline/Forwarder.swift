internal import Bytes
internal import Client
internal import FlotillaAuth
internal import FlotillaDataModel
internal import Keyspace
internal import Synchronization

/// Sends requests to the owner's leader as a client of the cluster, which retries and executes each write once.
final class Forwarder: Sendable {
    typealias Completion = @Sendable (KvResponse.Result) -> Void

    private let client: FlotillaClient
    /// Bounds the writes in flight that return values. Each group has its own, so that an outage delays no other group.
    private let gates: Mutex<[GroupID: AnswerGate]> = Mutex([:])

    init(_ options: ServeOptions) {
        var clientOptions: FlotillaClient.Options = FlotillaClient.Options()
        clientOptions.security = options.clientSecurity
        let stored: [String] = ControllerContact.storedMembers(in: options.directory).filter {
            !options.controllers.contains($0)
        }
        client = FlotillaClient(
            endpoints: options.isController ? options.cluster : options.controllers + stored, options: clientOptions)
    }

    /// Shares the node's shard map, so that forwarding works during a controller outage.
    func adopt(_ map: ShardMap) { client.adopt(map) }

    func close() { client.close() }

    /// - Parameter encodesBatches: false while a node of the cluster may understand only the released request types.
    func forward(_ request: Request, owner: GroupID, encodesBatches: Bool, done: @escaping Completion) {
        guard !request.isRead, let batch = request.batch, batch.traits.contains(.returnsValues) else {
            return send(request, encodesBatches: encodesBatches, done: done)
        }
        let gate: AnswerGate = gates.withLock { gates in
            let gate: AnswerGate = gates[owner] ?? AnswerGate(64, bytesMax: 64 << 20)
            gates[owner] = gate
            return gate
        }
        let place: AnswerGate.Place = gate.enter(batch.payloadBytes) {
            self.send(request, encodesBatches: encodesBatches) { result in
                done(result)
                gate.leave()
            }
        }
        if place == .none { done(.failed(.overloaded)) }
    }

    private func send(_ request: Request, encodesBatches: Bool, done: @escaping Completion) {
        if let error = request.backpressure { return done(.failed(error)) }
        guard let operation = encode(request, encodesBatches: encodesBatches) else {
            if request.batch != nil { return done(.failed(.needsVersion3)) }
            return done(
                .failed(KvError(.failedPrecondition, "this request cannot be forwarded; send it to the leader")))
        }
        let principal: Principal = request.caller.principal
        client.forward(
            operation, onBehalfOf: principal == .node ? request.onBehalfOf : principal.description,
            key: request.batch?.first.key, shard: request.shard ?? 0, isRead: request.isRead,
            timeout: request.caller.remainingTime, isCancelled: { request.caller.isGone }
        ) { result in
            // Discarding a read's result is safe, and bounds the memory of a client that does not read.
            if request.isRead, let error = request.backpressure { done(.failed(error)) } else { done(result) }
        }
    }

    private func encode(_ request: Request, encodesBatches: Bool) -> KvRequest.Operation? {
        switch request.operation {
        case .execute(let batch):
            // The released form shares its values with the request, while an encoded batch is a copy.
            // It also turns a type error into a refusal, which a Redis transaction must not get.
            let isNative: Bool =
                batch.first.isStrict || batch.first.form != .transaction
                || batch.first.traits.isDisjoint(with: [.returnsValues, .needsString])

            if batch.count == 1 && isNative || !encodesBatches,
                let released = batch.first.releasedRequest(request.session)
            {
                return released
            }
            guard encodesBatches else { return nil }
            var writer: ByteWriter = ByteWriter(reserving: batch.payloadBytes + 64)
            batch.encode(to: &writer)
            var transaction: KvTransaction = KvTransaction([])
            transaction.encodedBatch = writer.bytes
            return .transact(transaction, request.session)
        case .scan(let scan): return .scan(scan)
        case .listSessions(let page): return .listSessions(page)
        case .closeSession(let shard, let token): return .closeSession(shard, token: token)
        case .clear: return nil
        }
    }
}
