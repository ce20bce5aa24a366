internal import FlotillaDataModel

/// Encodes the Redis commands that recreate a collection, page by page.
struct CollectionCommands {
    private let key: [UInt8]
    /// A stream's `XSETID`, which must follow its entries.
    private var trailer: [UInt8] = []

    init(key: [UInt8]) { self.key = key }

    mutating func encode(_ page: CollectionPage, isFirst: Bool) -> [UInt8] {
        var output: [UInt8] = isFirst ? command("DEL", []) : []
        let strings: [[UInt8]] = Array(page.items.joined())
        switch page.type {
        case .string: break
        case .hash: output += command("HSET", strings)
        case .list: output += command("RPUSH", strings)
        case .set: output += command("SADD", strings)
        case .sortedSet: output += command("ZADD", strings.reversed())
        case .stream: for item in page.items { output += encode(streamItem: item) }
        }
        guard page.next == nil else { return output }
        output += trailer
        if let expiry = page.expiry { output += command("PEXPIREAT", [word("\(expiry)")]) }
        return output
    }

    private mutating func encode(streamItem item: CollectionPage.Item) -> [UInt8] {
        switch String(decoding: item[0], as: UTF8.self) {
        case "state":
            trailer = command("XSETID", [item[1], word("ENTRIESADDED"), item[3], word("MAXDELETEDID"), item[2]])
            // Creates the stream even if it has no entries.
            return command("XGROUP CREATE", ["-", "0", "MKSTREAM"].map(word)) + command("XGROUP DESTROY", [word("-")])
        case "entry": return command("XADD", Array(item.dropFirst()))
        case "group": return command("XGROUP CREATE", [item[1], item[2], word("ENTRIESREAD"), item[3]])
        case "consumer": return command("XGROUP CREATECONSUMER", [item[1], item[2]])
        default:
            return command(
                "XCLAIM",
                [
                    item[1], item[2], word("0"), item[3], word("TIME"), item[4], word("RETRYCOUNT"), item[5],
                    word("FORCE"), word("JUSTID"),
                ])
        }
    }

    private func word(_ text: String) -> [UInt8] { Array(text.utf8) }

    private func command(_ name: String, _ arguments: [[UInt8]]) -> [UInt8] {
        let words: [[UInt8]] = name.split(separator: " ").map { Array($0.utf8) } + [key] + arguments
        var output: [UInt8] = word("*\(words.count)\r\n")
        for bytes in words {
            output += "$\(bytes.count)\r\n".utf8
            output += bytes
            output += "\r\n".utf8
        }
        return output
    }
}
