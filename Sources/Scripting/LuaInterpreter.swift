internal import Bytes
internal import FlotillaCLua
package import FlotillaDataModel
package import FlotillaRESP
internal import Glibc
internal import Keyspace

/// Runs scripts in a sandbox, one at a time. Only one thread may use it.
package final class LuaInterpreter: ScriptInterpreter {
    private static let limits: flotilla_lua_limits = flotilla_lua_limits(
        instructions: 100_000_000, bytes: 128 << 20, cpu_milliseconds: 2_000)
    /// A state that holds more after a script is replaced, which also bounds its cache of compiled scripts.
    private static let idleKibibytesMax: Int32 = 16 << 10

    private var lua: OpaquePointer?
    private var host: Host?
    private var failure: (any Error)?
    private var version: Int = 2

    package init() {}

    deinit { close() }

    package func check(_ source: [UInt8]) -> Reply? {
        let reply: Reply =
            (try? enter { $0.push(source) })
            ?? .error("ERR compiling the script exceeded the time or memory limit; shorten it")
        return reply == .null ? nil : reply
    }

    package func run(_ call: ScriptCall, host: @escaping Host) throws -> Reply {
        (self.host, version) = (host, 2)
        defer { self.host = nil }
        return try enter { stack in
            stack.push(call.source)
            stack.push(list: call.keys, stack.push)
            stack.push(list: call.arguments, stack.push)
        }
    }

    package func checkLimits() throws {
        guard let lua else { return }
        let status = flotilla_lua_violation(flotilla_lua_state(lua))
        if status != FLOTILLA_LUA_RETURNED { throw Self.refusal(status) }
    }

    package var cpuMilliseconds: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return UInt64(time.tv_sec * 1_000 + time.tv_nsec / 1_000_000)
    }

    /// Calls the sandbox's entry point, which stays at the bottom of the stack.
    private func enter(_ pushArguments: (LuaStack) -> Void) throws -> Reply {
        if lua == nil { try open() }
        let stack: LuaStack = LuaStack(state: flotilla_lua_state(lua))
        lua_settop(stack.state, 1)
        lua_pushvalue(stack.state, 1)
        flotilla_lua_begin(lua)
        pushArguments(stack)
        let status: flotilla_lua_status = flotilla_lua_call(lua, lua_gettop(stack.state) - 2)
        guard status == FLOTILLA_LUA_RETURNED || status == FLOTILLA_LUA_RAISED else {
            close()
            throw failure.take() ?? Self.refusal(status)
        }
        defer { if lua_gc(stack.state, LUA_GCCOUNT, 0) > Self.idleKibibytesMax { close() } }
        guard status == FLOTILLA_LUA_RETURNED else {
            return .error(stack.field("err", LUA_TSTRING) { stack.text } ?? "ERR \(stack.text)")
        }
        var bytes: Int = 0
        return try stack.reply(version: version, bytes: &bytes)
    }

    private static func refusal(_ status: flotilla_lua_status) -> CommandRefusal {
        .scriptLimit(limit(status))
    }

    private static func limit(_ status: flotilla_lua_status) -> String {
        switch status {
        case FLOTILLA_LUA_INSTRUCTION_LIMIT: "\(limits.instructions) instructions"
        case FLOTILLA_LUA_MEMORY_LIMIT: "\(limits.bytes) bytes of memory"
        default: "\(limits.cpu_milliseconds) ms of CPU time"
        }
    }

    private func open() throws {
        lua = flotilla_lua_open(Self.limits, Unmanaged.passUnretained(self).toOpaque())
        guard lua != nil else {
            throw CommandRefusal(message: "cannot create the CPU timer for scripts; check `ulimit -i`")
        }
        let stack: LuaStack = LuaStack(state: flotilla_lua_state(lua))
        let loaded: Int32 = luaL_loadbuffer(stack.state, sandboxSource, sandboxSource.utf8.count, "=sandbox")
        invariant(loaded == 0, "the sandbox does not compile: \(stack.text)")
        lua_pushcclosure(stack.state, { LuaInterpreter.of($0).call(LuaStack(state: $0)) }, 0)
        lua_pushcclosure(stack.state, { LuaInterpreter.sha1(LuaStack(state: $0)) }, 0)
        lua_pushcclosure(stack.state, { LuaInterpreter.of($0).setVersion(LuaStack(state: $0)) }, 0)
        let started: Int32 = lua_pcall(stack.state, 3, 1, 0)
        invariant(started == 0, "the sandbox does not start: \(stack.text)")
    }

    private func close() { if let lua = lua.take() { flotilla_lua_close(lua) } }

    // MARK: - Functions that scripts call. Each returns its number of results.

    private static func of(_ state: OpaquePointer?) -> LuaInterpreter {
        Unmanaged<LuaInterpreter>.fromOpaque(flotilla_lua_context(state)).takeUnretainedValue()
    }

    private func call(_ stack: LuaStack) -> Int32 {
        do {
            let reply: RESPValue? = try words(on: stack).flatMap { try host?($0) }
            lua_settop(stack.state, 0)
            stack.push(
                reply ?? .error("ERR a command needs a name, and strings or numbers as arguments"), version: version)
            return 1
        } catch {
            failure = error
            flotilla_lua_stop(lua)
            return 0
        }
    }

    private func words(on stack: LuaStack) throws -> [[UInt8]]? {
        var (words, bytes): ([[UInt8]], Int) = ([], 0)
        for index in 0..<lua_gettop(stack.state) {
            guard let word = stack.bytes(at: index + 1) else { return nil }
            words.append(word)
            bytes += word.count
            guard word.count <= Limits.valueBytesMax, bytes <= Limits.transactionPayloadMax else {
                throw CommandRefusal(
                    message: "a command exceeded the limit of \(Limits.valueBytesMax) bytes per argument or "
                        + "\(Limits.transactionPayloadMax) in total; split the data")
            }
        }
        return words.isEmpty ? nil : words
    }

    private static func sha1(_ stack: LuaStack) -> Int32 {
        stack.push(Array(ScriptCache.name(of: stack.bytes(at: 1) ?? []).utf8))
        return 1
    }

    private func setVersion(_ stack: LuaStack) -> Int32 {
        version = lua_tonumber(stack.state, 1) == 3 ? 3 : 2
        return 0
    }
}
