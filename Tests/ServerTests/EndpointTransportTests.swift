import FlotillaListeners
import FlotillaPipeline
import FlotillaServer
import FlotillaTestTraits
import FoundationEssentials
import GRPCCore
import Keyspace
import NIOCore
import NIOHPACK
import NIOPosix
import Testing
import Wire

private struct Empty: KvHandler {
    func handle(_ requests: [KvRequest], reply: any ResponseSink) {
        reply.send(requests.map { KvResponse(id: $0.id, .value(nil)) })
    }
}

/// The limits are for a test that hangs.
@Suite struct EndpointTransportTests {
    private func get(_ connection: Connection, timeout: Duration = .seconds(60)) async throws {
        var request = Flotilla_V1_Request()
        request.get.key = .init([1])
        _ = try await Flotilla_V1_Kv.Client(wrapping: connection.client)
            .call(request, options: .flotilla(timeout: timeout))
    }

    private func listen(at address: Address) async throws -> GRPCListener {
        try await GRPCListener(
            address, access: .open, services: [KvService(handler: Empty())], connectionsMax: 100, memory: MemoryBudget()
        )
    }

    @Test(.timeLimit(.minutes(20)))
    func aConnectionFindsItsServerAgainOnceThatIsBack() async throws {
        let first = try await listen(at: try #require(Address("127.0.0.1:0")))
        let endpoint = first.endpoint
        let connection = Connection(endpoint)
        try await get(connection)
        await first.stop()
        let error = await #expect(throws: RPCError.self) { try await get(connection) }
        #expect(error?.code == .unavailable)
        let second = try await listen(at: endpoint)
        while true {
            do {
                try await get(connection)
                break
            } catch let error as RPCError where error.code == .unavailable {
                await Task.yield()
            }
        }
        await second.stop()
    }

    /// One that is stopped, or whose machine is paused: the system takes connections in its place.
    @Test(.timeLimit(.minutes(20)))
    func aServerThatTakesConnectionsAndSaysNothingHoldsACallNoLongerThanItMayTake() async throws {
        let silent = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .bind(host: "127.0.0.1", port: 0).get()
        let port = try #require(silent.localAddress?.port)
        let connection = Connection(Address(host: "127.0.0.1", port: port))
        let error = await #expect(throws: RPCError.self) { try await get(connection, timeout: .milliseconds(50)) }
        #expect(error?.code == .deadlineExceeded)
        try await silent.close()
    }

    @Test func aFailureIsReadFromTrailersAsItWasWritten() {
        let sent = KvError(.busy, "100 % of «it»\n", retryAfterMilliseconds: 7)
        guard case .failed(let error) = HPACKHeaders.trailers(.failed(RPCError(sent)), isAlone: true).status else {
            return #expect(Bool(false), "it was taken for a success")
        }
        #expect(KvError(carriedBy: error) == sent && error.message == RPCError(sent).message)
    }

    @Test(
        arguments: [[:], [":status": "200"], ["grpc-status": "99"], ["grpc-status": "", "grpc-message": "%"]]
            as [HPACKHeaders])
    func whatIsNoStatusIsNoSuccess(trailers: HPACKHeaders) {
        if case .ok = trailers.status { Issue.record("\(trailers) were taken for a success") }
    }

    @Test(.timeLimit(.minutes(20)))
    func callsThatAreGivenUpAtAnyMomentLeaveTheOthersAlone() async throws {
        let listener = try await listen(at: try #require(Address("127.0.0.1:0")))
        let connection = Connection(listener.endpoint)
        for microseconds in 1...300 {
            async let other: Void = get(connection)
            try? await get(connection, timeout: .microseconds(3 * microseconds))
            try await other
        }
        await listener.stop()
    }

    /// The second are more than one connection takes.
    @Test(.optimizedOnly, .timeLimit(.minutes(20)), arguments: [200, 2_500])
    func manyCallsAtOnceShareTheConnectionThatTheFirstOneOpens(count: Int) async throws {
        let listener = try await listen(at: try #require(Address("127.0.0.1:0")))
        let connection = Connection(listener.endpoint)
        try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<count { group.addTask { try await get(connection) } }
            try await group.waitForAll()
        }
        await listener.stop()
    }
}
