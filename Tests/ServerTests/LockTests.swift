import Client
import Engines
import FlotillaServer
import Foundation
import Keyspace
import Logging
import Testing

@Suite struct LockTests {
    /// Runs a controller and a group node on a loopback address of their own.
    private func withCluster(_ body: (FlotillaClient) async throws -> Void) async throws {
        let host = "127." + (0..<3).map { _ in "\(Int.random(in: 1...254))" }.joined(separator: ".")
        let (controllers, members) = (["\(host):1901"], ["\(host):1902"])
        let path = FileManager.default.temporaryDirectory.appendingPathComponent("flotilla-lock-\(UUID())").path
        defer { try? FileManager.default.removeItem(atPath: path) }
        let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let controller = try await ControllerNode(
            ServeOptions(
                id: 0, gid: 0, cluster: controllers, controllers: [], directory: "\(path)/c", engine: .sqlite,
                shardCount: 2), log: log)
        let group = try await GroupNode(
            ServeOptions(
                id: 0, gid: 1, cluster: members, controllers: controllers, directory: "\(path)/g", engine: .sqlite),
            log: log)
        var options = FlotillaClient.Options()
        options.deadline = .seconds(300)
        let client = FlotillaClient(endpoints: controllers, options: options)
        await #expect(throws: Never.self) {
            _ = try await ControllerClient(endpoints: controllers, deadline: options.deadline).join([1: members])
            try await body(client)
        }
        await client.shutdown()
        await group.stop()
        await controller.stop()
    }

    @Test(.timeLimit(.minutes(20))) func anElectionHasOneLeaderAndALostLockCancelsItsWork() async throws {
        try await withCluster { client in
            let hour = Duration.seconds(3_600)
            var leaders = client.leaders(of: "e").makeAsyncIterator()
            #expect(try await leaders.next() == .some(nil))
            let first = try await client.campaign(in: "e", as: "ann", ttl: hour)
            #expect(try await leaders.next() == "ann")
            #expect(try await client.tryLock("e") == nil)
            async let next = client.campaign(in: "e", as: "bob", ttl: hour)
            await first.release()
            let second = try await next
            await first.release()
            #expect(second.fencingToken > first.fencingToken && second.isHeld && !first.isHeld)
            #expect(try await client.leader(of: "e") == "bob")

            #expect(try await client.withLock("l", ttl: hour) { $0 } > 0)
            await #expect(throws: LockLostError.self) {
                try await client.withLock("l", ttl: .seconds(4)) { _ in
                    _ = try await client.delete(Array("l".utf8))
                    try await Task.sleep(for: hour)
                }
            }
        }
    }
}
