import Client
import Keyspace

func expect(_ condition: Bool, line: UInt = #line) { precondition(condition, line: line) }

/// Uses the API that release 0.2.0 added. Its ReplicatedCounter sample is the same as that of 70b7754.
///
/// Usage: LibraryTour CONTROLLER GROUP_100_NODE GROUP_101_NODE
@main
enum LibraryTour {
    static func main() async throws {
        let arguments = CommandLine.arguments
        expect(!ClientSecurity.plaintext.usesTLS)
        expect((try? ClientSecurity(caFile: "missing.crt")) == nil)
        expect((try? ClientSecurity(certsDirectory: "missing", user: "kim")) == nil)
        let controller = ControllerClient(endpoints: [arguments[1]], deadline: .seconds(60), security: .plaintext)
        _ = try await controller.join([100: [arguments[2]], 101: [arguments[3]]])

        let statuses = StatusClient(timeout: .seconds(60), security: .plaintext)
        for address in arguments[2...3] {
            while try await statuses.node(address).versions?.isFinalizationPending != false {
                try await Task.sleep(for: .milliseconds(50))
            }
            let status = try await statuses.node(address)
            expect(status.versions?.active == .newest && status.alarms.isEmpty && !status.build.isEmpty)
        }
        expect(ClusterVersion.supported.contains(.v3))

        var options = FlotillaClient.Options()
        options.deadline = .seconds(60)
        options.security = .plaintext
        options.followerReads = true
        let client = FlotillaClient(endpoints: controller.endpoints, options: options)
        try await useStrings(client)
        try await guardAbsentKey(client)
        await client.shutdown()
    }

    static func useStrings(_ client: FlotillaClient) async throws {
        try await client.put("city", "Lis", for: .seconds(3_600))
        expect(try await client.append("city", "bon") == 6)
        expect(try await client.getString("city") == "Lisbon")
        expect(try await client.record("city")?.value == "Lisbon".flotillaBytes)
        expect(try await client.remaining("city") != nil)
        expect(try await client.delete("city"))
    }

    static func guardAbsentKey(_ client: FlotillaClient) async throws {
        let key = "lock".flotillaBytes
        let read = try await client.transact(KvTransaction([KeyStep(key, .read)]))
        try await client.put("lock", "taken")
        expect(try await client.delete("lock"))
        let guards = [KeyGuard(key, .absent, absentSince: read.readVersion)]
        expect(try await !client.transact(KvTransaction([KeyStep(key, .append([1]))], guards: guards)).isCarriedOut)
    }
}
