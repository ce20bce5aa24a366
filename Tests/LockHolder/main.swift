// Takes a lock again and again, and prints a line at the start and at the end of each turn.
//
//     lock-holder ENDPOINTS NAME

import Client
import Foundation

@Sendable func say(_ line: String) { FileHandle.standardOutput.write(Data("\(line)\n".utf8)) }

let client = FlotillaClient(endpoints: CommandLine.arguments[1].split(separator: ",").map(String.init))
for _ in 0..<1_000 {
    try? await client.withLock(CommandLine.arguments[2]) { token in
        say("swift \(token) enter")
        defer { say("swift \(token) leave") }
        try await Task.sleep(for: .milliseconds(50))
    }
    try await Task.sleep(for: .milliseconds(100))
}
