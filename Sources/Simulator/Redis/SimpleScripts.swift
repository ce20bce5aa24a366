package import FlotillaDataModel
package import FlotillaRESP

/// A deterministic substitute for Lua.
///
/// A script is a list of commands separated by `;`, with words separated by `,`. The word `$n` stands for the reply to
/// command `n`, counted from 1. The script returns its arguments, followed by all replies as text.
package struct SimpleScripts: ScriptInterpreter {
    package let cpuMilliseconds: UInt64 = 0

    package init() {}

    package func check(_ source: [UInt8]) -> Reply? { nil }
    package func checkLimits() {}

    package func run(_ call: ScriptCall, host: @escaping Host) throws -> Reply {
        let replies = try Self.run(String(decoding: call.source, as: UTF8.self)) {
            try host($0.map { Array($0.utf8) }).flattened
        }
        return .array((call.arguments + replies.map { Array($0.utf8) }).map { .bytes($0) })
    }

    static func run(_ source: String, execute: ([String]) throws -> [String]) rethrows -> [String] {
        var replies: [String] = []
        for command in source.split(separator: ";") {
            let words = command.split(separator: ",").map { word in
                if word.first == "$", let number = Int(word.dropFirst()) { replies[number - 1] } else { String(word) }
            }
            replies.append(try execute(words).joined(separator: " "))
        }
        return replies
    }
}

extension RESPValue {
    /// Reads one line of RESP2. No simulated value has a line break or starts with a type marker.
    private static func leaf(_ line: Substring) -> String? {
        switch line.first {
        case "*", "$": line.hasSuffix("-1") ? "nil" : nil
        case "+", ":", "-": String(line.dropFirst().prefix { $0 != " " })
        default: String(line)
        }
    }

    /// The leaves of the reply as text. An error is its code.
    package var flattened: [String] {
        switch self {
        case .null, .nullArray: ["nil"]
        case .text(let text), .lines(let text): [text]
        case .error(let text): [String(text.prefix { $0 != " " })]
        case .integer(let number): [String(number)]
        case .double(let number): [number.replyText]
        case .boolean(let value): [String(value)]
        case .bytes(let bytes): [String(decoding: bytes, as: UTF8.self)]
        case .encoded(let bytes):
            String(decoding: bytes, as: UTF8.self).split(separator: "\r\n", omittingEmptySubsequences: false).dropLast()
                .compactMap(Self.leaf)
        case .push(let frames): frames.joined().flatMap { $0.flattened }
        case .array(let items), .set(let items), .map(let items), .pairs(let items), .nestedMap(let items):
            items.flatMap { $0.flattened }
        }
    }
}
