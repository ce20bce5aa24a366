public import ArgumentParser
internal import FlotillaDataModel
internal import FlotillaInspect

/// The forms of `flotilla snapshot dump`.
enum DumpFormat: String, ExpressibleByArgument, CaseIterable {
    case json, csv, resp
}

/// `flotilla snapshot dump`.
public struct DumpCommand: ReadingCommand {
    public static let configuration = CommandConfiguration(
        commandName: "dump", abstract: "Export all records as JSON Lines, CSV or Redis commands.",
        discussion: """
            json: one object per line. csv: key, value and shard, with non-printable bytes as \\xNN. resp: \
            commands for `redis-cli --pipe`. json and resp include expiry times; csv does not.
            """)

    @OptionGroup var place: PathArgument
    @Option(help: "json, csv or resp.") var format: DumpFormat = .json
    @Flag(help: "Also export quarantined shards, whose keys may be missing or wrong.") var acceptDamage: Bool = false
    @OptionGroup var selected: SelectionOptions
    @OptionGroup var hex: HexOption
    @OptionGroup var limits: ReadingLimits

    public init() {}
    public func validate() throws { _ = try selected.selection(hex) }
    public func run() throws { try supervise() }

    func read(_ worker: Worker) throws {
        let selection = try selected.selection(hex)
        let store = try worker.open(place.path)
        for group in try store.groups(selection.gid) where !acceptDamage {
            guard let quarantine = try group.quarantine(), quarantine.affects(selection.shard) else { continue }
            throw quarantine.refusal(
                for: store.path, remedy: "use another replica, choose an intact --shard, or give --accept-damage")
        }
        let shards: [UserShard] = try worker.shards(of: store, selection)
        let hasTypes: Bool = try format == .csv && shards.contains { try $0.hasHadCollections() }
        if format == .csv { try worker.output.write(hasTypes ? "key,value,shard,type\n" : "key,value,shard\n") }
        for shard in shards {
            try shard.show(KeyFilter(prefix: selection.prefix), worker) { key, record, buffer in
                let value = record.value
                switch format {
                case .json:
                    buffer.append(UInt8(ascii: "{"))
                    JSONText.append("key", key, to: &buffer)
                    buffer.append(contentsOf: ",\"shard\":\(shard.shard),".utf8)
                    JSONText.append("value", value, to: &buffer)
                    if let end = record.end { buffer.append(contentsOf: ",\"endMs\":\(end)".utf8) }
                    buffer.append(contentsOf: "}\n".utf8)
                case .csv:
                    cell(key, &buffer)
                    buffer.append(UInt8(ascii: ","))
                    cell(value, &buffer)
                    buffer.append(contentsOf: ",\(shard.shard)\(hasTypes ? ",string" : "")\n".utf8)
                case .resp:
                    buffer.append(contentsOf: "*\(record.end == nil ? 3 : 5)\r\n$3\r\nSET\r\n$\(key.count)\r\n".utf8)
                    buffer.append(contentsOf: key)
                    buffer.append(contentsOf: "\r\n$\(value.count)\r\n".utf8)
                    buffer.append(contentsOf: value)
                    buffer.append(contentsOf: "\r\n".utf8)
                    if let end = record.end {
                        buffer.append(contentsOf: "$4\r\nPXAT\r\n$\("\(end)".utf8.count)\r\n\(end)\r\n".utf8)
                    }
                }
                return true
            } collection: {
                try dump($0, in: shard, worker)
                return true
            }
        }
    }

    private func dump(_ collection: StoredCollection, in shard: UserShard, _ worker: Worker) throws {
        var commands: CollectionCommands = CollectionCommands(key: collection.key)
        try collection.forEachPage(worker.progress) { page, isFirst in
            try worker.output.write { buffer in
                switch format {
                case .json:
                    JSONText.appendLine(
                        page, of: collection.key, isFirst: isFirst, members: ",\"shard\":\(shard.shard)", to: &buffer)
                case .csv:
                    for bytes in [collection.key, page.json] {
                        bytes.withUnsafeBytes { cell($0, &buffer) }
                        buffer.append(UInt8(ascii: ","))
                    }
                    buffer += "\(shard.shard),\(page.label(isFirst: isFirst))\n".utf8
                case .resp: buffer += commands.encode(page, isFirst: isFirst)
                }
            }
        }
    }

    /// Quoted as RFC 4180 wants it. Line breaks are escaped already.
    private func cell(_ bytes: UnsafeRawBufferPointer, _ buffer: inout [UInt8]) {
        let quote = UInt8(ascii: "\"")
        guard !hex.hex, bytes.contains(where: { $0 == UInt8(ascii: ",") || $0 == quote }) else {
            hex.append(bytes, to: &buffer)
            return
        }
        buffer.append(quote)
        var start = 0
        for (at, byte) in bytes.enumerated() where byte == quote {
            hex.append(UnsafeRawBufferPointer(rebasing: bytes[start...at]), to: &buffer)
            buffer.append(quote)
            start = at + 1
        }
        hex.append(UnsafeRawBufferPointer(rebasing: bytes[start...]), to: &buffer)
        buffer.append(quote)
    }
}
