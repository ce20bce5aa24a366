import Client
import Foundation

/// Takes a lock again and again, and prints a line at the start and at the end of each turn.
///
///     test-tool lock ENDPOINTS NAME
func runLockHolder(_ arguments: [String]) -> Never {
    Task {
        let client = FlotillaClient(endpoints: arguments[0].split(separator: ",").map(String.init))
        for _ in 0..<1_000 {
            try? await client.withLock(arguments[1]) { token in
                say("swift \(token) enter")
                defer { say("swift \(token) leave") }
                try await Task.sleep(for: .milliseconds(50))
            }
            try? await Task.sleep(for: .milliseconds(100))
        }
        exit(0)
    }
    dispatchMain()
}
