internal import FlotillaClientCore
internal import FlotillaSharding
internal import FlotillaTLS
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import Synchronization
internal import Wire

/// A group node's line to the controller.
final class ControllerLink: Sendable {
    private let places: Mutex<ControllerPlaces>
    private let startupAddresses: [String]
    private let caller: LeaderCaller
    private let leader = Mutex<String?>(nil)
    /// The highest active version that the controller has reported. A new node learns it before its bootstrap.
    let reportedVersion: CachedVersion = CachedVersion()

    init(_ addresses: [String], learned: [String], security: OutgoingSecurity) {
        var known: ControllerPlaces = ControllerPlaces(addresses)
        known.learn(learned)
        places = Mutex(known)
        startupAddresses = addresses + learned.filter { !addresses.contains($0) }
        caller = LeaderCaller(connections: ConnectionPool(security: security))
    }

    var addresses: [String] { places.withLock { $0.addresses } }

    private func call<Result: Sendable>(
        timeout: Duration = .seconds(5), isLongPoll: Bool = false,
        _ body:
            @escaping @Sendable (Flotilla_V1_Controller.Client<Connection.Transport>, CallOptions) async throws ->
            Result
    ) async throws -> Result {
        let caller = LeaderCaller(connections: caller.connections, isLongPoll: isLongPoll)
        let hint = leader.withLock { $0 }
        do {
            let (result, address) = try await caller.call(addresses, first: hint, timeout: timeout) { client, options in
                try await body(Flotilla_V1_Controller.Client(wrapping: client), options)
            }
            leader.withLock { $0 = address }
            return result
        } catch {
            // A removed member may still run, but it knows no leader.
            if KvError(carriedBy: error).map({ $0.code.isMisrouted || $0.code == .unavailable }) != false {
                leader.withLock { $0 = nil }
                places.withLock { $0.gaveNoAnswer() }
            }
            throw error
        }
    }

    /// The identity of the cluster; `nil` if no controller says so.
    func clusterID() async -> [UInt8]? {
        guard let response = try? await call({ try await $0.cluster(Flotilla_V1_ClusterRequest(), options: $1) })
        else { return nil }
        reportedVersion.raise(to: ClusterVersion(reported: response.activeVersion))
        return response.clusterID.array
    }

    /// The controller's active version; `nil` if no controller of this cluster responds.
    func version(of clusterID: [UInt8]) async -> ClusterVersion? {
        guard let response = try? await call({ try await $0.cluster(Flotilla_V1_ClusterRequest(), options: $1) }),
            response.clusterID.array == clusterID
        else { return nil }
        let version = ClusterVersion(reported: response.activeVersion)
        reportedVersion.raise(to: version)
        return version
    }

    /// The identity of the cluster, if a controller says so at once.
    func clusterIDNow() async -> [UInt8]? {
        let answer = try? await caller.call(startupAddresses, timeout: .milliseconds(700)) {
            try await Flotilla_V1_Controller.Client(wrapping: $0).cluster(Flotilla_V1_ClusterRequest(), options: $1)
        }
        return answer?.result.clusterID.array
    }

    /// The verified shard map, if the controller returns it at once.
    func mapNow() async -> ShardMap? {
        let response = try? await caller.call(startupAddresses, timeout: .milliseconds(700)) {
            try await Flotilla_V1_Controller.Client(wrapping: $0).query(Flotilla_V1_QueryRequest(), options: $1)
        }
        guard let result = response?.result, !result.unverified else { return nil }
        return HeldMap(result.config).map
    }

    /// The newest config, or, when `newerThan` is given, the first one above it (or the same after a while).
    func config(newerThan: UInt64?) async throws -> (map: ShardMap, isVerified: Bool, members: [String]) {
        var request = Flotilla_V1_QueryRequest()
        if let newerThan {
            request.newerThan = newerThan
            request.waitMs = 5_000
        }
        let response = try await call(timeout: .seconds(8), isLongPoll: newerThan != nil) { [request] client, options in
            try await client.query(request, options: options)
        }
        places.withLock { $0.learn(response.controllers) }
        return (HeldMap(response.config).map, !response.unverified, response.controllers)
    }

    /// Returns the number of a shard map that has the setting.
    func setNotifications(_ flags: NotificationFlags) async throws -> UInt64 {
        var request = Flotilla_V1_SetNotificationsRequest()
        request.requestID = Data((0..<16).map { _ in UInt8.random(in: .min ... .max) })
        request.flags = flags.rawValue
        return try await call { [request] in try await $0.setNotifications(request, options: $1) }.config.number
    }

    func report(
        gid: GroupID, _ addresses: [String], membershipIndex: UInt64, identity: [UInt8]
    ) async throws {
        var request = Flotilla_V1_ReportGroupRequest()
        request.gid = gid.rawValue
        request.addresses = addresses
        request.membershipIndex = membershipIndex
        request.identity = Data(identity)
        request.newestVersion = ClusterVersion.newest.rawValue
        _ = try await call { [request] client, options in try await client.reportGroup(request, options: options) }
    }

    func report(_ shard: ShardEpoch, _ event: ControllerCommand.MoveEvent) async throws {
        var request = Flotilla_V1_ReportMoveRequest()
        request.shard = shard.shard.rawValue
        request.epoch = shard.epoch
        request.event =
            switch event {
            case .activated: .activated
            case .rejected: .rejected
            case .collected: .collected
            }
        _ = try await call { [request] client, options in try await client.reportMove(request, options: options) }
    }
}
