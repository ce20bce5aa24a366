import ArgumentParser

/// Improves on ArgumentParser's help and errors.
package enum CommandHelp {
    /// The share of differing letters up to which two names count as similar.
    private static let distanceMax: Double = 0.34
    /// Names that Redis and other tools use for our subcommands.
    private static let synonyms: [String: [String]] = [
        "put": ["set"], "scan": ["keys", "list", "ls"], "list": ["ls"], "delete": ["remove", "rm"],
        "remove": ["delete", "del", "rm"],
    ]

    /// An option's first long name is its current spelling. The others remain for released scripts.
    package static func hidingAliases(in help: String) -> String {
        guard help.hasPrefix("OVERVIEW:") else { return help }
        let lines = help.split(separator: "\n", omittingEmptySubsequences: false).map { line -> String in
            let names = line.prefix { $0 != "<" }.split(separator: " ")
            guard line.hasPrefix("  --"), names.count > 1, names.allSatisfy({ $0.hasPrefix("--") }) else {
                return String(line)
            }
            return "  \(names[0].dropLast()) \(line.drop { $0 != "<" })"
        }
        return lines.joined(separator: "\n")
    }

    /// The error for a word that is in the place of a subcommand but names none; `nil` if there is no such word.
    package static func unknownSubcommand(in words: [String]) -> String? {
        var command: any ParsableCommand.Type = Flotilla.self
        var path = "flotilla"
        for word in words where word != "help" {
            let children = command.configuration.subcommands
            guard !children.isEmpty, !word.hasPrefix("-") else { return nil }
            guard let child = children.first(where: { names(of: $0).contains(word) }) else {
                let suggestions = suggestions(for: word, below: command, at: path).map { "`\($0)`" }
                let advice = suggestions.isEmpty ? "" : " Did you mean \(suggestions.joined(separator: " or "))?"
                return "Error: Unknown subcommand '\(word)'.\(advice)\n  See '\(path) --help' for more information."
            }
            (command, path) = (child, "\(path) \(word)")
        }
        return nil
    }

    /// The remedy for giving `start` a Redis mode flag of hand-run nodes.
    package static func redisModeHint(_ words: [String]) -> String? {
        guard words.first == "start", words.contains("--resp-standalone") || words.contains("--resp-proxy") else {
            return nil
        }
        return "All hosts share one Redis mode. It is standalone unless `flotilla init --resp-mode` chooses another."
    }

    /// Commands of that name one level down, as for `flotilla get`, or else the most similar name.
    private static func suggestions(for word: String, below command: any ParsableCommand.Type, at path: String)
        -> [String]
    {
        let children = visibleChildren(of: command)
        let typed = String(word.lowercased().prefix(64))
        let deeper = children.filter { visibleChildren(of: $0).contains { names(of: $0).contains(typed) } }
        guard deeper.isEmpty else { return deeper.prefix(3).map { "\(path) \(name(of: $0)) \(typed)" } }
        let scored = children.map { (name: name(of: $0), distance: distance(typed, name(of: $0))) }
        guard let best = scored.min(by: { $0.distance < $1.distance }), best.distance <= distanceMax else { return [] }
        return ["\(path) \(best.name)"]
    }

    private static func distance(_ typed: String, _ name: String) -> Double {
        if !typed.isEmpty, name.hasPrefix(typed) || synonyms[name]?.contains(typed) == true { return 0 }
        return Double(Array(name).difference(from: Array(typed)).count) / Double(name.count + typed.count)
    }

    private static func visibleChildren(of command: any ParsableCommand.Type) -> [any ParsableCommand.Type] {
        command.configuration.subcommands.filter { $0.configuration.shouldDisplay }
    }

    private static func names(of command: any ParsableCommand.Type) -> [String] {
        [name(of: command)] + command.configuration.aliases
    }

    /// Every command of the program sets its name.
    private static func name(of command: any ParsableCommand.Type) -> String { command.configuration.commandName ?? "" }
}
