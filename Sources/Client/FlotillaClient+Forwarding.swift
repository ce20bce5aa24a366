package import FlotillaClientCore
package import Keyspace

extension FlotillaClient {
    /// Calls `done` once, on any thread. The table is empty if the controller has never responded.
    package func withRoutes(_ done: @escaping @Sendable (FlotillaClientCore.RoutingTable) -> Void) {
        if case let known = routes, !known.isEmpty { return done(known) }
        Task { done((try? await loadedRoutes()) ?? routes) }
    }

    /// Performs another client's request. Calls `done` once, on any thread.
    package func forward(_ request: ForwardedRequest, done: @escaping @Sendable (KvResponse) -> Void) {
        carryOut(request.call(now: ClientClock.now, timeoutMax: options.deadline), request.attempt) { result in
            switch result {
            case .success(let response): done(response)
            case .failure(let error): done(KvResponse(id: 0, KvError(error.core)))
            }
        }
    }
}
