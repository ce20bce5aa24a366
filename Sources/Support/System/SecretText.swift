/// The content of a file that holds a password or an access key.
package enum SecretText {
    /// Drops a byte order mark and the line ending. Spaces are part of the secret.
    package static func firstLine(of bytes: [UInt8]) -> [UInt8] {
        Array(decode(bytes).prefix { $0 != 0x0A && $0 != 0x0D })
    }

    /// Converts UTF-16 to UTF-8, and drops a byte order mark.
    package static func decode(_ bytes: [UInt8]) -> [UInt8] {
        var text: [UInt8] = bytes
        // Windows PowerShell redirects output as UTF-16.
        if bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF]) {
            let units: [UInt16] = stride(from: 2, to: bytes.count - 1, by: 2).map { index in
                let unit: UInt16 = UInt16(bytes[index]) << 8 | UInt16(bytes[index + 1])
                return bytes[0] == 0xFF ? unit.byteSwapped : unit
            }
            text = Array(String(decoding: units, as: UTF16.self).utf8)
        }
        if text.starts(with: [0xEF, 0xBB, 0xBF]) { text.removeFirst(3) }
        return text
    }
}
