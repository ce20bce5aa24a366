import Client
import FoundationEssentials
import Testing

@Suite struct ClientLifecycleTests {
    private let client = FlotillaClient(endpoints: [])

    /// Also shows that literals select an overload, and that no overload calls itself.
    private let operations: [@Sendable (FlotillaClient) async throws -> Any?] = [
        { try await $0.get([1]) }, { try await $0.get("k") }, { try await $0.getString(Data([1])) },
        { try await $0.getData("k") }, { try await $0.put([1], []) }, { try await $0.put("k", Data()) },
        { try await $0.put(.init("k".utf8), .init()) }, { try await $0.put("k", [UInt8](), for: .seconds(1)) },
        { try await $0.append("k", "v") }, { try await $0.delete("k") },
        { try await $0.compareAndSet([1], expected: nil, value: [2]) },
        { try await $0.compareAndSet("k", expected: nil, value: "v") },
        { try await $0.scan(limit: 1) }, { try await $0.scan(start: "a", limit: 1) }, { try await $0.shards() },
        { try await $0.remaining("k") }, { try await $0.record("k") }, { try await $0.limit("k", to: nil) },
        { try await $0.replace("k", version: 1, with: nil) },
    ]

    @Test func operationsThrowAfterShutdown() async {
        await client.shutdown()
        for operation in operations {
            let error = await #expect(throws: ClientError.self) { _ = try await operation(client) }
            #expect(error?.code == .failedPrecondition)
        }
    }

    @Test func aCancelledTaskStartsNoOperation() async {
        for operation in operations {
            let task = Task {
                withUnsafeCurrentTask { $0?.cancel() }
                _ = try await operation(client)
            }
            await #expect(throws: ClientError(.unavailable, "the operation was cancelled before it was sent")) {
                try await task.value
            }
        }
    }

    @Test func argumentsConvertToTheirBytes() {
        #expect("é".flotillaBytes == [0xC3, 0xA9])
        #expect(Data([1, 2, 3]).dropFirst().flotillaBytes == [2, 3])
    }

    @Test func aPasswordRequiresTLS() {
        #expect(throws: ClientError.self) { try ClientSecurity.plaintext.authenticating(user: "ann", password: "x") }
    }
}
