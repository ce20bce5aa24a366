import FlotillaCommandSupport
import FlotillaSystem
import Foundation

/// The child processes of the tests, and the long runs of `scripts/check`.
@main
enum TestTool {
    static func main() throws {
        let arguments = Array(CommandLine.arguments.dropFirst(2))
        switch CommandLine.arguments.dropFirst().first {
        case "engine": try runEngineCommand(arguments)
        case "durability": try runDurability(arguments)
        case "drills": try runDrills(arguments)
        case "snapshot": runSnapshotCommand(arguments)
        case "write-cost": runWriteCost(arguments)
        default:
            note("usage: test-tool engine|durability|drills|snapshot|write-cost [ARGUMENT…]")
            exit(64)
        }
    }
}
