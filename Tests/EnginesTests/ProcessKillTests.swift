import EngineConformance
import Engines
import FlotillaEngineFixtures
import Foundation
import Testing

/// kill -9 in the middle of writing: every synced batch is there, what survives is a prefix, no half batch.
///
/// scripts/check durability runs many more rounds.
@Suite(.serialized) struct ProcessKillTests {
    @Test(arguments: EngineName.durable) func everySyncedBatchSurvivesKill(kind: EngineName) throws {
        for round in 0..<6 { try ProcessKillCampaign(kind, in: .testTool).round(round) }
    }
}

func withTemporaryDirectory<Result>(_ body: (String) throws -> Result) throws -> Result {
    try withScratchDirectory(body)
}
