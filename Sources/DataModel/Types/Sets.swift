internal import Keyspace

final class SetValue: MemberTable {
    override class var type: ValueType { .set }

    /// Like Redis, it lists a set of integers in numeric order.
    override func ordered(_ entries: [Entry]) -> [Entry] {
        let numbers: [Int64] = entries.compactMap { Int64(decimal: $0.member) }
        guard numbers.count == entries.count else { return super.ordered(entries) }
        return numbers.indices.sorted { numbers[$0] < numbers[$1] }.map { entries[$0] }
    }
}

enum SetCommands {
    static let all: [CommandSpec] = members + SetAlgebra.setCommands

    private static let members: [CommandSpec] = [
        CommandSpec("sadd", -3, .v3, .add, flags: [.fast], "Adds members to a set.") { call in
            let set: SetValue = try call.open()
            return .integer(try call.rest().count { try set.insert($0) })
        },
        CommandSpec("srem", -3, .v3, .remove, flags: [.fast], "Removes members.") { try SetValue.removeMembers($0) },
        CommandSpec("scard", 2, .v3, .read, flags: [.fast], "Returns the number of members.") {
            try SetValue.length($0)
        },
        CommandSpec("sismember", 3, .v3, .read, flags: [.fast], "Tests whether a member exists.") {
            try contains($0).first ?? .null
        },
        CommandSpec("smismember", -3, .v3, .read, "Tests whether several members exist.") { .array(try contains($0)) },
        CommandSpec("smembers", 2, .v3, .read, "Returns all members.") {
            .strings(try ($0.open() as SetValue).all().map { $0.member }, as: .set)
        },
        CommandSpec(
            "smove", 4, .v3, .update, keys: .two, access: CommandSpec.moveAccess, "Moves a member to another set.", move
        ),
        CommandSpec("spop", -2, .v3, .pop, flags: [.random], pops: .set, "Removes and returns random members.", pop),
        CommandSpec("srandmember", -2, .v3, .read, flags: [.random], "Returns random members.") {
            try SetValue.randomMembers($0, payloadOption: nil)
        },
        CommandSpec("sscan", -3, .v3, .read, "Iterates over a set.") { try SetValue.scan($0) },
    ]

    private static func contains(_ call: Call) throws -> [Reply] {
        let set: SetValue = try call.open()
        return try call.rest().map { .flag(try set.payload(of: $0) != nil) }
    }

    private static func move(_ call: Call) throws -> Reply {
        let source: SetValue = try call.open()
        guard source.exists else { return .integer(0) }
        let (target, member): (SetValue, [UInt8]) = (try call.open(), try call.next())
        guard source.key != target.key else { return .flag(try source.payload(of: member) != nil) }
        guard try source.remove(member) else { return .integer(0) }
        try target.insert(member)
        call.setEvents([("srem", source), ("sadd", target)])
        return .integer(1)
    }

    private static func pop(_ call: Call) throws -> Reply {
        let (key, count): ([UInt8], Int?) = (try call.next(), try call.popCount())
        let set: SetValue = try call.open(key)
        let members: [[UInt8]] = try set.sample(count ?? 1, using: &call.random).map { $0.member }
        for member in members { try set.remove(member) }
        return count == nil ? .optional(members.first) : .strings(members, as: .set)
    }
}
