internal import Bytes

/// Every command that a log entry can hold. A new one needs an unused tag and a new cluster version.
enum CommandTable {
    private static let commands: [any DecodableCommand.Type] = [
        GetString.self, SetString.self, AppendString.self, SetRange.self, Increment.self, IncrementDecimal.self,
        DeleteKey.self, ExpireKey.self, RenameKey.self, CopyKey.self, CheckKey.self,
        ListKeys.self, DeletePrefix.self, DeleteRange.self, GetBeforeWrite.self, TypedCommand.self, ScriptCall.self,
        ScriptEffects.self,
    ]

    private static let byTag: [(any DecodableCommand.Type)?] = (0...UInt8.max).map { tag in
        let matches: [any DecodableCommand.Type] = commands.filter { $0.tags.contains(tag) }
        invariant(matches.count <= 1, "command tag \(tag) is used twice")
        return matches.first
    }

    static func decode(from reader: inout ByteReader, isNested: Bool = false) throws(CodingError) -> any KeyCommand {
        let key: [UInt8] = try reader.blob()
        let tag: UInt8 = try reader.byte()
        guard let type = byTag[Int(tag)] else { throw CodingError("transaction") }
        if isNested, type == ScriptEffects.self || type == ScriptCall.self { throw CodingError("script effects") }
        return try type.init(tag: tag, key: key, from: &reader)
    }
}
