internal import Bytes
internal import FlotillaAuth
internal import FlotillaClientCore
internal import FlotillaSharding
package import Keyspace
internal import Synchronization

/// Serves a node's watchers (docs/internals/data-model.md). It authorizes them, and runs `WatchTable` on the pipeline.
package final class WatchHub: Sendable {
    private static let tickInterval: UInt64 = 1_000

    private let pipeline: RequestPipeline
    private let controllerVersion: (@Sendable () -> ClusterVersion)?
    private let table: Mutex<WatchTable>
    /// Changed only under the table's lock.
    private let hasTimer: Atomic<Bool> = Atomic(false)

    /// - Parameter controllerVersion: for a controller node, whose pipeline knows no cluster version.
    package init(_ pipeline: RequestPipeline, controllerVersion: (@Sendable () -> ClusterVersion)? = nil) {
        (self.pipeline, self.controllerVersion) = (pipeline, controllerVersion)
        table = Mutex(WatchTable(pipeline.watchLimits))
    }

    package var statistics: (watchers: Int, sentEvents: UInt64) {
        table.withLock { ($0.watchers.count, $0.sentEvents) }
    }

    /// `next` reports a refusal. `close` must follow.
    package func open(_ watcher: Watcher) {
        let invalid = watcher.target.validationError.map { KvError(.invalidArgument, $0) }
        let refusal = invalid ?? pipeline.gateway?.refusal ?? denial(of: watcher, by: pipeline.host.authorizer)
        let principal = watcher.caller.principal
        if let user = principal.userName, (try? pipeline.host.authorizer.keyRights(of: principal))?.isAdmin == false {
            watcher.owner = InterestOwner(user: user)
        }
        let isFair = controllerVersion?().supports(.fairWatches) ?? pipeline.supports(.fairWatches)
        let (isOpen, startsTimer) = update { table in
            table.supportsFairWatches = isFair
            if let refusal { watcher.fail(.error(refusal)) } else { table.add(watcher) }
            return (watcher.failure == nil, !hasTimer.exchange(true, ordering: .relaxed))
        }
        if startsTimer { scheduleTick(after: pipeline.host.authorizer) }
        guard isOpen else { return }
        pipeline.host.withRoutes { [self] routes in
            update { table in
                table.adopt(routes)
                table.begin(watcher)
            }
        }
    }

    package func close(_ watcher: Watcher) { update { $0.remove(watcher) } }

    /// Call it whenever the client can take an update. After `nil`, wait for the watcher's `wake`.
    package func next(for watcher: Watcher) throws(WatchFailure) -> WatchUpdate? {
        let (next, failure) = update { ($0.nextUpdate(for: watcher), watcher.failure) }
        if let failure { throw failure }
        if next != nil, let denial = denial(of: watcher, by: pipeline.host.authorizer) { throw .error(denial) }
        return next
    }

    private func denial(of watcher: Watcher, by authorizer: Authorizer) -> KvError? {
        do {
            let rights = try authorizer.keyRights(of: watcher.caller.principal)
            guard !rights.canRead(watcher.target.bytes) else { return nil }
            return rights.denial("may not read \(watcher.target.isPrefix ? "all keys with this prefix" : "this key")")
        } catch { return error }
    }

    private func scheduleTick(after previous: Authorizer) {
        pipeline.host.after(milliseconds: Self.tickInterval) { [self] in
            let authorizer = pipeline.host.authorizer
            let (continues, hasRoutes) = update { table in
                for watcher in authorizer === previous ? [] : table.sortedWatchers {
                    if let denial = denial(of: watcher, by: authorizer) { watcher.fail(.error(denial)) }
                }
                table.tick()
                hasTimer.store(!table.subscriptions.isEmpty, ordering: .relaxed)
                return (!table.subscriptions.isEmpty, !table.routes.isEmpty)
            }
            guard continues else { return }
            if hasRoutes { pipeline.host.withRoutes { routes in self.update { $0.adopt(routes) } } }
            scheduleTick(after: authorizer)
        }
    }

    private func update<Value: Sendable>(_ body: (inout WatchTable) -> Value) -> Value {
        let (value, calls) = table.withLock { table in
            table.now = pipeline.host.nanoseconds / 1_000_000
            return (body(&table), exchange(&table.calls, with: []))
        }
        for call in calls {
            if call.delay == 0 { send(call) } else { pipeline.host.after(milliseconds: call.delay) { self.send(call) } }
        }
        return value
    }

    private func send(_ call: WatchTable.Call) {
        guard pipeline.work.admitsClients else { return update { $0.failAll(.error(.stopping)) } }
        let host = pipeline.host
        let caller = Caller(.node, origin: .unknown, deadline: host.nanoseconds + WatchLimits.silenceMax * 1_000_000) {
            host.nanoseconds
        }
        pipeline.perform(.history(call.query), for: caller, forwards: true) { [self] response in
            let result = Self.pages(in: response)
            update { $0.receive(result, for: call) }
        }
    }

    private static func pages(in response: KvResponse.Result) -> Result<[HistoryPage], KvError> {
        switch response {
        case .value(let bytes?): (try? HistoryPage.decode(bytes)).map { .success($0) } ?? .failure(.unexpectedResult)
        case .failed(.unknownOperation): .failure(.watchNeedsUpgrade)
        // The query itself is valid, so the leader has refused it for a limit or the cluster version.
        case .failed(let error) where error.code == .invalidArgument:
            .failure(KvError(.failedPrecondition, error.message))
        case .failed(let error): .failure(error)
        default: .failure(.unexpectedResult)
        }
    }
}
