internal import Bytes
internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaSharding
package import Keyspace

/// Decode stage for gRPC: translates the released request types. `Conversation` decodes Redis commands.
extension RequestPipeline: KvHandler {
    /// Decoded commands take far more memory than their encoding, so a frame's batches are limited too.
    private static let batchBytesPerFrameMax: Int = 4 << 20

    package var isLeader: Bool { group?.isLeader ?? false }

    package func handle(_ requests: [KvRequest], reply sink: any ResponseSink) {
        for request in requests {
            // Decoding a million arguments would delay the event loop.
            guard case .batch(let bytes, _) = request.body, bytes.count > CommandBatch.payloadBytesMax else { continue }
            return host.offload(bytes: bytes.count) { self.start(requests, sink) }
        }
        start(requests, sink)
    }

    private func start(_ requests: [KvRequest], _ sink: any ResponseSink) {
        var submission = newSubmission()
        let cluster: UInt64 = ShardMap.mark(ofCluster: host.clusterID)
        var budget: Int = Self.batchBytesPerFrameMax
        for request in requests {
            do throws(KvError) {
                guard request.cluster == 0 || cluster == 0 || request.cluster == cluster else { throw .anotherCluster }
                guard work.admits(isForwarded: request.isForwarded) else { throw .stopping }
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
        switch request.body {
        case .operation(.get(let key)): operation = .execute(CommandBatch(Transaction(get: key)))
        case .operation(.write(let key, let write, let stamp)):
            (operation, session) = (.execute(CommandBatch(Transaction(key: key, write))), stamp)
        case .operation(.transact(let steps, let stamp)):
            (operation, session) = (.execute(CommandBatch(Transaction(steps, isStrict: supports(.collections)))), stamp)
        case .operation(.scan(let scan)): operation = .scan(scan)
        case .operation(.listSessions(let page)): operation = .listSessions(page)
        case .operation(.closeSession(let shard, let token)): operation = .closeSession(shard, token: token)
        case .history(let bytes):
            do { operation = .history(try HistoryQuery(encoded: bytes)) } catch {
                throw KvError(.invalidArgument, "\(error); clients must use the Watch service")
            }
        case .batch(let bytes, let stamp): (operation, session) = (.execute(try batch(bytes, budget: &budget)), stamp)
        }
        // A client that names its shard map routes by itself and needs redirects. That includes a forwarding node.
        let forwards: Bool = request.forward || forwardsByDefault && request.config == 0
        let decoded: Request = Request(operation, session: session, forwards: forwards, id: request.id, sink: sink)
        decoded.onBehalfOf = request.onBehalfOf
        decoded.isForwarded = request.isForwarded
        decoded.reportsShard = request.forward && session != nil
        if let origin = request.sessionOrigin,
            (try? host.authorizer.require(.node, of: decoded.caller.principal)) != nil
        {
            decoded.session?.origin = origin
        }
        decoded.isFollowerRead = request.followerRead
        if case .scan(let scan) = operation, scan.shards == [] { decoded.routing = .remote }
        return decoded
    }

    private func batch(_ bytes: [UInt8], budget: inout Int) throws(KvError) -> CommandBatch {
        guard budget > 0 else { throw .overloaded }
        var reader: ByteReader = ByteReader(bytes, place: "command batch")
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

extension KvRequest {
    fileprivate var isForwarded: Bool { if case .batch = body { true } else { onBehalfOf != nil } }
}
