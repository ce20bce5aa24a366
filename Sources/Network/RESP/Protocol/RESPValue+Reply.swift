internal import FlotillaDataModel

extension RESPValue {
    /// An error may quote the client's input, so a long one is cut.
    package init(_ error: any Error) {
        let text = (error as? ReplyError)?.text ?? "ERR \(error)"
        self = .error(text.utf8.count > 1_024 ? String(text.prefix(256)) + "…" : text)
    }

    init(_ reply: Reply, in database: RedisDatabase) {
        switch reply {
        case .null: self = .null
        case .nullArray: self = .nullArray
        case .status(let text): self = .text(text)
        case .error(let text): self = .error(text)
        case .integer(let number): self = .integer(number)
        case .double(let number): self = .double(number)
        case .boolean(let value): self = .boolean(value)
        case .bytes(let bytes): self = .bytes(bytes)
        case .key(let key): self = .bytes(database.clientKey(key))
        case .list(let shape, let items):
            let values: [RESPValue] = items.map { RESPValue($0, in: database) }
            switch shape {
            case .array: self = .array(values)
            case .set: self = .set(values)
            case .map: self = .map(values)
            case .pairs: self = .pairs(values)
            case .nestedMap: self = .nestedMap(values)
            case .pending: self = .nullArray
            case .withMessages: self = values.first ?? .null
            }
        }
    }

    /// Converts the outermost value to a type that the protocol version has.
    package func shaped(for version: Int) -> RESPValue {
        func nested(_ values: [RESPValue]) -> RESPValue {
            .array(stride(from: 1, to: values.count, by: 2).map { .array([values[$0 - 1], values[$0]]) })
        }
        switch (self, version >= 3) {
        case (.double(let number), false): return .string(number.replyText)
        case (.boolean(let value), false): return .flag(value)
        case (.pairs(let values), false), (.map(let values), false), (.set(let values), false): return .array(values)
        case (.pairs(let values), true), (.nestedMap(let values), false): return nested(values)
        case (.nestedMap(let values), true): return .map(values)
        default: return self
        }
    }
}
