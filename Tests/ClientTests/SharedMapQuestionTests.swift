import Client
import Testing

/// Operations that begin without a map wait for the one that asks for it.
@Suite struct SharedMapQuestionTests {
    /// It would otherwise be sent away and wait again, over and over, and leave no thread to the one that asks.
    @Test(.timeLimit(.minutes(20))) func whoIsCancelledWhileAnotherAsksEndsAtOnce() async {
        var options = FlotillaClient.Options()
        options.deadline = .seconds(3_600)
        // A port that nobody listens on.
        let client = FlotillaClient(endpoints: ["127.0.0.1:1"], options: options)
        let asker = Task { try await client.get([1]) }
        for _ in 0..<100 { await Task.yield() }
        let listeners = (0..<8).map { _ in Task { try await client.get([1]) } }
        for _ in 0..<100 { await Task.yield() }
        for listener in listeners {
            listener.cancel()
            let error = await #expect(throws: ClientError.self) { try await listener.value }
            #expect(error?.code == .unavailable)
        }
        asker.cancel()
        await #expect(throws: ClientError.self) { try await asker.value }
        client.close()
    }
}
