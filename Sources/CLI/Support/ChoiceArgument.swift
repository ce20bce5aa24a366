package import ArgumentParser

extension RawRepresentable where Self: ExpressibleByArgument & CaseIterable, RawValue == String {
    /// Ignores letter case. It takes the place of ArgumentParser's initializer for every enumeration of choices.
    package init?(argument: String) {
        let typed = argument.lowercased()
        guard let choice = Self.allCases.first(where: { $0.rawValue.lowercased() == typed }) else { return nil }
        self = choice
    }
}
