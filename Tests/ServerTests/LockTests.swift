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
                try await client.withLock("l", ttl: hour) { _ in
                    _ = try await client.delete(Array("l".utf8))
                    try await Task.sleep(for: hour)
                }
            }
        }
    }

    @Test(.timeLimit(.minutes(20))) func aRegistrationKeepsItsVersionAndReturnsAfterADelete() async throws {
        try await withCluster { client in
            var updates = client.watch(.key("s")).makeAsyncIterator()
            _ = try await updates.next()
            let registration = try await client.register("s", "here", ttl: .seconds(1))
            _ = try await client.delete("s")
            var kinds: [WatchEvent.Kind] = []
            while kinds.count < 3 { kinds += try await updates.next()?.events.map(\.kind) ?? [.expire] }
            // A slow machine may let it expire before the delete.
            #expect(kinds[0] == .put && kinds[1] != .put && kinds[2] == .put)
            try await client.limit("s", to: nil)
            while try await client.remaining("s") == .endless { try await Task.sleep(for: .milliseconds(50)) }
            await registration.remove()
            #expect(try await client.get("s") == nil)

            let lock = try await client.lock("{job}", ttl: .seconds(3_600))
            let renewal = KeyStep(Array("{job}".utf8), .limit(.lasts(7_200_000), if: .renewal))
            #expect(try await client.transact(KvTransaction([renewal])).answers == [.done(true)])
            let write = KvTransaction(
                [KeyStep(Array("{job}done".utf8), .add(1))],
                guards: [lock.ownership, KeyGuard(Array("{job}".utf8), .version(lock.fencingToken))])
            #expect(try await client.transact(write).isCarriedOut)
            await lock.release()
            #expect(try await !client.transact(write).isCarriedOut)
        }
    }

    @Test(.timeLimit(.minutes(20))) func updatesLoseNoChangeAndKeepTheTTL() async throws {
        try await withCluster { client in
            @Sendable func addOne() async throws { try await client.update("n") { ($0 ?? []) + [1] } }
            try await addOne()
            try await client.limit("n", to: .seconds(3_600))
            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<20 { group.addTask { try await addOne() } }
            }
            let record = try await client.record("n")
            #expect(record?.value.count == 21 && record?.remaining != .endless)
            #expect(try await client.update("n") { _ in nil } == nil)
            #expect(try await client.get("n") == nil)

            let version = try await client.putReturningVersion("v", "1")
            #expect(try await client.scanWithVersions(start: "v", limit: 1).map(\.version) == [version])
            #expect(try await client.replace("v", version: version, with: "2"))
            #expect(try await !client.replace("v", version: version, with: "3"))
        }
    }
}
