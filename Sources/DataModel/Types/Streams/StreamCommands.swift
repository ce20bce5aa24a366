internal import Bytes
internal import Keyspace

enum StreamCommands {
    static let all: [CommandSpec] = [
        CommandSpec("xadd", -5, .v3, .add, "Appends an entry to a stream.", add),
        CommandSpec("xlen", 2, .v3, .read, flags: [.fast], "Returns the number of entries.") {
            .integer((try $0.open() as StreamValue).count)
        },
        CommandSpec("xrange", -4, .v3, .read, "Returns a range of entries.") { try range($0, reverse: false) },
        CommandSpec("xrevrange", -4, .v3, .read, "Returns a range of entries in reverse.") {
            try range($0, reverse: true)
        },
        CommandSpec("xdel", -3, .v3, .remove, "Deletes entries.", delete),
        CommandSpec("xtrim", -4, .v3, .remove, "Deletes the oldest entries.") { call in
            let (key, options): ([UInt8], TrimOptions) = (try call.next(), try TrimOptions(call))
            guard call.remaining == 0, options.creates else { throw ReplyError.syntax }
            return .integer(try options.trim(try call.open(key)))
        },
        CommandSpec("xsetid", -3, .v3, .add, "Sets a stream's last ID.", setID),
        CommandSpec(
            "xread", -4, .v3, .read, keys: StreamRead.keys, timeout: .blockOption,
            "Returns or waits for newer entries.",
            read),
    ]

    private struct TrimOptions {
        private var lengthMax: Int?
        private var idMin: StreamID?
        private var limit: Int?
        private(set) var creates: Bool = true

        init(_ call: Call) throws {
            var isApproximate: Bool = false
            while true {
                if call.accept("NOMKSTREAM") {
                    creates = false
                } else if call.accept("LIMIT") {
                    limit = try call.integer(atLeast: 0, or: ReplyError("ERR The LIMIT argument must be >= 0."))
                } else if let byLength = try? call.choose("MAXLEN", or: "MINID") {
                    guard lengthMax == nil, idMin == nil else { throw ReplyError.syntax }
                    isApproximate = (try? call.choose("~", or: "=")) ?? false
                    if byLength {
                        lengthMax = try call.integer(
                            atLeast: 0, or: ReplyError("ERR The MAXLEN argument must be >= 0."))
                    } else {
                        idMin = try StreamID(try call.next())
                    }
                } else {
                    break
                }
            }
            guard limit == nil || isApproximate else { throw ReplyError("ERR syntax error, LIMIT needs the ~ option") }
            if isApproximate, limit == nil { limit = 10_000 }
        }

        func trim(_ stream: StreamValue) throws -> Int {
            // An approximate trim stops early, so that it never makes `XADD` exceed a limit.
            var bytesLeft: Int = limit == nil ? .max : 16 << 20
            var ids: [StreamID] = []
            func isSurplus(_ id: StreamID) -> Bool {
                stream.count - ids.count > lengthMax ?? .max || id < idMin ?? .zero
            }
            guard isSurplus(stream.first) else { return 0 }
            try stream.visit { id, row in
                guard isSurplus(id) else { return false }
                ids.append(id)
                bytesLeft -= row.count + 64
                return ids.count != limit && bytesLeft > 0
            }
            try stream.remove(ids)
            return ids.count
        }
    }

    private static func add(_ call: Call) throws -> Reply {
        let (key, options, text): ([UInt8], TrimOptions, [UInt8]) = (
            try call.next(), try TrimOptions(call), try call.next()
        )
        let picksSequence: Bool = text.suffix(2).isKeyword("-*") && !text.dropLast(2).contains(UInt8(ascii: "-"))
        let given: StreamID? = text.isKeyword("*") ? nil : try StreamID(text.dropLast(picksSequence ? 2 : 0))
        guard call.remaining > 0, call.remaining % 2 == 0 else { throw call.wrongArity }
        guard given != .zero || picksSequence else {
            throw ReplyError("ERR The ID specified in XADD must be greater than 0-0")
        }
        let (stream, fields): (StreamValue, [[UInt8]]) = (try call.open(key), try call.rest())
        try Container.checkElementSize(fields.reduce(0) { $0 + $1.count + 8 })
        guard stream.exists || options.creates else { return .null }
        guard let lowest = stream.last.next else {
            throw ReplyError("ERR The stream has exhausted the last possible ID")
        }
        var id: StreamID = try given ?? max(lowest, StreamID(time: try call.now(), sequence: 0))
        if picksSequence, id.time == lowest.time { id = lowest }
        guard id >= lowest else {
            throw ReplyError("ERR The ID specified in XADD is equal or smaller than the target stream top item")
        }
        try stream.insert(id, fields)
        stream.entriesAdded = stream.entriesAdded.addingClamped(1)
        if try options.trim(stream) > 0 { call.setEvents([("xadd", stream), ("xtrim", stream)]) }
        return id.reply
    }

    private static func range(_ call: Call, reverse: Bool) throws -> Reply {
        let (key, ends): ([UInt8], [[UInt8]]) = (try call.next(), try call.take(2))
        let start: StreamID = try StreamID(bound: ends[reverse ? 1 : 0], isUpper: false)
        let end: StreamID = try StreamID(bound: ends[reverse ? 0 : 1], isUpper: true)
        var limit: Int = .max
        while call.accept("COUNT") { limit = try call.integer() }
        try call.finish()
        let stream: StreamValue = try call.open(key)
        guard limit > 0 || !stream.exists else { return .nullArray }
        return .array(try stream.load(from: start, to: end, reverse: reverse, limit: limit).map { $0.reply })
    }

    private static func delete(_ call: Call) throws -> Reply {
        let stream: StreamValue = try call.open()
        guard stream.exists else { return .integer(0) }
        var ids: [StreamID] = []
        for id in try call.rest().map({ try StreamID($0) }).sorted() where try id != ids.last && stream.entry(id) != nil
        { ids.append(id) }
        try stream.remove(ids)
        stream.maxDeleted = max(stream.maxDeleted, ids.last ?? .zero)
        return .integer(ids.count)
    }

    private static func setID(_ call: Call) throws -> Reply {
        let (key, id): ([UInt8], StreamID) = (try call.next(), try StreamID(try call.next()))
        var (added, maxDeleted): (Int?, StreamID) = (nil, .zero)
        while call.remaining > 0 {
            if try call.choose("ENTRIESADDED", or: "MAXDELETEDID") {
                added = try call.integer(atLeast: 0, or: ReplyError("ERR entries_added must be positive"))
            } else {
                maxDeleted = try StreamID(try call.next())
            }
        }
        guard id >= maxDeleted else { throw ReplyError("ERR The ID specified in XSETID is smaller than MAXDELETEDID") }
        let stream: StreamValue = try call.open(key)
        guard stream.exists else { throw ReplyError.noSuchKey }
        guard try id >= stream.load(reverse: true, limit: 1).first?.id ?? .zero else {
            throw ReplyError("ERR The ID specified in XSETID is smaller than the target stream top item")
        }
        guard added ?? .max >= stream.count else {
            throw ReplyError("ERR ENTRIESADDED is smaller than the stream's length")
        }
        try stream.beginWrite()
        (stream.last, stream.entriesAdded) = (id, added ?? stream.entriesAdded)
        if maxDeleted != .zero { stream.maxDeleted = maxDeleted }
        return .ok
    }

    private static func read(_ call: Call) throws -> Reply {
        let read: StreamRead = try StreamRead(call.command.arguments)
        guard read.member == nil, read.acknowledges else {
            throw ReplyError("ERR GROUP and NOACK are options of XREADGROUP")
        }
        var (found, positions): ([Reply], [Reply]) = ([], [])
        for (key, text) in read.streams {
            let stream: StreamValue = try call.open(key)
            let id: StreamID = text.isKeyword("$") ? stream.last : try StreamID(text)
            positions.append(id.reply)
            guard let start = id.next, case let entries = try stream.load(from: start, limit: read.limit),
                !entries.isEmpty
            else { continue }
            found += [.key(key), .array(entries.map { $0.reply })]
        }
        return found.isEmpty ? .list(.pending, positions) : .list(.nestedMap, found)
    }
}
