package import ArgumentParser
package import Engines

extension EngineName {
    /// Parses the value of `--engine`.
    package static func parse(_ text: String) throws(ValidationError) -> EngineName {
        guard let name = durable.first(where: { $0.rawValue == text.lowercased() }) else {
            throw ValidationError("--engine takes \(choices), not \(text).")
        }
        return name
    }
}

extension RawRepresentable where Self: ExpressibleByArgument & CaseIterable, RawValue == String {
    /// Ignores letter case. It takes the place of ArgumentParser's initializer for every enumeration of choices.
    package init?(argument: String) {
        let typed = argument.lowercased()
        guard let choice = Self.allCases.first(where: { $0.rawValue.lowercased() == typed }) else { return nil }
        self = choice
    }
}
