internal import Glibc

/// A number with so many digits after the point, as C prints it.
package func decimal(_ value: Double, _ places: Int) -> String {
    withVaList([Int32(clamping: places), value]) { arguments in
        // The largest number has 309 digits.
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 400) { buffer in
            let count = vsnprintf(buffer.baseAddress, buffer.count, "%.*f", arguments)
            return String(decoding: UnsafeRawBufferPointer(buffer).prefix(max(0, Int(count))), as: UTF8.self)
        }
    }
}

/// A number with as many digits as it needs.
package func plain(_ value: Double) -> String {
    let text = "\(value)"
    return text.hasSuffix(".0") ? String(text.dropLast(2)) : text
}

/// Numbers with a unit that people read.
package func humanBytes(_ bytes: UInt64) -> String {
    var value = Double(bytes)
    for unit in ["B", "KiB", "MiB", "GiB"] {
        if value < 1024 { return unit == "B" ? "\(bytes) B" : "\(decimal(value, 1)) \(unit)" }
        value /= 1024
    }
    return "\(decimal(value, 1)) TiB"
}
