import Client
import EngineConformance
import Engines
import Keyspace

func expect(_ condition: Bool, line: UInt = #line) { precondition(condition, line: line) }

/// Usage: LibraryTour CONTROLLER GROUP_100_NODE GROUP_101_NODE
@main
enum LibraryTour {
    static func main() async throws {
        let memory = EngineConformance(name: "custom", keepsData: false) { _, _ in MemoryEngine() }
        try memory.run(EngineConformance.checks[0])

        let arguments: [String] = CommandLine.arguments
        let controller = ControllerClient(endpoints: [arguments[1]], deadline: .seconds(60))
        // Literals and inferred types must not resolve to deprecated overloads.
        let joined = try await controller.join([100: [arguments[2]], 101: [arguments[3]]])
        expect(joined.map.groups.keys.sorted() == [GroupID(100), GroupID(101)])
        try await useKeys(arguments[1])
        try await inspect(arguments[2], clusterID: joined.map.clusterID)
        try await placeShards(controller)
    }

    static func useKeys(_ endpoint: String) async throws {
        var options = FlotillaClient.Options()
        options.deadline = .seconds(60)
        let client = FlotillaClient(endpoints: [endpoint], options: options)
        try await client.put([1], [2], for: .seconds(3_600))
        let record: FlotillaClient.Record? = try await client.record([1])
        expect(record?.value == [2] && record?.version != 0)
        _ = try await client.limit([1], to: nil)
        expect(try await client.remaining([1]) != record?.remaining)
        let transaction = KvTransaction(
            [KeyStep([1], .append([3]))], isAllOrNothing: true, guards: [KeyGuard([1], .equal([2]))])
        expect(transaction.flaw == nil)
        let _: KvOutcome = try await client.transact(transaction)
        var values: [[UInt8]] = []
        try await client.scan(limit: 10) { pairs in
            values += pairs.map(\.value)
            return true
        }
        expect(values == [[2, 3]])
        expect(try await client.shards() == [0, 1, 2, 3])
        await client.shutdown()
    }

    static func inspect(_ node: String, clusterID: [UInt8]) async throws {
        let statuses = StatusClient(timeout: .seconds(60))
        let status = try await statuses.node(node, exactShards: [0])
        expect(status.takesPart && status.obstacle == nil && status.shards.contains { $0.exact != nil })
        let members = try await statuses.members(node)
        expect(members.members.map(\.isVoter) == [true])
        expect((try? await statuses.change(.remove(id: 0), of: 100, at: node)) == nil)
        let exports = ExportClient()
        let copy = try await exports.openFromLeader([node], gid: 100, clusterID: clusterID)
        expect(copy.gid == status.gid && copy.source.leads)
        await exports.close(copy)
    }

    static func placeShards(_ controller: ControllerClient) async throws {
        expect(try await controller.pin(0).map.pinned == [ShardID(0)])
        expect(try await controller.unpin([0]).map.pinned.isEmpty)
        expect(try await controller.weigh([100: .one]).map.groups[100]?.weight == .one)
        let holdID = [UInt8](repeating: 1, count: 16)
        _ = try await controller.hold(holdID, holder: "tour", lasts: .seconds(60))
        let moved = try await controller.move(shard: 0, to: 101)
        expect(moved.hold?.waiting == [0: 101])
        _ = try await controller.release(holdID)
        let left = try await controller.leave([100])
        let config = try await controller.query()
        expect(config.hold == nil && config.map.number >= left.map.number)
    }
}
