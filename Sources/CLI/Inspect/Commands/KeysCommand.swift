public import ArgumentParser
internal import FlotillaDataModel
internal import FlotillaInspect
internal import Keyspace

/// `flotilla snapshot keys`.
public struct KeysCommand: ReadingCommand {
    public static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "keys", abstract: "List keys, shard by shard, in order within each.",
        discussion: """
            Table output separates its columns with tabs.

            Example:
              flotilla snapshot keys backups/monday --type hash --pattern 'user:*' --size --ttl
            """)

    @OptionGroup var options: RecordOptions
    @Flag(help: "Also print the type, and the bytes of key, value and elements.") var size: Bool = false
    @Flag(help: "Also print the TTL in seconds at the time of the snapshot; -1 for none.") var ttl: Bool = false
    var limits: ReadingLimits { options.limits }
    private var database: RedisDatabase { options.redis.database }

    public init() {}
    public func run() throws { try supervise() }

    func read(_ worker: Worker) throws {
        let filter = try options.filtered.filter(options.selected, options.hex, in: database)
        let store = try worker.open(options.place)
        var left = options.limit ?? .max
        var failure: (any Error)?
        for shard in try worker.shards(of: store, options.selected.selection(options.hex, in: database)) where left > 0
        {
            let line = Line(
                hex: options.hex, isJSON: options.format.isJSON, shard: shard,
                time: ttl ? try store.time(of: shard) : nil)
            func write(_ key: UnsafeRawBufferPointer, _ record: UserRecord, _ bytes: Int?) -> Bool {
                do { try worker.output.write { line.append(database.clientKey(key), record, bytes, to: &$0) } } catch {
                    failure = error
                }
                left -= 1
                return left > 0 && failure == nil
            }
            if size {
                try shard.scanSizes(filter, worker.progress) { write($0, $1, $0.count + $2) }
            } else {
                try shard.scan(filter, worker.progress) { write($0, $1, nil) }
            }
            if let failure { throw failure }
        }
        if left == options.limit ?? .max { worker.suggestDatabase(in: store, selected: database) }
    }

    private struct Line {
        let hex: HexOption
        let isJSON: Bool
        let shard: UserShard
        /// `nil` omits the TTL.
        let time: UInt64?

        func append(_ key: UnsafeRawBufferPointer, _ record: UserRecord, _ bytes: Int?, to buffer: inout [UInt8]) {
            let milliseconds = time.flatMap { time in record.end.map { $0 - min($0, time) } }
            if isJSON {
                buffer += "{\"group\":\(shard.group.gid),".utf8
                JSONText.append("key", key, to: &buffer)
                buffer += ",\"shard\":\(shard.shard)".utf8
                if let bytes {
                    buffer += ",\"type\":\"\(record.type.name)\",\"bytes\":\(bytes)".utf8
                    if let count = record.elementCount { buffer += ",\"elements\":\(count)".utf8 }
                }
                if let milliseconds, let end = record.end {
                    buffer += ",\"endMs\":\(end),\"remainingMilliseconds\":\(milliseconds)".utf8
                }
                buffer += "}".utf8
            } else {
                hex.append(key, to: &buffer)
                if let bytes { buffer += "\t\(record.type.name)\t\(bytes)".utf8 }
                if time != nil { buffer += "\t\(milliseconds.map { Int($0 / 1_000 + min(1, $0 % 1_000)) } ?? -1)".utf8 }
            }
            buffer.append(10)
        }
    }
}
