internal import FlotillaClientCore
package import Keyspace

extension FlotillaClient {
    /// Performs another client's request. A write without a session gets one of this client's.
    ///
    /// - Parameters:
    ///   - key: routes the request. Without one, `shard` does.
    ///   - isCancelled: checked before each retry.
    ///   - done: called once, on any thread.
    package func forward(
        _ operation: KvRequest.Operation, onBehalfOf user: String?, key: [UInt8]?, shard: ShardID, isRead: Bool,
        timeout: Duration?,
        isCancelled: @escaping @Sendable () -> Bool, done: @escaping @Sendable (KvResponse.Result) -> Void
    ) {
        let needsSession: Bool =
            switch operation {
            case .write(_, _, nil), .transact(_, nil): !isRead
            default: false
            }
        var call: KvCall = KvCall(
            key.map { .key($0) } ?? .shard(shard), isWrite: needsSession, changes: !isRead,
            end: ClientClock.now + min(timeout ?? options.deadline, options.deadline))
        call.onBehalfOf = user
        call.isAbandoned = isCancelled
        call.relaysSessionErrors = !needsSession
        carryOut(call) { session in
            switch operation {
            case .write(let key, let write, nil): .write(key: key, write, session)
            case .transact(let transaction, nil): .transact(transaction, session)
            default: operation
            }
        } done: { result in
            switch result {
            case .success(let result): done(result)
            case .failure(let error): done(.failed(KvError(error)))
            }
        }
    }
}

extension KvError {
    fileprivate init(_ error: ClientError) {
        let code: Code =
            switch error.code {
            case .invalidArgument: .invalidArgument
            case .unavailable: .unavailable
            case .outcomeUnknown: .outcomeUnknown
            case .failedPrecondition: .failedPrecondition
            case .notFound: .notFound
            case .noSpace: .noSpace
            case .internal: .internal
            }
        self.init(code, error.message)
    }
}
