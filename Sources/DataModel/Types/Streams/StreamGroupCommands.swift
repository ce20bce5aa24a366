internal import Bytes
internal import Keyspace

enum StreamGroupCommands {
    private typealias Pending = StreamGroup.Pending

    static let all: [CommandSpec] = [
        CommandSpec("xgroup|create", -5, .v3, .add, "Creates a consumer group.", create),
        CommandSpec("xgroup|setid", -5, .v3, .add, "Sets a group's last delivered ID.") { call in
            let group: StreamGroup = try managedGroup(call)
            let text: [UInt8] = try call.next()
            group.lastDelivered = text.isKeyword("$") ? group.stream.last : try StreamID(bound: text, isUpper: false)
            group.entriesRead = call.accept("ENTRIESREAD") ? try entriesRead(call) : nil
            try call.finish()
            try group.save()
            return .ok
        },
        CommandSpec("xgroup|destroy", 4, .v3, .remove, "Deletes a consumer group.") { call in
            let stream: StreamValue = try call.open()
            guard stream.exists else { throw needsKey }
            return .flag(try StreamGroup.find(try call.next(), in: stream)?.destroy() != nil)
        },
        CommandSpec("xgroup|createconsumer", 5, .v3, .add, "Creates a consumer.") { call in
            let (group, name): (StreamGroup, [UInt8]) = (try managedGroup(call), try call.next())
            guard try group.consumer(name) == nil else { return .integer(0) }
            try group.touch(name, at: try call.now())
            try group.save()
            return .integer(1)
        },
        CommandSpec("xgroup|delconsumer", 5, .v3, .remove, "Deletes a consumer and its pending entries.") { call in
            let group: StreamGroup = try managedGroup(call)
            let removed: Int = try group.removeConsumer(try call.next())
            try group.save()
            return .integer(removed)
        },
        CommandSpec(
            "xreadgroup", -7, .v3, .pop, keys: StreamRead.keys, timeout: .blockOption,
            event: "xgroup-createconsumer", "Delivers entries to a consumer.",
            read),
        CommandSpec("xack", -4, .v3, .remove, flags: [.fast], event: "", "Acknowledges delivered entries.") { call in
            let stream: StreamValue = try call.open()
            guard let group = try StreamGroup.find(try call.next(), in: stream) else { return .integer(0) }
            let count: Int = try call.rest().map { try StreamID($0) }.count { try group.setPending($0, nil) }
            if count > 0 { try group.save() }
            return .integer(count)
        },
        CommandSpec(
            "xclaim", -6, .v3, .pop, event: "xgroup-createconsumer", "Transfers pending entries to a consumer.", claim),
        CommandSpec(
            "xautoclaim", -6, .v3, .pop, event: "xgroup-createconsumer",
            "Transfers idle pending entries to a consumer.", autoClaim),
    ]

    private static let needsKey: ReplyError = ReplyError(
        "ERR The XGROUP subcommand requires the key to exist. CREATE accepts MKSTREAM.")

    static func group(_ name: [UInt8], in stream: StreamValue, _ call: Call) throws -> StreamGroup {
        if let group = try StreamGroup.find(name, in: stream) { return group }
        throw ReplyError("NOGROUP No such key '\(call.name(ofKey: stream.key))' or consumer group '\(name.excerpt)'")
    }

    static func managedGroup(_ call: Call, ifAbsent error: ReplyError = needsKey) throws -> StreamGroup {
        let stream: StreamValue = try call.open()
        guard stream.exists else { throw error }
        return try group(try call.next(), in: stream, call)
    }

    private static func entriesRead(_ call: Call) throws -> Int? {
        let count: Int = try call.integer(
            atLeast: -1, or: ReplyError("ERR value for ENTRIESREAD must be positive or -1"))
        return count < 0 ? nil : count
    }

    private static func create(_ call: Call) throws -> Reply {
        let (key, name, text): ([UInt8], [UInt8], [UInt8]) = (try call.next(), try call.next(), try call.next())
        var (createsStream, read): (Bool, Int?) = (false, nil)
        while call.remaining > 0 {
            if try call.choose("MKSTREAM", or: "ENTRIESREAD") {
                createsStream = true
            } else {
                read = try entriesRead(call)
            }
        }
        let stream: StreamValue = try call.open(key)
        guard stream.exists || createsStream else { throw needsKey }
        let id: StreamID = text.isKeyword("$") ? stream.last : try StreamID(text)
        guard try StreamGroup.find(name, in: stream) == nil else {
            throw ReplyError("BUSYGROUP Consumer Group name already exists")
        }
        let group: StreamGroup = StreamGroup(creating: name, in: stream)
        (group.lastDelivered, group.entriesRead) = (id, read)
        try group.save()
        return .ok
    }

    private static func read(_ call: Call) throws -> Reply {
        let (read, now): (StreamRead, UInt64) = (try StreamRead(call.command.arguments), try call.now())
        guard let (name, consumer) = read.member else { throw ReplyError("ERR Missing GROUP option for XREADGROUP") }
        var groups: [[UInt8]: StreamGroup] = [:]
        let positions: [(StreamGroup, StreamID?)] = try read.streams.map { key, text in
            let group: StreamGroup = try groups[key] ?? group(name, in: try call.open(key), call)
            groups[key] = group
            return (group, text.isKeyword(">") ? nil : try StreamID(text))
        }
        var found: [Reply] = []
        for (group, position) in positions {
            let stream: StreamValue = group.stream

            var entries: [Reply] = []
            try group.touch(consumer, at: now)
            if let start = position?.next {
                for var entry in try group.pending(from: start, limit: read.limit, where: { $0.consumer == consumer }) {
                    let row: [UInt8]? = try stream.entry(entry.id)
                    entries.append(try stream.reply(entry.id, row))
                    (entry.deliveredAt, entry.deliveries) = (now, entry.deliveries.addingClamped(1))
                    if row != nil { try group.setPending(entry.id, entry) }
                }
            } else if position == nil, let start = group.lastDelivered.next {
                for (id, reply) in try stream.load(from: start, limit: read.limit) {
                    entries.append(reply)
                    group.advance(to: id)
                    if read.acknowledges {
                        try group.setPending(id, Pending(id: id, consumer: consumer, deliveredAt: now, deliveries: 1))
                    }
                }
            }
            // An unserved read keeps the key's version, so that it wakes no blocked client.
            guard position != nil || !entries.isEmpty else { continue }
            try group.save()
            found += [.key(stream.key), .array(entries)]
        }
        return found.isEmpty ? .nullArray : .list(.nestedMap, found)
    }

    private struct Claim {
        let consumer: [UInt8]
        let idleMin: Int
        let now: UInt64
        var deliveredAt: UInt64
        var deliveries: Int?
        var returnsIDs: Bool = false
        var isForced: Bool = false
        private(set) var claimed: [Reply] = []
        private(set) var deleted: [Reply] = []

        init(_ call: Call) throws {
            (consumer, idleMin) = (
                try call.next(), try call.integer(or: ReplyError("ERR Invalid min-idle-time argument"))
            )
            now = try call.now()
            deliveredAt = now
        }

        mutating func take(_ id: StreamID, in group: StreamGroup) throws {
            guard let row = try group.stream.entry(id) else {
                if try group.setPending(id, nil) { deleted.append(id.reply) }
                return
            }
            let old: Pending? = try group.pending(id)
            guard old.map({ $0.idle(at: now) >= idleMin }) ?? isForced else { return }
            let count: Int = deliveries ?? (old?.deliveries ?? 1).addingClamped(returnsIDs ? 0 : 1)
            try group.touch(consumer, at: now)
            try group.setPending(id, Pending(id: id, consumer: consumer, deliveredAt: deliveredAt, deliveries: count))
            claimed.append(returnsIDs ? id.reply : try group.stream.reply(id, row))
        }
    }

    private static func claim(_ call: Call) throws -> Reply {
        let stream: StreamValue = try call.open()
        let group: StreamGroup = try group(try call.next(), in: stream, call)
        var (claim, ids): (Claim, [StreamID]) = (try Claim(call), [])
        while let text = call.peek(), (try? StreamID(text)) != nil { ids.append(try StreamID(try call.next())) }
        while call.remaining > 0 {
            if call.accept("FORCE") {
                claim.isForced = true
            } else if call.accept("JUSTID") {
                claim.returnsIDs = true
            } else if call.accept("RETRYCOUNT") {
                claim.deliveries = UInt(exactly: try call.integer()).map { Int($0) }
            } else if call.accept("LASTID") {
                group.lastDelivered = max(group.lastDelivered, try StreamID(try call.next()))
            } else {
                let (isIdle, time): (Bool, UInt64) = (
                    try call.choose("IDLE", or: "TIME"), UInt64(exactly: try call.integer()) ?? .max
                )
                claim.deliveredAt = time > claim.now ? claim.now : isIdle ? claim.now - time : time
            }
        }
        for id in ids { try claim.take(id, in: group) }
        try group.save()
        return .array(claim.claimed)
    }

    private static func autoClaim(_ call: Call) throws -> Reply {
        let (key, name): ([UInt8], [UInt8]) = (try call.next(), try call.next())
        var (claim, limit): (Claim, Int) = (try Claim(call), 100)
        let start: StreamID = try StreamID(bound: try call.next(), isUpper: false)
        while call.remaining > 0 {
            if try call.choose("JUSTID", or: "COUNT") {
                claim.returnsIDs = true
            } else {
                limit = min(try call.integer(atLeast: 1, or: ReplyError("ERR COUNT must be > 0")), 1 << 32)
            }
        }
        let stream: StreamValue = try call.open(key)
        let group: StreamGroup = try group(name, in: stream, call)
        var rest: ArraySlice<Pending> = try group.pending(from: start, limit: 10 * limit + 1)[...]
        while rest.startIndex < 10 * limit, claim.claimed.count + claim.deleted.count < limit,
            let entry = rest.popFirst()
        {
            try claim.take(entry.id, in: group)
        }
        if stream.isChanged { try group.save() }
        return .array([(rest.first?.id ?? .zero).reply, .array(claim.claimed), .array(claim.deleted)])
    }
}
