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
