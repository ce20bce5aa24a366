import ArgumentParser
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaSystem

/// Extends a server's command line with the settings of its environment and configuration file.
struct ServerConfig {
    /// Plain `FLOTILLA_` variables configure clients, and a shell that exports them may also start servers.
    private static let prefix: String = "FLOTILLA_SERVER_"
    static let fileVariable: String = prefix + "CONFIG"
    private static var servers: [(words: [String], command: any ParsableCommand.Type)] {
        [
            (["controller", "serve"], ControllerVerb.Serve.self), (["group", "serve"], GroupVerb.Serve.self),
            (["dashboard"], DashboardVerb.self), (["start"], StartCommand.self),
        ]
    }

    private(set) var arguments: [String]
    /// The settings that nothing overrides.
    private var applied: [Setting] = []

    /// Returns `nil` if the command is not a server, or there is nothing to add.
    init?(_ typed: [String], environment: @autoclosure () -> [String: String]) throws {
        // The nodes of `flotilla local` share one environment, and their parent gives them all their flags.
        guard let server = Self.servers.first(where: { typed.starts(with: $0.words) }),
            Set(typed).isDisjoint(with: ["-h", "--help", "--version", "--exit-with-parent"])
        else { return nil }
        var variables: [String: String] = environment().filter { $0.key.hasPrefix(Self.prefix) && !$0.value.isEmpty }
        let defaultPath: String? = variables.removeValue(forKey: Self.fileVariable)
        let path: String? = try Self.configPath(in: typed) ?? defaultPath
        guard path != nil || !variables.isEmpty else { return nil }

        arguments = server.words
        let table: FlagTable = try FlagTable(server.command)
        var decided: Set<String> = []
        for word in typed where word.hasPrefix("--") {
            if let flag = table[String(word.dropFirst(2).prefix { $0 != "=" })] {
                decided.insert(table.identity(of: flag))
            }
        }
        try apply(Self.settings(in: variables, table), table, &decided)
        if let path { try apply(ConfigFile.read(path), table, &decided) }
        arguments += typed.dropFirst(server.words.count)
    }

    var summary: String {
        tableText(["KEY", "VALUE", "FROM"], applied.map { [$0.key, $0.values.joined(separator: ","), $0.origin] })
    }

    /// Where the flags that an error message names were set.
    func origins(ofFlagsIn message: String) -> [String] {
        let words: [Substring] = message.split { !$0.isLetter && $0 != "-" }
        return applied.filter { words.contains("--\($0.key)") }.map { "--\($0.key) is set by \($0.origin)" }
    }

    private mutating func apply(_ settings: [Setting], _ table: FlagTable, _ decided: inout Set<String>) throws {
        var origins: [String: String] = [:]
        for var setting in settings {
            guard let flag: FlagTable.Flag = table[setting.key] else {
                let advice: String =
                    try Self.server(taking: setting.key).map { "it belongs to `flotilla \($0)`" }
                    ?? "the nearest valid key is \"\(table.nearest(to: setting.key))\""
                throw ConfigError(setting.origin, "unknown key \(setting.key.debugDescription); \(advice)")
            }
            if let first: String = origins.updateValue(setting.origin, forKey: table.identity(of: flag)) {
                throw ConfigError(setting.origin, "\(flag.name) is already set by \(first); remove one of them")
            }
            guard decided.insert(table.identity(of: flag)).inserted else { continue }
            arguments += try table.arguments(for: setting, flag)
            setting.key = flag.name
            applied.append(setting)
        }
    }

    /// Skips the variables of other kinds of server, which may share the environment.
    private static func settings(in variables: [String: String], _ table: FlagTable) throws -> [Setting] {
        try variables.sorted { $0.key < $1.key }.compactMap { name, value in
            let key: String = String(name.dropFirst(prefix.count))
            if table[key] != nil { return Setting(key: key, values: [value], origin: name) }
            if try server(taking: key) != nil { return nil }
            let nearest: String = String(table.nearest(to: key).uppercased().map { $0 == "-" ? "_" : $0 })
            throw ConfigError(name, "unknown variable; the nearest valid one is \(prefix)\(nearest)")
        }
    }

    private static func server(taking key: String) throws -> String? {
        try servers.first { try FlagTable($0.command)[key] != nil }?.words.joined(separator: " ")
    }

    private static func configPath(in words: [String]) throws -> String? {
        var paths: [String] = zip(words, words.dropFirst()).filter { $0.0 == "--config" }.map(\.1)
        paths += words.filter { $0.hasPrefix("--config=") }.map { String($0.dropFirst("--config=".count)) }
        guard paths.count <= 1 else { throw ConfigError("--config", "give only one file") }
        return try paths.first.map(ArgumentText.path)
    }
}
