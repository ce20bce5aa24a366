package import ArgumentParser
internal import FlotillaSystem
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
        let line: [UInt8] = SecretText.firstLine(of: Array(bytes[..<count]))
        guard (1...bytesMax).contains(line.count) else {
            throw ValidationError(
                "the first line of \(path) is not a valid password; it must have 1 to \(bytesMax) bytes")
        }
        return line
    }
}
