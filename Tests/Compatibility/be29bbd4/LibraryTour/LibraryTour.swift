import Client
import Engines
import Keyspace

func expect(_ condition: Bool, line: UInt = #line) { precondition(condition, line: line) }

/// Uses the API that release 0.4.0 added. Examples/LevelDB uses its API for further engines.
///
/// Usage: LibraryTour CONTROLLER GROUP_100_NODE GROUP_101_NODE
@main
enum LibraryTour {
    static func main() async throws {
        let arguments = CommandLine.arguments
        let controller = ControllerClient(endpoints: [arguments[1]], deadline: .seconds(60))
        _ = try await controller.join([100: [arguments[2]], 101: [arguments[3]]])
        expect(ClusterVersion.supported.contains(.v5))

        var options = FlotillaClient.Options()
        options.deadline = .seconds(60)
        let client = FlotillaClient(endpoints: controller.endpoints, options: options)
        try await useVersions(client)
        try await useRegistrationsAndLocks(client)
        await client.shutdown()
        describeEngines()
    }

    static func useVersions(_ client: FlotillaClient) async throws {
        let version: UInt64 = try await client.putReturningVersion("city", "Lisbon")
        expect(try await client.scanWithVersions(start: "city", limit: 1).count == 1)
        _ = try await client.update("city") { $0.map { $0 + "!".flotillaBytes } }
        let record = try await client.record("city".flotillaBytes)
        expect(record?.value == "Lisbon!".flotillaBytes && record?.version ?? 0 > version)
    }

    static func useRegistrationsAndLocks(_ client: FlotillaClient) async throws {
        let registration: FlotillaRegistration = try await client.register("services/a", "up", ttl: .seconds(60))
        let key = "services/a".flotillaBytes
        let renewal = KeyStep(key, .limit(.lasts(120_000), if: .renewal))
        expect(try await client.transact(KvTransaction([renewal])).answers == [.done(true)])
        await registration.remove()
        expect(try await client.get(key) == nil)

        let lock = try await client.lock("report", ttl: .seconds(60))
        let ownership: KeyGuard = lock.ownership
        let guarded = KvTransaction([KeyStep(ownership.key, .read)], guards: [ownership])
        expect(try await client.transact(guarded).isCarriedOut)
        await lock.release()
    }

    static func describeEngines() {
        expect(EngineName(rawValue: "lmdb") == .lmdb)
        let option = EngineOption("block-bytes", 1_024...65_536)
        var tuning = EngineTuning()
        tuning.overrides[option] = 4_096
        expect(tuning != EngineTuning() && option.range.contains(4_096))
        expect(EngineFiles.Pages(pageBytes: 4_096, total: 10, free: 2).freeBytes == 8_192)
        expect(FreeExtents(pageBytes: 4_096).runs.isEmpty)
    }
}
