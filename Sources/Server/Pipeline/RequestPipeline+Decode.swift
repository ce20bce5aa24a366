internal import Bytes
internal import FlotillaDataModel
internal import Keyspace

/// Decode stage for gRPC: translates the released request types. `Conversation` decodes Redis commands.
extension RequestPipeline: KvHandler {
    /// Decoded commands take far more memory than their encoding, so a frame's batches are limited too.
    private static let batchBytesPerFrameMax: Int = 4 << 20

    func handle(_ requests: [KvRequest], reply sink: any ResponseSink) {
        var submission: Submission = Submission()
        let cluster: UInt64 = ShardMap.mark(ofCluster: clusterID())
        var budget: Int = Self.batchBytesPerFrameMax
        for request in requests {
            do throws(KvError) {
                guard request.cluster == 0 || cluster == 0 || request.cluster == cluster else { throw .anotherCluster }
                process(try decode(request, sink, budget: &budget), in: &submission)
            } catch {
                sink.send(KvResponse(id: request.id, error))
            }
        }
        submit(&submission)
    }

    @inline(__always)
    private func decode(_ request: KvRequest, _ sink: any ResponseSink, budget: inout Int) throws(KvError) -> Request {
        let operation: Request.Operation
        var session: SessionStamp?
        switch request.operation {
        case .get(let key): operation = .execute(CommandBatch(Transaction(get: key)))
        case .write(let key, let write, let stamp):
            (operation, session) = (.execute(CommandBatch(Transaction(key: key, write))), stamp)
        case .transact(let transaction, let stamp):
            (operation, session) = (.execute(try batch(of: transaction, budget: &budget)), stamp)
        case .scan(let scan): operation = .scan(scan)
        case .listSessions(let page): operation = .listSessions(page)
        case .closeSession(let shard, let token): operation = .closeSession(shard, token: token)
        }
        // A client that names its shard map routes by itself and needs redirects. That includes `Forwarder`.
        let forwards: Bool = request.forward || forwardsByDefault && request.config == 0
        let decoded: Request = Request(operation, session: session, forwards: forwards, id: request.id, sink: sink)
        decoded.onBehalfOf = request.onBehalfOf
        decoded.isFollowerRead = request.followerRead
        return decoded
    }

    private func batch(of transaction: KvTransaction, budget: inout Int) throws(KvError) -> CommandBatch {
        guard !transaction.encodedBatch.isEmpty else {
            return CommandBatch(Transaction(transaction, isStrict: group?.supportsBatches ?? false))
        }
        guard budget > 0 else { throw .overloaded }
        var reader: ByteReader = ByteReader(transaction.encodedBatch, place: "command batch")
        do throws(CodingError) {
            let batch: CommandBatch = try CommandBatch(from: &reader)
            try reader.finish()
            guard !batch.traits.contains(.scriptEffects) else { throw CodingError("command batch") }
            budget -= batch.payloadBytes
            return batch
        } catch {
            throw KvError(.invalidArgument, "\(error); clients must use `steps`")
        }
    }
}
