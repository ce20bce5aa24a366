package import FlotillaDataModel

/// Reads one Redis value page by page, as the items of `CollectionPage`. A string is a single item. It does no I/O.
///
///     stream:  state → entries… → groups → for each group: consumers → pending…
package struct ValueCursor {
    private enum Step {
        case string, state, groups
        case range(start: Int)
        case scan(cursor: String)
        case entries(start: String)
        case consumers(group: [UInt8])
        case pending(group: [UInt8], start: String)
    }

    private let key: [UInt8]
    private let type: ValueType
    /// A stack: the last step is next.
    private var steps: [Step]

    package init(_ key: [UInt8], type: ValueType) {
        (self.key, self.type) = (key, type)
        steps =
            switch type {
            case .string: [.string]
            case .list, .sortedSet: [.range(start: 0)]
            case .hash, .set: [.scan(cursor: "0")]
            case .stream: [.groups, .entries(start: "-"), .state]
            }
    }

    /// No other member may be used afterwards.
    package var isFinished: Bool { steps.isEmpty }

    /// Asks for about `count` elements.
    func request(count: Int) -> RedisRequest {
        switch steps[steps.count - 1] {
        case .string: RedisRequest("GET", data: [key])
        case .range(let start) where type == .list:
            RedisRequest("LRANGE", data: [key], options: ["\(start)", "\(start + count - 1)"])
        case .range(let start):
            RedisRequest("ZRANGE", data: [key], options: ["\(start)", "\(start + count - 1)", "WITHSCORES"])
        case .scan(let cursor):
            RedisRequest(type == .hash ? "HSCAN" : "SSCAN", data: [key], options: [cursor, "COUNT", "\(count)"])
        case .state: RedisRequest("XINFO", "STREAM", data: [key])
        case .entries(let start): RedisRequest("XRANGE", data: [key], options: [start, "+", "COUNT", "\(count)"])
        case .groups: RedisRequest("XINFO", "GROUPS", data: [key])
        case .consumers(let group): RedisRequest("XINFO", "CONSUMERS", data: [key, group])
        case .pending(let group, let start):
            RedisRequest("XPENDING", data: [key, group], options: [start, "+", "\(count)"])
        }
    }

    /// Takes the reply to `request(count:)`. Throws an `ImportError` if the key was deleted or replaced.
    ///
    /// - Parameter now: the Unix milliseconds from which idle times count back.
    package mutating func advance(_ reply: Reply, count: Int, now: Int) throws -> [CollectionPage.Item] {
        if case .error(let text) = reply, ["WRONGTYPE", "NOGROUP", "ERR no such key"].contains(where: text.hasPrefix) {
            throw ImportError.changed
        }
        func time(idle: Reply) throws -> [UInt8] { word(now - min(now, max(0, try idle.asInteger()))) }
        switch steps.removeLast() {
        case .string: return reply == .null ? [] : [[try reply.asBytes()]]
        case .range(let start):
            let items = try elements(reply)
            if items.count >= count { steps.append(.range(start: start + items.count)) }
            return items
        case .scan:
            let parts = try reply.asList(atLeast: 2)
            if case let cursor = try parts[0].asText(), cursor != "0" { steps.append(.scan(cursor: cursor)) }
            return try elements(parts[1])
        case .state: return [try Self.state(reply)]
        case .entries:
            let rows = try reply.asList().map { try $0.asList(atLeast: 2) }
            if let start = try Self.nextID(after: rows, count: count) { steps.append(.entries(start: start)) }
            return try rows.map { try [word("entry"), $0[0].asBytes()] + $0[1].asList().map { try $0.asBytes() } }
        case .groups:
            let groups = try reply.asList().map(Self.group)
            for item in groups { steps += [.pending(group: item[1], start: "-"), .consumers(group: item[1])] }
            return groups
        case .consumers(let group):
            return try reply.asList().map {
                try [word("consumer"), group, $0.field("name").asBytes(), time(idle: $0.field("idle"))]
            }
        case .pending(let group, _):
            let rows = try reply.asList().map { try $0.asList(atLeast: 4) }
            if let start = try Self.nextID(after: rows, count: count) {
                steps.append(.pending(group: group, start: start))
            }
            return try rows.map {
                try [
                    word("pending"), group, $0[1].asBytes(), $0[0].asBytes(), time(idle: $0[2]),
                    word($0[3].asInteger()),
                ]
            }
        }
    }

    private func elements(_ reply: Reply) throws -> [CollectionPage.Item] {
        let (strings, width) = (try reply.asList(), type == .hash || type == .sortedSet ? 2 : 1)
        guard strings.count.isMultiple(of: width) else { throw RedisSourceError.malformed }
        return try stride(from: 0, to: strings.count, by: width).map { start in
            try strings[start..<start + width].map { try $0.asBytes() }
        }
    }

    /// Before version 7, Redis reports neither deletions nor the numbers of added and read entries.
    private static func state(_ info: Reply) throws -> CollectionPage.Item {
        let deleted = (try? info.field("max-deleted-entry-id").asBytes()) ?? word("0-0")
        let added = try (try? info.field("entries-added").asInteger()) ?? info.field("length").asInteger()
        return [word("state"), try info.field("last-generated-id").asBytes(), deleted, word(added)]
    }

    private static func group(_ info: Reply) throws -> CollectionPage.Item {
        let read = (try? info.field("entries-read").asInteger()) ?? -1
        return try [word("group"), info.field("name").asBytes(), info.field("last-delivered-id").asBytes(), word(read)]
    }

    /// The start of the next page, if there is one. Exclusive ranges would need Redis 6.2.
    private static func nextID(after rows: [[Reply]], count: Int) throws -> String? {
        guard rows.count >= count, let last = rows.last else { return nil }
        let parts = try last[0].asText().split(separator: "-").compactMap { UInt64($0) }
        guard parts.count == 2 else { throw RedisSourceError.malformed }
        if parts[1] < .max { return "\(parts[0])-\(parts[1] + 1)" }
        return parts[0] < .max ? "\(parts[0] + 1)-0" : nil
    }
}

extension ImportError {
    static let changed: ImportError = ImportError("it changed during the import; stop the writers and repeat")
}

private func word(_ value: some CustomStringConvertible) -> [UInt8] { Array(value.description.utf8) }
