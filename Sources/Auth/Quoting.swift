internal import Bytes

/// Quotes untrusted bytes as printable ASCII, so that they cannot end a log line or a field. Longer input is truncated.
package func quoted(_ bytes: some Collection<UInt8>, limit: Int = AuthLimits.prefixBytesMax) -> String {
    var text: String = "\""
    for byte in bytes.prefix(limit) {
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"): text += "\\\(Unicode.Scalar(byte))"
        case 0x20...0x7E: text.unicodeScalars.append(Unicode.Scalar(byte))
        default: text += "\\x" + [byte].hexadecimal
        }
    }
    return text + (bytes.count > limit ? "...\"" : "\"")
}

/// Quotes a user or role name.
package func quoted(_ name: String) -> String { quoted(name.utf8, limit: AuthLimits.nameBytesMax) }
