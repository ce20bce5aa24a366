import FlotillaAuth
import FlotillaDataModel
import FlotillaRESP
import FlotillaScripting
import FlotillaTestTraits
import Testing

private let doubling = "local t = {} for i = 1, 60 do t = {t, t} end "

@Suite(.serialized) struct LuaInterpreterTests {
    /// Runs scripts with one interpreter, and applies their effects as a replica does.
    private func run(_ sources: String..., isReadOnly: Bool = false) throws -> [Reply] {
        let (lua, rows) = (LuaInterpreter(), BufferedRows(over: nil, time: 1_000))
        let open = Authorizer(
            AuthPolicy(), isConfirmed: true, listener: .init(requiresTLS: false, allowsAnonymous: true))
        let rights = try open.keyRights(of: .anonymous)
        return try sources.map { source in
            let call = ScriptCall(
                source: Array(source.utf8), keys: [[0x6b]], arguments: [[0, 0xff]],
                keyPrefix: RedisDatabase.standalone[0].prefix, isReadOnly: isReadOnly)
            let recorder = ScriptRecorder(BufferedRows(over: rows, time: rows.now), interruption: lua.checkLimits)
            let run = try recorder.run(Transaction([call])) {
                let session = ScriptSession($0, recorder, rights: rights, reportedTime: rows.now, seed: 1)
                return try session.finish(try lua.run($0, host: session.execute))
            }
            let execution = try run.effects.execute(on: rows, version: 1, isLogged: true)
            rows.store(execution.keys, execution.rows)
            return execution.outcome.answers[0].reply
        }
    }

    private func error(_ reply: Reply?) -> String { if case .error(let text)? = reply { text } else { "" } }

    @Test(arguments: [
        ("return {KEYS[1], ARGV[1], nil, 5}", Reply.array([.bytes([0x6b]), .bytes([0, 0xff])])),
        ("return {-3.99, true, false}", .array([.integer(-3), .integer(1), .null])),
        ("redis.setresp(3) return false", .boolean(false)),
        ("return redis.call('set', 'k', 1)", .ok),
        ("return server == redis and server.call('incrby', 'k', 2)", .integer(2)),
        ("return redis.call('get', 'k') == false", .integer(1)),
        ("redis.call('set', 'k', 1) return redis.pcall('lpop', 'k')", .wrongType),
        ("redis.call('set', 'k', 1, 'ex', 50) return redis.call('ttl', 'k')", .integer(50)),
    ]) func valuesAreConverted(source: String, expected: Reply) throws { #expect(try run(source) == [expected]) }

    @Test(
        arguments:
            "os io require package debug dofile loadfile load loadstring getfenv setfenv newproxy print string.dump"
            .split(separator: " ").map { "assert(\($0))" } + [
                "getmetatable('').__index.len = nil", doubling + "cjson.encode(t)", "unpack({}, -2^31, 2^31 - 1)",
                "leaked = 1", "string.len = nil", "cmsgpack.pack = nil", "struct.pack = nil",
                #"cmsgpack.unpack(('\145'):rep(1e5))"#, #"cmsgpack.unpack(('\1'):rep(1e5))"#,
                "cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e6))",
                "cjson.encode_sparse_array(false, 0) cjson.encode({{[2^30] = 1}})",
                "cjson.encode_sparse_array(true, 2, 2^30) cjson.encode({[2^30] = 1})",
                "pcall(cjson.encode_sparse_array, false, 0, -1) cjson.encode({[2^30] = 1})",
            ])
    func theSandboxRefuses(source: String) throws {
        let replies = try run(source, "return ('abc'):len()")
        #expect(error(replies[0]).hasPrefix("ERR") && replies[1] == .integer(3))
    }

    @Test func jsonSettingsEndWithTheirScript() throws {
        let (configure, encode) = ("cjson.encode_number_precision(2) ", "return cjson.encode(1.125)")
        let replies = try run(configure + encode, configure + "error('failed')", encode)
        #expect(replies[0] == .bytes(Array("1.1".utf8)) && replies[2] == .bytes(Array("1.125".utf8)))
    }

    @Test(arguments: 1...4) func theBinaryDecodersSurviveRandomInput(seed: Int) throws {
        let source = """
            local state, decoded = \(seed), 0
            local function random(bound) state = state * 16807 % 2147483647 return state % bound end
            local function mutate(text, first, count)
              local at = random(#text)
              return text:sub(1, at) .. string.char(first + random(count)) .. text:sub(at + 1 + random(3))
            end
            local valid = cmsgpack.pack(3, {1, -200, 0.1, 2^40, {a = {true}}}, ('x'):rep(40))
            for _ = 1, 5000 do
              local data = mutate(mutate(valid, 0, 256), 192, 32)
              if pcall(cmsgpack.unpack_limit, data, random(4), random(4)) then decoded = decoded + 1 end
              pcall(struct.unpack, mutate('bc0!4>i3dsc2', 32, 90), data, random(4))
            end
            return decoded > 0 and decoded < 5000
            """
        #expect(try run(source) == [.integer(1)])
    }

    @Test func onlyValidSourceTextCompiles() {
        let lua = LuaInterpreter()
        #expect(lua.check(Array("error('not run')".utf8)) == nil)
        for source in ["return (", "\u{1b}LuaQ"] {
            #expect(error(lua.check(Array(source.utf8))).hasPrefix("ERR Error compiling"))
        }
    }

    @Test(arguments: [
        ("while true do pcall(function() while true do end end) end", "limit of"),
        ("pcall(string.rep, ('x'):rep(2^20), 2^10)", "bytes of memory"),
        ("return ('a'):rep(99):find(('a*'):rep(30) .. 'b')", "CPU time"),
        ("redis.call('set', 'big', ('x'):rep(2^20):rep(9))", "8388608 bytes"),
        ("local v = ('x'):rep(2^20) for i = 1, 20 do redis.call('set', 'big', v) end", "log entry"),
        ("local t = ('x'):rep(2^20) for i = 1, 12 do t = {t, t} end pcall(cmsgpack.pack, t)", "limit of"),
        (doubling + "return t", "reply exceeded"),
        ("local t = {} t[1] = t return t", "levels"),
    ]) func aScriptOverALimitChangesAndPublishesNothing(source: String, limit: String) throws {
        let replies = try run(
            "redis.call('set', 'partial', 1) redis.call('publish', 'events', 0) " + source,
            "return redis.call('exists', 'partial', 'big')")
        #expect(error(replies[0]).contains(limit) && error(replies[0]).hasSuffix("changed nothing"))
        #expect(error(replies[0]).contains("; split "))
        #expect(replies[1] == .integer(0))
    }

    @Test(arguments: ["'set', 'k', 1", "'copy', 'k', 'other'", "'sort', 'k', 'store', 'other'", "'publish', 'c', 1"])
    func aReadOnlyScriptCannotWrite(command: String) throws {
        #expect(error(try run("return redis.call(\(command))", isReadOnly: true)[0]).contains("read-only"))
    }

    /// The strings differ only in bytes that Lua does not hash.
    @Test(.optimizedOnly, arguments: ["return #ARGV", "return #redis.call('lrange')", "return #cjson.decode(ARGV[1])"])
    func theCPULimitHoldsForCollidingStrings(source: String) {
        let items = (0..<60_000).map { Array(("-\(10_000 + $0)".map { "\($0)---" }.joined() + "-").utf8) }
            .map { $0 + repeatElement(0x2d, count: 124 - $0.count) }
        let json = Array("[\"".utf8) + items.joined(separator: Array("\",\"".utf8)) + Array("\"]".utf8)
        let call = ScriptCall(
            source: Array(source.utf8), keys: [], arguments: source == "return #ARGV" ? items : [json], keyPrefix: [],
            isReadOnly: false)
        let lua = LuaInterpreter()
        let start = lua.cpuMilliseconds
        let refusal = #expect(throws: CommandRefusal.self) {
            try lua.run(call) { _ in .array(items.map { .bytes($0) }) }
        }
        // The limit and this bound use the same CPU clock, so the machine's speed and load do not matter.
        #expect(refusal?.message.contains("CPU time") == true && lua.cpuMilliseconds - start < 4_000)
    }

    @Test func aFullCacheKeepsTheScriptsInUse() {
        let cache = ScriptCache()
        let sources = (0..<40).map { [UInt8](repeating: $0, count: ScriptCall.sourceBytesMax) }
        let names = sources.map(ScriptCache.name)
        for source in sources {
            cache.insert(source)
            _ = cache.source(named: names[0])
        }
        #expect([0, 1, 39].map { cache.source(named: names[$0])?.first } == [0, nil, 39])
    }
}
