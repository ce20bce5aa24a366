internal import Keyspace

/// `XINFO` and `XPENDING`.
enum StreamInfo {
    private typealias Fields = [(String, Reply)]

    static let all: [CommandSpec] = [
        CommandSpec("xinfo|stream", -3, .v3, .read, "Describes a stream.", describe),
        CommandSpec("xinfo|groups", 3, .v3, .read, "Lists a stream's consumer groups.") { call in
            .array(try StreamGroup.all(in: try existing(call)).map(summary))
        },
        CommandSpec("xinfo|consumers", 4, .v3, .timedRead, "Lists a group's consumers.", consumers),
        CommandSpec("xpending", -3, .v3, .timedRead, "Lists delivered entries that are not acknowledged.", pending),
    ]

    private static func existing(_ call: Call) throws -> StreamValue {
        let stream: StreamValue = try call.open()
        guard stream.exists else { throw ReplyError.noSuchKey }
        return stream
    }

    private static func progress(of group: StreamGroup) -> Fields {
        let (read, lag): (Reply?, Reply?) = (group.entriesRead.map(Reply.integer), group.lag.map(Reply.integer))
        return [
            ("last-delivered-id", group.lastDelivered.reply), ("entries-read", read ?? .null), ("lag", lag ?? .null),
        ]
    }

    private static func summary(of group: StreamGroup) throws -> Reply {
        let fields: Fields = [
            ("name", .bytes(group.name)), ("consumers", .integer(try group.consumers().count)),
            ("pending", .integer(group.pendingCount)),
        ]
        return .fields(fields + progress(of: group))
    }

    private static func consumers(_ call: Call) throws -> Reply {
        let now: UInt64 = try call.now()
        return .array(
            try StreamGroupCommands.managedGroup(call, ifAbsent: .noSuchKey).consumers().map { consumer in
                let idle: Int = Int(clamping: now - min(now, consumer.seenAt))
                return .fields([
                    ("name", .bytes(consumer.name)), ("pending", .integer(consumer.pending)), ("idle", .integer(idle)),
                ])
            })
    }

    private static func describe(_ call: Call) throws -> Reply {
        let (stream, isFull): (StreamValue, Bool) = (try existing(call), call.accept("FULL"))
        let count: Int = isFull && call.accept("COUNT") ? try call.integer() : 10
        let limit: Int = count == 0 ? .max : count < 0 ? 10 : count
        try call.finish()
        let groups: [StreamGroup] = try StreamGroup.all(in: stream)
        // There is no radix tree, but clients parse these fields by position.
        var fields: Fields = [
            ("length", .integer(stream.count)), ("radix-tree-keys", .integer(0)), ("radix-tree-nodes", .integer(0)),
            ("last-generated-id", stream.last.reply), ("max-deleted-entry-id", stream.maxDeleted.reply),
            ("entries-added", .integer(stream.entriesAdded)), ("recorded-first-entry-id", stream.first.reply),
        ]
        if isFull {
            fields.append(("entries", .array(try stream.load(limit: limit).map { $0.reply })))
            fields.append(("groups", .array(try groups.map { try details(of: $0, limit: limit) })))
        } else {
            fields.append(("groups", .integer(groups.count)))
            fields.append(("first-entry", try stream.load(limit: 1).first?.reply ?? .null))
            fields.append(("last-entry", try stream.load(reverse: true, limit: 1).first?.reply ?? .null))
        }
        return .fields(fields)
    }

    private static func details(of group: StreamGroup, limit: Int) throws -> Reply {
        let pending: [Reply] = try group.pending(limit: limit).map {
            .array([$0.id.reply, .bytes($0.consumer), .integer(Int(clamping: $0.deliveredAt)), .integer($0.deliveries)])
        }
        let consumers: [Reply] = try group.consumers().map { consumer in
            let owned: [StreamGroup.Pending] = try group.pending(limit: min(limit, consumer.pending)) {
                $0.consumer == consumer.name
            }
            let entries: [Reply] = owned.map {
                .array([$0.id.reply, .integer(Int(clamping: $0.deliveredAt)), .integer($0.deliveries)])
            }
            return .fields([
                ("name", .bytes(consumer.name)), ("seen-time", .integer(Int(clamping: consumer.seenAt))),
                ("pel-count", .integer(consumer.pending)), ("pending", .array(entries)),
            ])
        }
        var fields: Fields = [("name", .bytes(group.name))]
        fields += progress(of: group)
        fields += [
            ("pel-count", .integer(group.pendingCount)), ("pending", .array(pending)), ("consumers", .array(consumers)),
        ]
        return .fields(fields)
    }

    private static func pending(_ call: Call) throws -> Reply {
        let (key, name): ([UInt8], [UInt8]) = (try call.next(), try call.next())
        guard call.remaining > 0 else {
            return try pendingSummary(try StreamGroupCommands.group(name, in: try call.open(key), call))
        }
        let idleMin: Int = call.accept("IDLE") ? try call.integer() : 0
        let start: StreamID = try StreamID(bound: try call.next(), isUpper: false)
        let end: StreamID = try StreamID(bound: try call.next(), isUpper: true)
        let (limit, consumer, now): (Int, [UInt8]?, UInt64) = (try call.integer(), try? call.next(), try call.now())
        try call.finish()
        let group: StreamGroup = try StreamGroupCommands.group(name, in: try call.open(key), call)
        let entries: [StreamGroup.Pending] = try group.pending(from: start, to: end, limit: limit) {
            $0.idle(at: now) >= idleMin && $0.consumer == consumer ?? $0.consumer
        }
        return .array(
            entries.map {
                .array([$0.id.reply, .bytes($0.consumer), .integer($0.idle(at: now)), .integer($0.deliveries)])
            })
    }

    private static func pendingSummary(_ group: StreamGroup) throws -> Reply {
        guard let first = try group.pending(limit: 1).first, let last = try group.pending(reverse: true, limit: 1).first
        else {
            return .array([.integer(0), .null, .null, .nullArray])
        }
        let owners: [Reply] = try group.consumers().filter { $0.pending > 0 }.map {
            .array([.bytes($0.name), .text(String($0.pending))])
        }
        return .array([.integer(group.pendingCount), first.id.reply, last.id.reply, .array(owners)])
    }
}
