import Client
import Wire

/// Usage: LibraryTour CONTROLLER GROUP_100_NODE GROUP_101_NODE DIRECTORY
@main
enum LibraryTour {
    static func main() async throws {
        let arguments: [String] = CommandLine.arguments
        // First, because it counts the threads of the process.
        try storageTour(arguments[4])
        try await clientTour(arguments[1], [100: [arguments[2]], 101: [arguments[3]]], node: arguments[2])
    }
}

func expect(_ condition: Bool, file: StaticString = #file, line: UInt = #line) {
    precondition(condition, file: file, line: line)
}

func clientTour(_ endpoint: String, _ groups: [UInt64: [String]], node: String) async throws {
    let (gid, shard): (UInt64, UInt32) = (100, 0)
    let controller = ControllerClient(endpoints: [endpoint], deadline: .seconds(60))
    expect(controller.endpoints == [endpoint])
    let joined = try await controller.join(groups)
    expect(try await controller.query().number >= joined.number)
    let inferred = try await controller.query()
    expect(inferred.shardCount == 4 && inferred.shards == joined.shards && inferred.epochs == joined.epochs)
    expect(inferred.groups.map(\.gid) == [100, 101] && inferred.moves.isEmpty && !inferred.hasHold)
    let config: Flotilla_V1_Config = try await controller.query(joined.number)
    expect(config.clusterID == inferred.clusterID)

    var routes = RoutingTable()
    routes.adopt(config)
    routes.adopt(inferred)
    expect(routes.shardCount == 4 && routes.group(of: 0) == gid && routes.node(of: gid) == node)

    var options = FlotillaClient.Options()
    options.deadline = .seconds(60)
    let client = FlotillaClient(endpoints: [endpoint], options: options)
    defer { client.close() }
    try await client.put([1], [2])
    expect(try await client.append([1], [3]) == 2)
    expect(try await client.compareAndSet([1], expected: [2, 3], value: [4]))
    expect(try await client.get([1]) == [4])
    expect(try await client.scan(limit: 10).map(\.key) == [[1]])
    expect(try await client.delete([1]))

    let statuses = StatusClient(timeout: .seconds(60))
    let exact: Flotilla_V1_NodeStatus = try await statuses.node(node, exactShards: [shard])
    expect(exact.gid == gid && exact.shards.contains { $0.shard == shard && $0.group == gid && !$0.userHash.isEmpty })
    let status = try await statuses.node(node)
    expect(status.role == .leader && status.hasLeaderID && status.condition.isEmpty && status.startedMs > 0)
    let members = try await statuses.members(node)
    expect(members.hasLeaderID && members.members.map(\.voter) == [true])
    var removal = Flotilla_V1_ChangeMembersRequest()
    removal.remove.id = 0
    expect((try? await statuses.change(removal, at: node)) == nil)

    let exports = ExportClient()
    for copy in [
        try await exports.open(at: node, gid: gid, clusterID: Array(config.clusterID)),
        try await exports.openFromLeader([node], gid: gid, clusterID: Array(config.clusterID)),
    ] {
        expect(copy.source.leads && !copy.header.isEmpty)
        await exports.close(copy)
    }

    let holdID = [UInt8](repeating: 1, count: 16)
    expect(try await controller.hold(holdID, holder: "tour", lasts: .seconds(60)).hold.holder == "tour")
    expect(try await controller.prolong(holdID, lasts: .seconds(60)).hasHold)
    expect(try await controller.move(shard: shard, to: gid + 1).hold.waiting.map(\.shard) == [shard])
    expect(try await !controller.release(holdID).hasHold)
    let leaving: [UInt64] = [gid]
    expect(try await controller.leave(leaving).groups.allSatisfy { $0.leaving == ($0.gid == gid) })
}
