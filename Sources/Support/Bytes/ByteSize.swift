private let bytesPerUnit: [String: Double] = ["b": 1, "kib": 0x1p10, "mib": 0x1p20, "gib": 0x1p30, "tib": 0x1p40]

/// Reads a size with a unit, such as 1.5GiB. Refuses MB and GB, because programs disagree on whether they are powers of
/// 1,000 or 1,024.
package func byteSize(_ text: String) -> Double? {
    let digits = text.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
    guard let amount = Double(digits) else { return nil }
    return bytesPerUnit[text.dropFirst(digits.count).withoutBlanks.lowercased()].map { amount * $0 }
}
