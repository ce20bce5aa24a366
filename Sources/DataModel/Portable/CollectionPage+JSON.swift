internal import Bytes

/// The text form of a page in exported files (docs/guides/import-export.md).
extension CollectionPage {
    /// The items per page that export and restore ask for. Loading a page is one log entry.
    public static let transferItems: Int = 4_096
    /// Escapes could make a longer text exceed the line limit of an import.
    private static let textBytesMax: Int = 1 << 20

    /// The type's name, with a plus sign if the page continues the previous one.
    public func label(isFirst: Bool) -> String { type.name + (isFirst ? "" : "+") }

    /// The members `type` and `items` of a JSON object.
    public func jsonMembers(isFirst: Bool) -> [UInt8] {
        Array("\"type\":\"\(label(isFirst: isFirst))\",\"items\":".utf8) + json
    }

    /// An array of items.
    public var json: [UInt8] { Self.array(items.map(Self.json(of:))) }

    /// An array of strings, in which binary data is an object with the member `base64`.
    public static func json(of item: Item) -> [UInt8] {
        let isShort: Bool = item.reduce(0) { $0 + $1.count } <= textBytesMax
        return array(
            item.map { bytes in
                let isText: Bool = (isShort || bytes.count < 8) && String(validating: bytes, as: UTF8.self) != nil
                return isText ? quoted(bytes) : Array("{\"base64\":\"\(bytes.base64)\"}".utf8)
            })
    }

    private static func array(_ members: [[UInt8]]) -> [UInt8] {
        var text: [UInt8] = [UInt8(ascii: "[")]
        for member in members {
            if text.count > 1 { text.append(UInt8(ascii: ",")) }
            text += member
        }
        text.append(UInt8(ascii: "]"))
        return text
    }

    private static func quoted(_ bytes: [UInt8]) -> [UInt8] {
        let (quote, backslash): (UInt8, UInt8) = (0x22, 0x5c)
        var text: [UInt8] = [quote]
        for byte in bytes {
            switch byte {
            case quote, backslash: text += [backslash, byte]
            case 0..<0x20, 0x7f: text += "\\u00\([byte].hexadecimal)".utf8
            default: text.append(byte)
            }
        }
        text.append(quote)
        return text
    }
}
