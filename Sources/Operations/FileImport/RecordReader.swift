internal import Bytes
package import FlotillaDataModel
internal import FlotillaInspect
internal import FoundationEssentials
internal import Keyspace

/// Reads the records of a JSON Lines file, a JSON array or a CSV file. The content decides the format.
package struct RecordReader {
    private struct Header {
        let delimiter: UInt8
        /// `nil` for a column without a name.
        let fields: [TransferRecord.Field?]
        let cells: [CSV.Cell]
        let isOldDump: Bool
        /// A space follows every delimiter, as in `key, value`. The rows may then have one too.
        let isSpaced: Bool
    }

    private static let titleLinesMax: Int = 10
    /// Up to 0.2.0, `snapshot dump` escaped every cell and wrote no `encoding` column.
    private static let oldDumpHeaders: [String] = ["key,value,shard", "key,value,shard,type"]

    private var lines: TextLines
    private var header: Header?
    private var json: JSONDecoder?
    private var array: JSONArraySplitter?
    private let isHex: Bool?
    private let database: RedisDatabase
    /// The line on which the last record or error began.
    package private(set) var line: Int = 0
    /// The lines above the CSV header, which are not imported.
    package private(set) var titleLines: [Int] = []
    /// Every cell so far could have come from `snapshot dump --hex`.
    private var looksLikeHex: Bool?
    /// The first record of the current collection, and its consumer groups so far.
    private var head: (record: TransferRecord, groups: [CollectionPage.Item])?

    /// - Parameter isHex: whether CSV keys and values are hexadecimal, if the user has said so.
    package init(_ lines: TextLines, isHex: Bool? = nil, database: RedisDatabase = .keyspace) {
        self.lines = lines
        (self.isHex, self.database) = (isHex, database)
    }

    /// The file has the exact header of an old dump, so its cells are not read literally.
    package var isOldDump: Bool { header?.isOldDump ?? false }

    package mutating func next() throws(ImportError) -> TransferRecord? {
        guard var record = try readRecord() else { return nil }
        guard let part = record.collection else {
            head = nil
            return record
        }
        if !part.isContinuation { head = (record, []) }
        guard let head, head.record.key == record.key, head.record.collection?.type == part.type else {
            throw ImportError("a \(part.type.name)+ record must directly follow a record of the same key and type")
        }
        try part.validate(for: record.key, earlierGroups: head.groups)
        self.head?.groups += part.groups
        record.expiry = head.record.expiry
        return record
    }

    private mutating func readRecord() throws(ImportError) -> TransferRecord? {
        if line == 0 {
            line = 1
            if JSONArraySplitter.recognizes(try lines.begin()) { array = JSONArraySplitter() }
        }
        if array != nil {
            defer { line = array?.line ?? line }
            guard let object = try array?.next(from: &lines) else { return nil }
            return try record(inJSON: object)
        }
        while true {
            line = lines.number + 1
            guard let text = try lines.next() else { break }
            guard let first = text.first(where: { $0 != 0x20 && $0 != 9 }) else { continue }
            if let header {
                if let record = try record(in: text, header) { return record }
            } else if json != nil || first == UInt8(ascii: "{") && titleLines.isEmpty {
                return try record(inJSON: text)
            } else {
                header = try Self.header(in: text)
                if header == nil { titleLines.append(line) }
                if titleLines.count > Self.titleLinesMax { break }
            }
        }
        if header == nil, let first = titleLines.first {
            line = first
            throw ImportError(
                "expected one JSON object per line, a JSON array of objects, or a CSV header with the columns key and value"
            )
        }
        if looksLikeHex == true {
            line = 2
            throw ImportError("all keys and values look hexadecimal; give --hex or --no-hex")
        }
        return nil
    }

    private mutating func record(inJSON text: [UInt8]) throws(ImportError) -> TransferRecord {
        let decoder: JSONDecoder = json ?? JSONDecoder()
        json = decoder
        do {
            let scanned = JSONLineScanner.fields(of: text)
            if scanned == nil { try requireDistinctMembers(inJSON: text) }
            let object = try scanned ?? decoder.decode(TransferRecord.JSONFields.self, from: Data(text))
            return try TransferRecord(object.fields, items: object.items, in: database)
        } catch {
            let remedy = array == nil ? "write one complete object per line" : "check this object's quotes and commas"
            throw error as? ImportError ?? ImportError("invalid JSON; \(remedy)")
        }
    }

    private static func header(in text: [UInt8]) throws(ImportError) -> Header? {
        for delimiter in ",;\t|".utf8 {
            guard let cells = try? CSV.cells(of: text, delimiter: delimiter, skipsSpace: true, continuation: { nil })
            else { continue }
            let names: [String] = cells.map { String(decoding: $0.bytes, as: UTF8.self).withoutBlanks.lowercased() }
            guard ["key", "value"].allSatisfy({ names.contains($0) || names.contains($0 + "base64") }) else { continue }
            var fields: [TransferRecord.Field?] = []
            for name in names {
                let field: TransferRecord.Field? = name.isEmpty ? nil : try TransferRecord.Field(name: name)
                if field != nil, fields.contains(field) { throw ImportError("the column \(name) appears twice") }
                fields.append(field)
            }
            let isOldDump = oldDumpHeaders.contains { text.elementsEqual($0.utf8) }
            let isSpaced = cells.dropFirst().allSatisfy { $0.followsSpace || $0.bytes.isEmpty }
            return Header(delimiter: delimiter, fields: fields, cells: cells, isOldDump: isOldDump, isSpaced: isSpaced)
        }
        return nil
    }

    /// Returns `nil` for an empty row.
    private mutating func record(in text: [UInt8], _ header: Header) throws(ImportError) -> TransferRecord? {
        let cells = try CSV.cells(of: text, delimiter: header.delimiter, skipsSpace: header.isSpaced) {
            () throws(ImportError) in
            let ending: [UInt8] = lines.ending
            return try lines.next().map { ending + $0 }
        }
        if cells.allSatisfy({ $0.bytes.isEmpty }) { return nil }
        if cells.elementsEqual(header.cells, by: { $0.bytes == $1.bytes }) {
            throw ImportError("the header is repeated; remove this line")
        }
        var fields: [TransferRecord.Field: [UInt8]] = [:]
        for (index, cell) in cells.enumerated() {
            if index < header.fields.count, let field = header.fields[index] {
                fields[field] = cell.bytes
            } else if !cell.bytes.isEmpty {
                throw ImportError("cell \(index + 1) has no column name; quote a value that contains the delimiter")
            }
        }
        let marker: TransferRecord.Field = header.isOldDump ? .shard : .encoding
        if header.fields.contains(marker), fields[marker] == nil {
            throw ImportError("the \(marker) cell is missing; the file may be truncated")
        }
        if cells.count < header.fields.count, lines.ending.isEmpty {
            throw ImportError("the last row lacks cells and a line ending; the file may be truncated")
        }
        if let encoding = fields[.encoding], !encoding.isEmpty {
            return try TransferRecord(Self.decode(fields, as: encoding), in: database)
        }
        if !header.isOldDump, cells.contains(where: { $0.hasUnquotedPadding }) {
            throw ImportError("a cell begins or ends with a space; remove the space, or quote the cell to keep it")
        }
        for field in [TransferRecord.Field.key, .value] where header.isOldDump || isHex == true {
            if let cell = fields[field] { fields[field] = try decodeDumped(cell) }
        }
        return try TransferRecord(fields, in: database)
    }

    private static func decode(_ fields: [TransferRecord.Field: [UInt8]], as encoding: [UInt8]) throws(ImportError)
        -> [TransferRecord.Field: [UInt8]]
    {
        let label = String(decoding: encoding, as: UTF8.self).lowercased()
        if label == CellEncoding.ascii.label { return fields.mapValues(CellEncoding.unescape) }
        guard label == CellEncoding.hex.label else {
            throw ImportError("the encoding must be \"escaped\", \"hex\" or empty")
        }
        var decoded = fields
        for (field, cell) in fields where field == .key || field == .value {
            guard let bytes = BytesText.parseHex(String(decoding: cell, as: UTF8.self)) else {
                throw ImportError("the \(field) is not hexadecimal; write two digits per byte, or empty the encoding")
            }
            decoded[field] = bytes
        }
        return decoded
    }

    private mutating func decodeDumped(_ cell: [UInt8]) throws(ImportError) -> [UInt8] {
        guard isHex != false, looksLikeHex != false else { return BytesText.parse(cell) }
        let decoded: [UInt8]? = BytesText.parseHex(String(decoding: cell, as: UTF8.self))
        guard isHex == true else {
            looksLikeHex = decoded != nil
            return BytesText.parse(cell)
        }
        guard let decoded else { throw ImportError("a cell is not hexadecimal; omit --hex") }
        return decoded
    }
}
