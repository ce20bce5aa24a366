/// A count with its noun, for messages: "1 key", "2 keys", "2 entries".
package func counted(_ count: some BinaryInteger, _ noun: String) -> String {
    guard count != 1 else { return "1 \(noun)" }
    return noun.hasSuffix("y") && !noun.hasSuffix("ey") ? "\(count) \(noun.dropLast())ies" : "\(count) \(noun)s"
}
