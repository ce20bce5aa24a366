public import ArgumentParser
internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaInspect
internal import FlotillaSystem
internal import Keyspace

/// What `keys` and `scan` are told.
struct RecordOptions: ParsableArguments {
    @OptionGroup var place: PathArgument
    @OptionGroup var selected: SelectionOptions
    @OptionGroup var redis: RedisDatabaseOption
    @OptionGroup var filtered: FilterOptions
    @Option(help: "Maximum number of keys, at least 1 (default: all).") var limit: Int?
    @OptionGroup var hex: HexOption
    @OptionGroup var format: FormatOption
    @OptionGroup var limits: ReadingLimits

    func validate() throws {
        if let limit { try require("--limit", limit, atLeast: 1) }
        _ = try filtered.filter(selected, hex, in: redis.database)
    }
}

/// `flotilla snapshot scan`.
public struct ScanCommand: ReadingCommand {
    public static let configuration = CommandConfiguration(
        commandName: "scan", abstract: "List keys and values, shard by shard, in order within each.",
        discussion: "Table output separates key and value with a tab.")

    @OptionGroup var options: RecordOptions
    var limits: ReadingLimits { options.limits }
    private var database: RedisDatabase { options.redis.database }

    public init() {}
    public func run() throws { try supervise() }

    func read(_ worker: Worker) throws {
        let (hex, isJSON) = (options.hex, options.format.isJSON)
        let filter = try options.filtered.filter(options.selected, hex, in: database)
        let store = try worker.open(options.place)
        var left = options.limit ?? .max
        for shard in try worker.shards(of: store, options.selected.selection(hex, in: database)) where left > 0 {
            try shard.show(filter, worker) { stored, record, buffer in
                let key = database.clientKey(stored)
                if isJSON {
                    buffer += "{\"group\":\(shard.group.gid),".utf8
                    JSONText.append("key", key, to: &buffer)
                    buffer += ",\"shard\":\(shard.shard),".utf8
                    JSONText.append("value", record.value, to: &buffer)
                    if let end = record.end { buffer += ",\"endMs\":\(end)".utf8 }
                    buffer += ",\"version\":\(record.version)}".utf8
                } else {
                    hex.append(key, to: &buffer)
                    buffer.append(UInt8(ascii: "\t"))
                    hex.append(record.value, to: &buffer)
                }
                buffer.append(10)
                left -= 1
                return left > 0
            } collection: { collection in
                try collection.show(in: shard, worker, hex: hex, isJSON: isJSON, withKey: true, database)
                left -= 1
                return left > 0
            }
        }
        if left == options.limit ?? .max { worker.suggestDatabase(in: store, selected: database) }
    }
}

extension UserShard {
    /// Writes something for each record into the output, until `body` returns false.
    func show(
        _ filter: KeyFilter, _ worker: Worker,
        _ body: (_ key: UnsafeRawBufferPointer, _ record: UserRecord, _ buffer: inout [UInt8]) -> Bool,
        collection: (StoredCollection) throws -> Bool
    ) throws {
        var failure: (any Error)?
        try scan(filter, worker.progress) { key, record in
            var goesOn = true
            do { try worker.output.write { goesOn = body(key, record, &$0) } } catch {
                failure = error
                return false
            }
            return goesOn
        } collection: { found in
            do { return try collection(found) } catch {
                failure = error
                return false
            }
        }
        if let failure { throw failure }
    }
}

extension StoredCollection {
    /// Prints a line per page in JSON, and otherwise a line per item with tabs between its strings.
    fileprivate func show(
        in shard: UserShard, _ worker: Worker, hex: HexOption, isJSON: Bool, withKey: Bool, _ database: RedisDatabase
    ) throws {
        let key = database.clientKey(self.key)
        try forEachPage(worker.progress) { page, isFirst in
            try worker.output.write { buffer in
                if isJSON {
                    let members: String =
                        ",\"group\":\(shard.group.gid),\"shard\":\(shard.shard),\"version\":\(page.version)"
                    return JSONText.appendLine(page, of: key, isFirst: isFirst, members: members, to: &buffer)
                }
                let head: String = (withKey ? hex.text(key) + "\t" : "") + "(\(page.type.name))"
                for item in page.items {
                    buffer += "\(head)\t\(item.map { hex.text($0) }.joined(separator: "\t"))\n".utf8
                }
            }
        }
    }
}

/// `flotilla snapshot get`.
public struct GetCommand: ReadingCommand {
    public static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Print a key's value, followed by a newline.",
        discussion: "Exit code 2 if the key does not exist. On a terminal, non-printable bytes appear as \\xNN.")

    @OptionGroup var place: PathArgument
    @Argument(help: "The key (\\xNN escapes a byte).") var key: String
    @Option(help: "Only this group.") var group: GroupID?
    @OptionGroup var redis: RedisDatabaseOption
    @OptionGroup var hex: HexOption
    @OptionGroup var format: FormatOption
    @OptionGroup var limits: ReadingLimits

    public init() {}
    public func validate() throws { _ = try hex.parse(key, "KEY") }
    public func run() throws { try supervise() }

    func read(_ worker: Worker) throws {
        let bytes = try hex.parse(key, "KEY")
        let stored = redis.database.storedKey(bytes)
        var selection = RecordSelection()
        selection.gid = group
        let store = try worker.open(place)
        guard let (shard, record) = try store.get(stored, selection) else {
            worker.note("flotilla: \(place.path) holds no key \(hex.text(bytes))")
            worker.suggestDatabase(in: store, selected: redis.database)
            throw Exit.notFound
        }
        if let collection = try shard.collection(stored) {
            return try collection.show(
                in: shard, worker, hex: hex, isJSON: format.isJSON, withKey: false, redis.database)
        }
        let value = record.value
        try worker.output.write { buffer in
            if format.isJSON {
                buffer.append(contentsOf: "{\"group\":\(shard.group.gid),".utf8)
                bytes.withUnsafeBytes { JSONText.append("key", $0, to: &buffer) }
                buffer.append(contentsOf: ",\"shard\":\(shard.shard),".utf8)
                value.withUnsafeBytes { JSONText.append("value", $0, to: &buffer) }
                if let end = record.end { buffer.append(contentsOf: ",\"endMs\":\(end)".utf8) }
                buffer.append(contentsOf: ",\"version\":\(record.version)".utf8)
                buffer.append(UInt8(ascii: "}"))
            } else if hex.hex {
                buffer.append(contentsOf: BytesText.hex(value).utf8)
            } else if StandardOutput.isTerminal {
                buffer.append(contentsOf: TerminalText.escape(value, keepsLines: true))
            } else {
                buffer.append(contentsOf: value)
            }
            buffer.append(10)
        }
    }
}
