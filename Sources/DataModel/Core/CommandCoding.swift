public import Bytes
public import Keyspace

/// The first byte of a command in the log (docs/reference/formats.md). A released tag never changes its meaning.
enum LogTag: UInt8 {
    case read = 0, set = 1, delete = 2, append = 3, overwrite = 4, add = 5, expire = 6
    case renameIfAbsent = 7, rename = 8, copyIfAbsent = 9, copy = 10, addDecimal = 11
    case list = 12, deletePrefix = 13, check = 14, deleteRange = 15
    case readBeforeWrite = 32, typed = 33, scriptCall = 34, scriptEffects = 35, timedScriptEffects = 36
}

extension ByteWriter {
    mutating func tag(_ tag: LogTag, _ argument: [UInt8]? = nil) {
        byte(tag.rawValue)
        if let argument { blob(argument) }
    }
}

extension ByteReader {
    mutating func command(inScript: Bool = false) throws(CodingError) -> any KeyCommand {
        func integer() throws(CodingError) -> Int { Int(clamping: try varint()) }
        let (key, tag) = (try blob(), LogTag(rawValue: try byte()))
        let action: KeyAction
        switch tag {
        case .read, .readBeforeWrite: return GetString(key, guardsNext: tag != .read)
        case .set: action = try .set(value: blob(), if: KeyCondition(from: &self), KeyLifetime(from: &self))
        case .delete: action = try .delete(if: KeyCondition(from: &self))
        case .append: action = try .append(blob())
        case .overwrite: action = try .overwrite(from: integer(), blob())
        case .add: action = try .add(Int64(bitPattern: fixed64()))
        case .expire: action = try .limit(KeyLifetime(from: &self), if: LifetimeCondition(rawValue: byte()))
        case .renameIfAbsent, .rename: action = try .rename(to: blob(), replaces: tag == .rename)
        case .copyIfAbsent, .copy: action = try .copy(to: blob(), replaces: tag == .copy)
        case .addDecimal: action = try .addDecimal(blob())
        case .list: action = try .list(from: blob(), limit: integer())
        case .deletePrefix: action = try .deleteAll(limit: integer())
        case .check: action = try .check(KeyCondition(from: &self), orSkip: integer())
        case .deleteRange: action = try .deleteRange(from: blob(), to: blob(), limit: integer())
        case .typed: return try TypedCommand(from: &self)
        case .scriptCall where !inScript: return try ScriptCall(from: &self)
        case .scriptEffects where !inScript: return try ScriptEffects(key: key, from: &self)
        case .timedScriptEffects where !inScript: return try ScriptEffects(key: key, time: varint(), from: &self)
        case .scriptCall, .scriptEffects, .timedScriptEffects, nil: throw CodingError("transaction")
        }
        return KeyStep(key, action)
    }
}

extension KeyStep {
    public func encode(to writer: inout ByteWriter) {
        switch action {
        case .read: writer.tag(.read)
        case .set(let value, let condition, let lifetime):
            writer.tag(.set, value)
            condition.encode(to: &writer)
            lifetime.encode(to: &writer)
        case .delete(let condition):
            writer.tag(.delete)
            condition.encode(to: &writer)
        case .append(let suffix): writer.tag(.append, suffix)
        case .overwrite(let offset, let bytes):
            writer.tag(.overwrite)
            writer.varint(UInt64(clamping: offset))
            writer.blob(bytes)
        case .add(let amount):
            writer.tag(.add)
            writer.fixed64(UInt64(bitPattern: amount))
        case .addDecimal(let amount): writer.tag(.addDecimal, amount)
        case .limit(let lifetime, let condition):
            writer.tag(.expire)
            lifetime.encode(to: &writer)
            writer.byte(condition.rawValue)
        case .rename(let target, let replaces): writer.tag(replaces ? .rename : .renameIfAbsent, target)
        case .copy(let target, let replaces): writer.tag(replaces ? .copy : .copyIfAbsent, target)
        case .list(let start, let limit):
            writer.tag(.list, start)
            writer.varint(limit)
        case .deleteAll(let limit):
            writer.tag(.deletePrefix)
            writer.varint(limit)
        case .deleteRange(let start, let end, let limit):
            writer.tag(.deleteRange, start)
            writer.blob(end)
            writer.varint(limit)
        case .check(let condition, let skipped):
            writer.tag(.check)
            condition.encode(to: &writer)
            writer.varint(UInt64(clamping: skipped))
        }
    }
}

extension KeyCondition {
    func encode(to writer: inout ByteWriter) {
        switch self {
        case .always: writer.byte(0)
        case .absent: writer.byte(1)
        case .present: writer.byte(2)
        case .equal(let value):
            writer.byte(3)
            writer.blob(value)
        case .unchanged(let value, let end):
            writer.byte(4)
            writer.blob(value)
            writer.optional(end) { $0.varint($1) }
        case .version(let version):
            writer.byte(5)
            writer.varint(version)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        switch try reader.byte() {
        case 0: self = .always
        case 1: self = .absent
        case 2: self = .present
        case 3: self = .equal(try reader.blob())
        case 4:
            let value = try reader.blob()
            self = .unchanged(value, end: try reader.optional { (reader) throws(CodingError) in try reader.varint() })
        case 5: self = .version(try reader.varint())
        default: throw CodingError("transaction")
        }
    }
}

extension KeyLifetime {
    package func encode(to writer: inout ByteWriter) {
        switch self {
        case .endless: writer.byte(0)
        case .kept: writer.byte(1)
        case .lasts(let time):
            writer.byte(2)
            writer.varint(time)
        case .until(let end):
            writer.byte(3)
            writer.varint(end)
        }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        switch try reader.byte() {
        case 0: self = .endless
        case 1: self = .kept
        case 2: self = .lasts(try reader.varint())
        case 3: self = .until(try reader.varint())
        default: throw CodingError("transaction")
        }
    }
}
