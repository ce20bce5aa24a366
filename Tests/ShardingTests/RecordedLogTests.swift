import Engines
import FlotillaDataModel
import FlotillaSharding
import FlotillaTestTraits
import Foundation
import Keyspace
import Testing

/// A log entry keeps its meaning in every later release. A changed apply rule needs a new cluster version.
@Suite struct RecordedLogTests {
    /// A version needs its own logs once it has a feature or a command.
    static let newest: UInt32 =
        (ClusterFeature.allCases.map(\.version) + CommandSpec.groups.flatMap(\.commands).map(\.version)).reduce(
            .v1, max
        ).rawValue

    private static func lines(_ role: String, _ version: UInt32) throws -> [String] {
        let tests = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let file = tests.appendingPathComponent("Fixtures/logs/\(role)-\(version).txt")
        return try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map(String.init)
    }

    @Test(.optimizedOnly, arguments: ["controller", "group"], 1...newest)
    func everyEntryProducesItsRecordedHash(role: String, version: UInt32) throws {
        try replay(role, version)
    }

    /// The log was captured from a server. Its session rows hold the replies, so the hashes cover those too.
    @Test(arguments: 3...newest)
    func everyRedisCommandProducesItsRecordedHash(version: UInt32) throws { try replay("redis", version) }

    private func replay(_ role: String, _ version: UInt32) throws {
        let recorded = try Self.lines(role, version)
        #expect(recorded.count > 40 && !recorded.contains { $0.hasSuffix("stopped") })
        for kind in EngineName.durable {
            let path = FileManager.default.temporaryDirectory.appendingPathComponent("flotilla-log-\(UUID())").path
            try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: false)
            defer { try? FileManager.default.removeItem(atPath: path) }
            let engine = try kind.open(path)
            let replayed = try LogReplay.run(recorded, isController: role == "controller", on: engine)
            try engine.close()
            #expect(zip(recorded, replayed).first { $0 != $1 }?.0 == nil, "on \(kind)")
        }
    }

    /// Finds the tags that the decoders accept, so a new command fails here until it is recorded.
    @Test func theNewestLogsHoldEveryCommandTag() throws {
        let bodies = (0..<96).map { [UInt8](repeating: UInt8($0 % 2), count: $0 / 2) }
        func accepted(_ decodes: ([UInt8]) -> Bool) -> Set<UInt8> {
            Set((0...255).filter { tag in bodies.contains { decodes([tag] + $0) } })
        }
        let group = try Self.lines("group", Self.newest).map(LogReplay.payload)
        let groupTags = accepted { (try? GroupCommand(encoded: $0)) != nil }
        #expect(groupTags.count > 15 && groupTags.subtracting(group.flatMap { $0.prefix($0[0] == 20 ? 2 : 1) }) == [])
        let controller = try Self.lines("controller", Self.newest).map(LogReplay.payload)
        let controllerTags = accepted { (try? ControllerCommand.decode([0] + $0)) != nil }
        #expect(controllerTags.count > 15 && controllerTags.subtracting(controller.map { $0[Int($0[0]) + 1] }) == [])
    }
}
