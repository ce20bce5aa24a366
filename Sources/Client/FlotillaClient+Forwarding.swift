package import FlotillaClientCore
package import Keyspace

extension FlotillaClient {
    /// Performs another client's request. Calls `done` once, on any thread.
    package func forward(_ request: ForwardedRequest, done: @escaping @Sendable (KvResponse.Result) -> Void) {
        carryOut(request.call(now: ClientClock.now, timeoutMax: options.deadline), request.attempt) { result in
            switch result {
            case .success(let result): done(result)
            case .failure(let error): done(.failed(KvError(error.core)))
            }
        }
    }
}
