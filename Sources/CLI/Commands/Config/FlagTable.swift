import ArgumentParser
import FlotillaCommandSupport
import FoundationEssentials

/// The documented flags of a subcommand, as ArgumentParser describes them. A new flag needs no entry here.
struct FlagTable {
    struct Flag: Decodable {
        fileprivate struct Name: Decodable { let name: String }

        fileprivate let kind: String
        fileprivate let shouldDisplay: Bool
        fileprivate let isRepeating: Bool
        fileprivate let names: [Name]
        fileprivate let preferredName: Name

        var name: String { preferredName.name }
    }

    private struct Dump: Decodable {
        struct Command: Decodable { let arguments: [Flag] }

        let command: Command
    }

    private static let commandLineOnly: Set<String> = ["help", "version", "config", "check-config"]

    private let flags: [Flag]

    init(_ command: any ParsableCommand.Type) throws {
        var json: String = ""
        do { _ = try command.parseAsRoot(["--experimental-dump-help"]) } catch { json = command.message(for: error) }
        flags = try JSONDecoder().decode(Dump.self, from: Data(json.utf8)).command.arguments.filter {
            $0.shouldDisplay && !Self.commandLineOnly.contains($0.name)
        }
    }

    /// Ignores case, and reads `_` as `-`.
    subscript(key: String) -> Flag? {
        let name: String = Self.normalized(key)
        return flags.first { $0.names.contains { $0.name == name } }
    }

    /// The same for `--x` and `--no-x`.
    func identity(of flag: Flag) -> String { min(flag.name, opposite(of: flag)?.name ?? flag.name) }

    func nearest(to key: String) -> String {
        let typed: [UInt8] = Array(Self.normalized(key).utf8.prefix(64))
        func distance(_ name: String) -> Double {
            Double(Array(name.utf8).difference(from: typed).count) / Double(name.utf8.count + typed.count)
        }
        return flags.map(\.name).min { distance($0) < distance($1) } ?? ""
    }

    /// The command-line form of a setting.
    func arguments(for setting: Setting, _ flag: Flag) throws(ConfigError) -> [String] {
        let value: String = setting.values.joined(separator: ",")
        guard flag.kind == "flag" else {
            return (flag.isRepeating ? commaList(value) : [value]).map { "--\(flag.name)=\($0)" }
        }
        switch value.lowercased() {
        case "true", "yes", "on", "1": return ["--\(flag.name)"]
        case "false", "no", "off", "0": return opposite(of: flag).map { ["--\($0.name)"] } ?? []
        default: throw ConfigError(setting.origin, "\(flag.name) takes true or false, not \(value.debugDescription)")
        }
    }

    private func opposite(of flag: Flag) -> Flag? {
        self[flag.name.hasPrefix("no-") ? String(flag.name.dropFirst(3)) : "no-" + flag.name]
    }

    private static func normalized(_ key: String) -> String { String(key.lowercased().map { $0 == "_" ? "-" : $0 }) }
}
