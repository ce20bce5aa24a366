internal import Keyspace

enum HyperLogLogCommands {
    static let all: [CommandSpec] = [
        CommandSpec("pfadd", -2, .v4, .add, flags: [.fast], "Adds elements to a HyperLogLog.", add),
        CommandSpec("pfcount", -2, .v4, .read, keys: .all, "Estimates the number of distinct elements.", count),
        CommandSpec(
            "pfmerge", -2, .v4, .add, keys: .all, access: [[.reads, .writes], .reads],
            "Merges HyperLogLogs into the first one."
        ) { call in
            try store(union(call), at: call.command.key, call)
            return .ok
        },
    ]

    /// The charge for visiting all registers, in bytes of work.
    private static let passCost: Int = HyperLogLog.registerCount / 2

    private static func add(_ call: Call) throws -> Reply {
        let key = try call.next()
        let stored = try load(key, call)
        var (sketch, isChanged) = (stored ?? HyperLogLog(), stored == nil)
        for element in try call.rest() {
            try call.rows.budget.charge(work: element.count)
            if sketch.insert(element) { isChanged = true }
        }
        if isChanged { try store(sketch, at: key, call) }
        return .flag(isChanged)
    }

    /// Redis also caches the count in the value. That would turn this read into a log entry.
    private static func count(_ call: Call) throws -> Reply {
        guard call.remaining == 1 else { return .integer(try union(call).estimate) }
        guard let sketch = try load(call.next(), call) else { return .integer(0) }
        if sketch.isDense { try call.rows.budget.charge(work: passCost) }
        return .integer(sketch.cachedCount ?? sketch.estimate)
    }

    private static func union(_ call: Call) throws -> HyperLogLog {
        var union = try load(call.next(), call) ?? HyperLogLog()
        try call.rows.budget.charge(work: passCost)
        for key in try call.rest() {
            guard let sketch = try load(key, call) else { continue }
            try call.rows.budget.charge(work: passCost)
            union.formUnion(sketch)
        }
        return union
    }

    private static func load(_ key: [UInt8], _ call: Call) throws -> HyperLogLog? {
        guard let record = try call.record(key) else { return nil }
        guard record.type == .string else { throw ReplyError.wrongType }
        try call.rows.budget.charge(work: HyperLogLog.decodingCost(of: record.value))
        return try HyperLogLog(decoding: record.value)
    }

    private static func store(_ sketch: consuming HyperLogLog, at key: [UInt8], _ call: Call) throws {
        let value = sketch.encode()
        _ = try call.rows.update(key, event: "pfadd") { record in
            record = KeyRecord(value: value, end: record?.end)
            return .done(true)
        }
    }
}
