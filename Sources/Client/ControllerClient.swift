internal import FlotillaClientCore
package import GRPCCore
public import Keyspace
internal import Synchronization
package import Wire

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// The controller's clients' side: follows the leader, retries with the same request id.
public final class ControllerClient: Sendable {
    /// The addresses that the client was created with.
    public let endpoints: [String]
    private let places: Mutex<ControllerPlaces>
    private let connections: ConnectionPool
    private let state = Mutex(ControllerState(seed: .random(in: .min ... .max)))
    private let deadline: Duration
    /// How long to look for the leader before something is to be changed.
    private static let searchMax: Duration = .milliseconds(1_200)

    /// - Parameter endpoints: HOST:PORT of its nodes. If others take their places later, they are found by themselves.
    public convenience init(endpoints: [String], deadline: Duration = .seconds(10)) {
        self.init(endpoints: endpoints, deadline: deadline, security: .plaintext)
    }

    /// Connects with TLS and credentials.
    public init(endpoints: [String], deadline: Duration = .seconds(10), security: ClientSecurity) {
        connections = security.connecting(byDefaultThrough: endpoints).makeConnectionPool()
        self.endpoints = endpoints
        places = Mutex(ControllerPlaces(endpoints))
        self.deadline = deadline
    }

    /// Adds groups. Waits up to the client's deadline for nodes that are still starting.
    ///
    /// - Parameter force: don't ask the nodes who they are.
    public func join(_ groups: [GroupID: [String]], force: Bool = false) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_JoinRequest()
        request.force = force
        request.requestID = Self.requestID()
        request.groups = groups.sorted { $0.key < $1.key }.map { gid, addresses in
            var group = Flotilla_V1_GroupAddresses()
            group.gid = gid.rawValue
            group.addresses = addresses
            return group
        }
        return try await call(changes: true, waitsForNodes: !force) { [request] in
            try await $0.join(request, options: $1)
        }
    }

    public func leave(_ gids: [GroupID]) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_LeaveRequest()
        request.requestID = Self.requestID()
        request.gids = gids.map(\.rawValue)
        return try await call(changes: true) { [request] in try await $0.leave(request, options: $1) }
    }

    /// Gives up the data of a group that has lost all its disks: it begins again with empty shards.
    public func giveUp(_ gid: GroupID) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_GiveUpRequest()
        request.requestID = Self.requestID()
        request.gid = gid.rawValue
        return try await call(changes: true) { [request] in try await $0.giveUp(request, options: $1) }
    }

    public func move(shard: ShardID, to gid: GroupID) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_MoveRequest()
        request.requestID = Self.requestID()
        request.shard = shard.rawValue
        request.gid = gid.rawValue
        return try await call(changes: true) { [request] in try await $0.move(request, options: $1) }
    }

    /// Ends the shard's move, unless its target serves already.
    /// - Parameter acceptsLoss: the target is lost for good: the source serves again, whatever the target has made of the
    ///   move. What it has acknowledged since it took the shard over is lost.
    public func abortMove(of shard: ShardID, acceptsLoss: Bool = false) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_MoveRequest()
        request.requestID = Self.requestID()
        request.shard = shard.rawValue
        request.abort = true
        request.force = acceptsLoss
        request.acceptLoss = acceptsLoss
        return try await call(changes: true) { [request] in try await $0.move(request, options: $1) }
    }

    /// Balancing leaves the shard where it is from now on.
    /// - Parameter gid: where it moves first; `nil`: it stays where it is, or where it is going.
    public func pin(_ shard: ShardID, to gid: GroupID? = nil) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_PinRequest()
        request.requestID = Self.requestID()
        request.shard = shard.rawValue
        request.gid = (gid ?? .none).rawValue
        return try await call(changes: true) { [request] in try await $0.pin(request, options: $1) }
    }

    public func unpin(_ shards: [ShardID]) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_UnpinRequest()
        request.requestID = Self.requestID()
        request.shards = shards.map(\.rawValue)
        return try await call(changes: true) { [request] in try await $0.unpin(request, options: $1) }
    }

    /// Gives groups other parts of the shards. One with weight 0 is emptied, but for what is pinned to it.
    public func weigh(_ weights: [GroupID: GroupWeight]) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_WeighRequest()
        request.requestID = Self.requestID()
        request.groups = weights.sorted { $0.key < $1.key }.map { gid, weight in
            var group = Flotilla_V1_GroupWeight()
            group.gid = gid.rawValue
            group.weight = weight.rawValue
            return group
        }
        return try await call(changes: true) { [request] in try await $0.weigh(request, options: $1) }
    }

    /// Sets the priority of all running and future migrations. Needs cluster version 4.
    public func setMovePriority(_ priority: MovePriority) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_SetMovePriorityRequest()
        request.requestID = Self.requestID()
        request.priority = priority.wire
        return try await call(changes: true) { [request] in
            do {
                return try await $0.setMovePriority(request, options: $1)
            } catch let error as RPCError where error.code == .unimplemented {
                let message =
                    "the endpoint is not a controller of release 0.3.0 or later; upgrade the cluster and finalize"
                throw RPCError(KvError(.failedPrecondition, message).status)
            }
        }
    }

    /// Keeps moves from starting. Waits, up to the deadline, while somebody else holds them.
    /// - Parameters:
    ///   - id: 16 random bytes, which the calls that follow repeat.
    ///   - holder: who holds, for people.
    ///   - lasts: from now on, unless `prolong` comes in time.
    public func hold(_ id: [UInt8], holder: String, lasts: Duration) async throws(ClientError) -> HeldMap {
        try await hold(id, holder, lasts, prolong: false, patience: nil)
    }

    /// Refused (`failedPrecondition`) once the hold has ended.
    public func prolong(
        _ id: [UInt8], lasts: Duration, patience: Duration? = nil
    ) async throws(ClientError) -> HeldMap {
        try await hold(id, "", lasts, prolong: true, patience: patience)
    }

    private func hold(
        _ id: [UInt8], _ holder: String, _ lasts: Duration, prolong: Bool, patience: Duration?
    ) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_HoldRequest()
        request.requestID = Self.requestID()
        request.id = Data(id)
        request.holder = holder
        request.lastsMs = UInt32(clamping: lasts.components.seconds * 1000)
        request.prolong = prolong
        // Nobody needs to hear of a prolongation that nobody has answered for: the next one tells.
        return try await call(patience: patience, changes: !prolong) { [request] in
            try await $0.hold(request, options: $1)
        }
    }

    /// What waited starts. Refused (`failedPrecondition`) if the hold had ended before.
    public func release(_ id: [UInt8]) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_ReleaseRequest()
        request.requestID = Self.requestID()
        request.id = Data(id)
        return try await call(changes: true) { [request] in
            try await $0.release(request, options: $1)
        }
    }

    /// The config of a number, or the newest.
    /// - Parameter patience: how long to look for a controller that answers; `nil`: the client's deadline.
    public func query(
        _ number: UInt64? = nil, patience: Duration? = nil
    ) async throws(ClientError) -> HeldMap {
        var request = Flotilla_V1_QueryRequest()
        if let number { request.number = number }
        return try await call(patience: patience) { [request] in
            try await $0.query(request, options: $1)
        }
    }

    /// The newest config, once its number is above this one, or after the wait at the latest.
    ///
    /// - Parameter yields: at once, if many wait there already.
    public func query(newerThan number: UInt64, wait: Duration, yields: Bool = false) async throws(ClientError)
        -> HeldMap
    {
        try await call { controller, options in
            var request = Flotilla_V1_QueryRequest()
            (request.newerThan, request.yields) = (number, yields)
            // A leader that waits must not be taken for one that is silent.
            let wait = options.timeout.map { min(wait, $0 * 2 / 3) } ?? wait
            request.waitMs = UInt32(clamping: Int64(wait / .milliseconds(1)))
            return try await controller.query(request, options: options)
        }
    }

    static func requestID() -> Data { Data(RandomBytes.make(16)) }

    private typealias Request =
        @Sendable (Flotilla_V1_Controller.Client<Connection.Transport>, CallOptions) async throws ->
        Flotilla_V1_ConfigResponse

    package typealias Attempt<Response> =
        @Sendable (GRPCClient<Connection.Transport>, CallOptions) async throws -> Response

    private enum Answer<Response: Sendable>: Sendable {
        case done(Response)
        case refused(KvError)
        case rejected(Rejection)
        /// - Parameter hasLeft: the request may have reached the node.
        case silent(hasLeft: Bool)
    }

    private func call(
        patience: Duration? = nil, changes: Bool = false, waitsForNodes: Bool = false, _ body: Request
    ) async throws(ClientError) -> HeldMap {
        let response: Flotilla_V1_ConfigResponse = try await callLeader(
            patience: patience, changes: changes, waitsForNodes: waitsForNodes
        ) {
            try await body(Flotilla_V1_Controller.Client(wrapping: $0), $1)
        }
        places.withLock { $0.learn(response.controllers) }
        return HeldMap(response.config)
    }

    /// Does what the core says until the call is over.
    ///
    /// - Parameter changes: whether an attempt that had no answer may have changed something.
    package func callLeader<Response: Sendable>(
        patience: Duration? = nil, changes: Bool = false, waitsForNodes: Bool = false, _ body: Attempt<Response>
    ) async throws(ClientError) -> Response {
        let endpoints = places.withLock { $0.addresses }
        let within = patience ?? deadline
        let now = ClientClock.now
        if changes, endpoints.count > 1, !state.withLock({ $0.knowsLeader }) {
            _ = try? await query(patience: min(within / 2, Self.searchMax))
        }
        var core = ControllerCall(
            endpoints: endpoints, changes: changes, now: now, within: within, waitsForNodes: waitsForNodes)
        var step = state.withLock { core.begin(&$0, now: ClientClock.now) }
        while true {
            switch step {
            case .ask(let address, let patience):
                switch await ask(address, patience, body) {
                case .done(let response):
                    state.withLock { core.answered(&$0) }
                    return response
                case .refused(let error): step = state.withLock { core.refused(error, &$0, now: ClientClock.now) }
                case .rejected(let rejection):
                    step = state.withLock { core.rejected(rejection, &$0, now: ClientClock.now) }
                case .silent(let hasLeft):
                    step = state.withLock { core.silent(hasLeft: hasLeft, &$0, now: ClientClock.now) }
                }
            case .wait(let until):
                if await ClientClock.sleep(until: until) {
                    step = state.withLock { core.woken(&$0, now: ClientClock.now) }
                } else {
                    step = core.cancelled()
                }
            case .failed(let failure):
                if failure.code == .unavailable, !Task.isCancelled { places.withLock { $0.gaveNoAnswer() } }
                throw ClientError(failure)
            }
        }
    }

    private func ask<Response>(_ address: String, _ patience: Duration, _ body: Attempt<Response>) async -> Answer<
        Response
    > {
        guard let endpoint = Address(toCall: address) else { return .silent(hasLeft: false) }
        let departure = Departure()
        do {
            let connection = connections.connection(to: endpoint)
            return .done(
                try await departure.watch {
                    try await body(connection.client, .flotilla(timeout: patience))
                })
        } catch {
            if let rejection: Rejection = Rejection(error) { return .rejected(rejection) }
            return KvError(carriedBy: error).map { .refused($0) } ?? .silent(hasLeft: departure.hasLeft)
        }
    }
}
