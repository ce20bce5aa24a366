package import FlotillaDataModel
package import Keyspace

/// Encodes records for `kv export` and `snapshot dump`. See docs/guides/import-export.md for the formats.
package struct RecordWriter: Sendable {
    package enum Format: Sendable {
        case json, resp, exportCSV
        case dumpCSV(isHex: Bool)

        package var header: String {
            switch self {
            case .json, .resp: ""
            // The byte order mark makes spreadsheets read UTF-8.
            case .exportCSV: "\u{feff}key,value,endMs,type,encoding\n"
            case .dumpCSV: "key,value,shard,type,endMs,encoding\n"
            }
        }
    }

    private let format: Format
    private let cells: CellEncoding
    /// The shard as a JSON member or a CSV cell, after a comma.
    private let shardField: String
    private var commands: CollectionCommands = CollectionCommands(key: [])

    /// - Parameter shard: the shard of all records, which a dump includes.
    package init(_ format: Format, shard: ShardID? = nil) {
        self.format = format
        if case .dumpCSV(let isHex) = format {
            cells = isHex ? .hex : .ascii
            shardField = shard.map { ",\($0)" } ?? ","
        } else {
            cells = .spreadsheet
            shardField = shard.map { ",\"shard\":\($0)" } ?? ""
        }
    }

    package func append(key: [UInt8], value: [UInt8], expiry: UInt64?, to output: inout [UInt8]) {
        key.withUnsafeBytes { key in value.withUnsafeBytes { append(key: key, value: $0, expiry: expiry, to: &output) }
        }
    }

    package func append(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, expiry: UInt64?, to output: inout [UInt8]
    ) {
        switch format {
        case .json:
            output.append(UInt8(ascii: "{"))
            JSONText.append("key", key, to: &output)
            output += shardField.utf8
            output.append(UInt8(ascii: ","))
            JSONText.append("value", value, to: &output)
            if let expiry { output += ",\"endMs\":\(expiry)".utf8 }
            output += "}\n".utf8
        case .exportCSV, .dumpCSV: appendRow(key, value, expiry: expiry, type: nil, to: &output)
        case .resp:
            output += "*\(expiry == nil ? 3 : 5)\r\n$3\r\nSET\r\n$\(key.count)\r\n".utf8
            output += key
            output += "\r\n$\(value.count)\r\n".utf8
            output += value
            output += "\r\n".utf8
            if let expiry { output += "$4\r\nPXAT\r\n$\(String(expiry).utf8.count)\r\n\(expiry)\r\n".utf8 }
        }
    }

    /// The pages of a collection must be appended in order, with no other record between them.
    package mutating func append(_ page: CollectionPage, of key: [UInt8], isFirst: Bool, to output: inout [UInt8]) {
        switch format {
        case .json: JSONText.appendLine(page, of: key, isFirst: isFirst, members: shardField, to: &output)
        case .exportCSV, .dumpCSV:
            let type = page.label(isFirst: isFirst)
            key.withUnsafeBytes { key in
                page.json.withUnsafeBytes { appendRow(key, $0, expiry: page.expiry, type: type, to: &output) }
            }
        case .resp:
            if isFirst { commands = CollectionCommands(key: key) }
            output += commands.encode(page, isFirst: isFirst)
        }
    }

    private func appendRow(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, expiry: UInt64?, type: String?,
        to output: inout [UInt8]
    ) {
        let comma = UInt8(ascii: ",")
        cells.append(key, to: &output)
        output.append(comma)
        cells.append(value, to: &output)
        if case .dumpCSV = format {
            output += shardField.utf8
            output.append(comma)
            output += (type ?? "string").utf8
            output.append(comma)
            if let expiry { output += String(expiry).utf8 }
        } else {
            for var text in [expiry.map { String($0) } ?? "", type ?? ""] {
                output.append(comma)
                text.withUTF8 { cells.append(UnsafeRawBufferPointer($0), to: &output) }
            }
        }
        output.append(comma)
        output += cells.label.utf8
        output.append(UInt8(ascii: "\n"))
    }
}
