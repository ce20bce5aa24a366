internal import FlotillaCLua
internal import FlotillaDataModel
internal import FlotillaRESP
internal import Keyspace

/// Converts between Lua values and replies, by Redis's rules.
///
/// It uses only raw accessors: a Lua error must never unwind through Swift frames.
struct LuaStack {
    let state: OpaquePointer?

    /// Lua hashes only some bytes of a long string, so pushing many similar ones takes quadratic time.
    private var isWithinLimits: Bool { flotilla_lua_violation(state) == FLOTILLA_LUA_RETURNED }

    func pop() { lua_settop(state, -2) }

    func push(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { lua_pushlstring(state, $0.baseAddress?.assumingMemoryBound(to: CChar.self), $0.count) }
    }

    func push<Item>(list items: [Item], _ pushItem: (Item) -> Void) {
        lua_createtable(state, Int32(items.count), 0)
        for (index, item) in items.enumerated() where isWithinLimits {
            pushItem(item)
            lua_rawseti(state, -2, Int32(index + 1))
        }
    }

    private func push(field: String, _ pushValue: () -> Void) {
        lua_createtable(state, 0, 1)
        lua_pushstring(state, field)
        pushValue()
        lua_rawset(state, -3)
    }

    /// - Parameter version: the protocol that the script has chosen with `redis.setresp`.
    func push(_ reply: RESPValue, version: Int) {
        lua_checkstack(state, 8)
        func push(table values: [RESPValue]) {
            lua_createtable(state, 0, Int32(values.count / 2))
            for index in stride(from: 1, to: values.count, by: 2) where isWithinLimits {
                self.push(values[index - 1], version: version)
                self.push(values[index], version: version)
                lua_rawset(state, -3)
            }
        }
        switch reply.shaped(for: version) {
        case .integer(let number): lua_pushnumber(state, Double(number))
        case .bytes(let bytes): self.push(bytes)
        case .lines(let text): self.push(Array(text.utf8))
        case .text(let text): self.push(field: "ok") { self.push(Array(text.utf8)) }
        case .error(let text): self.push(field: "err") { self.push(Array(text.utf8)) }
        case .double(let number): self.push(field: "double") { lua_pushnumber(state, number) }
        case .boolean(let value): lua_pushboolean(state, value ? 1 : 0)
        case .array(let values), .pairs(let values), .nestedMap(let values):
            self.push(list: values) { self.push($0, version: version) }
        case .map(let values): self.push(field: "map") { push(table: values) }
        case .set(let values): self.push(field: "set") { push(table: values.flatMap { [$0, .boolean(true)] }) }
        case .null, .nullArray, .push, .encoded:
            if version < 3 { lua_pushboolean(state, 0) } else { lua_pushnil(state) }
        }
    }

    /// A string or a number as text.
    func bytes(at index: Int32) -> [UInt8]? {
        if lua_type(state, index) == LUA_TNUMBER { return Array(lua_tonumber(state, index).replyText.utf8) }
        var length: Int = 0
        guard let start = lua_tolstring(state, index, &length) else { return nil }
        return Array(UnsafeRawBufferPointer(start: start, count: length))
    }

    var text: String { String(decoding: (bytes(at: -1) ?? []).prefix(64 << 10), as: UTF8.self) }

    /// Calls `body` with a field of the top table on the stack, if it has this type.
    func field<Value>(_ name: String, _ type: Int32, _ body: () throws -> Value) rethrows -> Value? {
        guard lua_type(state, -1) == LUA_TTABLE else { return nil }
        lua_pushstring(state, name)
        lua_rawget(state, -2)
        defer { pop() }
        return lua_type(state, -1) == type ? try body() : nil
    }

    /// Converts the top value. `bytes` bounds the work for tables that share their elements.
    func reply(version: Int, depth: Int = 0, bytes: inout Int) throws -> Reply {
        let (type, depthMax): (Int32, Int) = (lua_type(state, -1), Reply.depthMax - 2)
        bytes += 8 + (type == LUA_TSTRING ? lua_objlen(state, -1) : 0)
        guard bytes <= Limits.transactionAnswersMax, depth < depthMax, lua_checkstack(state, 8) != 0 else {
            throw CommandRefusal(
                message:
                    "the script's reply exceeded the limit of \(Limits.transactionAnswersMax) bytes or "
                    + "\(depthMax) levels; split or flatten it"
            )
        }
        switch type {
        case LUA_TSTRING: return .bytes(self.bytes(at: -1) ?? [])
        case LUA_TNUMBER: return .integer(Int(exactly: lua_tonumber(state, -1).rounded(.towardZero)) ?? .min)
        case LUA_TBOOLEAN:
            let isTrue: Bool = lua_toboolean(state, -1) != 0
            return version >= 3 ? .boolean(isTrue) : isTrue ? .integer(1) : .null
        case LUA_TTABLE: return try table(version: version, depth: depth + 1, bytes: &bytes)
        default: return .null
        }
    }

    private func table(version: Int, depth: Int, bytes: inout Int) throws -> Reply {
        func take() throws -> Reply {
            defer { pop() }
            return try reply(version: version, depth: depth, bytes: &bytes)
        }
        func entries(_ shape: Reply.Shape) throws -> Reply {
            var items: [Reply] = []
            lua_pushnil(state)
            while lua_next(state, -2) != 0 {
                lua_pushvalue(state, -2)
                items.append(try take())
                if shape == .map { items.append(try take()) } else { pop() }
            }
            return .list(shape, items)
        }
        for name in ["err", "ok"] {
            guard let text = field(name, LUA_TSTRING, { text }) else { continue }
            bytes += text.utf8.count
            return name == "ok" ? .status(text) : .error(text)
        }
        if let number = field("double", LUA_TNUMBER, { lua_tonumber(state, -1) }) { return .double(number) }
        if let map = try field("map", LUA_TTABLE, { try entries(.map) }) { return map }
        if let set = try field("set", LUA_TTABLE, { try entries(.set) }) { return set }
        var items: [Reply] = []
        while true {
            lua_rawgeti(state, -1, Int32(items.count + 1))
            guard lua_type(state, -1) != LUA_TNIL else { break }
            items.append(try take())
        }
        pop()
        return .array(items)
    }
}
