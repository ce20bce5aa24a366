package import ArgumentParser
import Glibc

/// A password on the first line of a file or pipe.
package enum PasswordFile {
    package static func read(_ path: String) throws(ValidationError) -> [UInt8] { try read(path, bytesMax: 512) }

    static func read(_ path: String, bytesMax: Int) throws(ValidationError) -> [UInt8] {
        guard let file: UnsafeMutablePointer<FILE> = fopen(path, "re") else {
            throw ValidationError("can't read the password in \(path): \(String(cString: strerror(errno)))")
        }
        defer { fclose(file) }
        // Enough for an overlong password in UTF-16.
        var bytes: [UInt8] = Array(repeating: 0, count: 4 * bytesMax)
        let count: Int = fread(&bytes, 1, 4 * bytesMax, file)
        let line: [UInt8] = firstLine(of: Array(bytes[..<count]))
        guard (1...bytesMax).contains(line.count) else {
            throw ValidationError(
                "the first line of \(path) is not a valid password; it must have 1 to \(bytesMax) bytes")
        }
        return line
    }

    /// Drops a byte order mark and the line ending. Spaces are part of the password.
    package static func firstLine(of bytes: [UInt8]) -> [UInt8] {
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
        return Array(text.prefix { $0 != 0x0A && $0 != 0x0D })
    }
}
