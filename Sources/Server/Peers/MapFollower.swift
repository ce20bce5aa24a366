internal import Client
internal import Engines
internal import FlotillaHashing
internal import FlotillaPipeline
internal import GRPCCore
internal import Keyspace
internal import Logging
internal import SwiftProtobuf
internal import Synchronization
internal import Wire

/// Keeps a gateway's shard map current, and stores it for a restart during a controller outage.
struct MapFollower: Sendable {
    /// The file holds a SHA-256 digest, followed by the controller's response.
    private static let file: String = "MAP"
    private static let digestBytes: Int = 32
    private static let fileBytesMax: Int = 16 << 20
    private static let pollMilliseconds: UInt32 = 10_000
    private static let pause: ClosedRange<Duration> = .milliseconds(50) ... .seconds(1)

    let state: GatewayState
    let locator: ControllerLocator
    let pipeline: RequestPipeline
    let forwarder: FlotillaClient

    func loadStoredMap() {
        let path = "\(state.options.directory)/\(Self.file)"
        guard let bytes = try? readFile(path, limit: Self.fileBytesMax) else { return }
        let body = Array(bytes.dropFirst(Self.digestBytes))
        guard bytes.starts(with: Hashing.sha256(body)),
            (try? adopt(Flotilla_V1_ConfigResponse(serializedBytes: body))) != nil
        else { return state.log.warning("ignoring \(path), which is damaged or belongs to another cluster") }
    }

    /// Returns when the task is cancelled.
    func run() async {
        let connections = ConnectionPool(security: state.options.outgoing)
        var (leader, stored): (Address?, UInt64?) = (nil, state.map?.number)
        var pause = Self.pause.lowerBound
        repeat {
            let waits = leader != nil
            if !waits { leader = await locator.leader().flatMap { Address(toCall: $0) } }
            connections.keepOnly(leader.map { [$0] } ?? [])
            if let address = leader, let response = try? await poll(connections.connection(to: address), waits: waits) {
                if state.map?.number != stored, await store(response) { stored = state.map?.number }
                pause = Self.pause.lowerBound
            } else {
                (leader, pause) = (nil, min(pause * 2, Self.pause.upperBound))
            }
        } while (try? await Task.sleep(for: pause)) != nil
    }

    private func poll(_ connection: Connection, waits: Bool) async throws -> Flotilla_V1_ConfigResponse {
        let controller = Flotilla_V1_Controller.Client(wrapping: connection.client)
        var request = Flotilla_V1_QueryRequest()
        if waits, let map = state.map { (request.newerThan, request.waitMs) = (map.number, Self.pollMilliseconds) }
        let options = CallOptions.flotilla(timeout: .milliseconds(request.waitMs) + .seconds(2))
        let response = try await controller.query(request, options: options)
        try adopt(response)
        if state.knownVersion < .newest {
            let cluster = try await controller.cluster(Flotilla_V1_ClusterRequest(), options: options)
            state.version.withLock { $0 = max($0, ClusterVersion(reported: cluster.activeVersion)) }
        }
        return response
    }

    /// An outdated or unverified map is safe, because each group checks ownership against its own records.
    private func adopt(_ response: Flotilla_V1_ConfigResponse) throws {
        let map = HeldMap(response.config).map
        guard map.clusterID == state.clusterID else { throw KvError.anotherCluster }
        forwarder.adopt(map)
        pipeline.adopt(map)
    }

    private func store(_ response: Flotilla_V1_ConfigResponse) async -> Bool {
        do {
            let body: [UInt8] = try response.serializedBytes()
            try await replaceFile(Self.file, in: state.options.directory, with: Hashing.sha256(body) + body)
            return true
        } catch {
            state.log.warning("cannot store the shard map: \(error)")
            return false
        }
    }
}
