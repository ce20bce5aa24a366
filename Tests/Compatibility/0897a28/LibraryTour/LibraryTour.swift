import Client
import Keyspace

func expect(_ condition: Bool, line: UInt = #line) { precondition(condition, line: line) }

/// Uses the API that release 0.3.0 added. Its ReplicatedCounter sample is the same as that of 70b7754.
///
/// Usage: LibraryTour CONTROLLER GROUP_100_NODE GROUP_101_NODE
@main
enum LibraryTour {
    static func main() async throws {
        let arguments = CommandLine.arguments
        let controller = ControllerClient(endpoints: [arguments[1]], deadline: .seconds(60))
        _ = try await controller.join([100: [arguments[2]], 101: [arguments[3]]])
        expect(try await controller.setMovePriority(.high).map.movePriority == .high)
        expect(ClusterVersion.supported.contains(.v4))

        var options = FlotillaClient.Options()
        options.deadline = .seconds(60)
        let client = FlotillaClient(endpoints: controller.endpoints, options: options)
        try await resumeWatch(client)
        try await useLocks(client)
        await client.shutdown()
    }

    static func resumeWatch(_ client: FlotillaClient) async throws {
        try await client.put("city", "Lisbon")
        let listed: WatchUpdate? = try await client.watch(.prefix("ci"), initial: true).first { $0.isCaughtUp }
        guard let listed, let token = WatchToken(listed.token.description) else { return expect(false) }
        try await client.put("city", "Porto")
        let resumed: WatchStream = client.watch(.prefix("ci"), from: token)
        let event: WatchEvent? = try await resumed.first { !$0.events.isEmpty }?.events.first
        expect(event?.kind == .put && event?.value == "Porto".flotillaBytes && event?.isInitial == false)
    }

    static func useLocks(_ client: FlotillaClient) async throws {
        let lock: FlotillaLock = try await client.lock("report", ttl: .seconds(60), label: "tour")
        expect(lock.isHeld && lock.remaining > .zero)
        expect(try await client.tryLock("report") == nil)
        await lock.release()
        expect(try await client.withLock("report") { $0 } > lock.fencingToken)

        let leadership = try await client.campaign(in: "scheduler", as: "first")
        expect(try await client.leader(of: "scheduler") == "first")
        await leadership.release()
    }
}
