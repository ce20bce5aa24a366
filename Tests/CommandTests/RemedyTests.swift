import ArgumentParser
import FlotillaCommands
import FoundationEssentials
import Testing

@Suite struct RemedyTests {
    private static let sources = URL(filePath: #filePath).appending(path: "../../../Sources").standardized.path

    /// The commands that the string literals of a file print, with sample values.
    private func commands(in path: String) throws -> [String] {
        let lines = try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n").map {
            $0.drop { $0 == " " }
        }
        let code = lines.filter { !$0.hasPrefix("//") }.joined(separator: "\n")
        return code.split(separator: "`").filter { $0.hasPrefix("flotilla ") }.map { command in
            String(command).replacing(#/\\\n|"\n\+ "/#, with: "")
                .replacing(#/\\\([^)]*address[^)]*\)|HOST:PORT/#, with: "db1:5000")
                .replacing(#/\\\([^)]*\)+|\bG?ID\b/#, with: "1").replacing(#/\bDIR\b/#, with: "/data")
        }
    }

    @Test(arguments: ["Sharding", "Server", "Dashboard/Model", "CLI/Commands/Host"])
    func everyPrintedCommandParses(directory: String) throws {
        let root = "\(Self.sources)/\(directory)"
        let files = try FileManager.default.subpathsOfDirectory(atPath: root).filter { $0.hasSuffix(".swift") }
        let printed = try Set(files.flatMap { try commands(in: "\(root)/\($0)") })
        #expect(!printed.isEmpty)
        for command in printed {
            do { _ = try Flotilla.parseAsRoot(command.split(separator: " ").dropFirst().map(String.init)) } catch {
                Issue.record("\(command): \(Flotilla.message(for: error))")
            }
        }
    }
}
