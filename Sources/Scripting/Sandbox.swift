/// The Lua code that builds the scripts' environment. It receives the host's functions and returns the entry point.
///
/// All scripts share one state, so everything that they can reach must be immutable. Libraries are userdata proxies,
/// because `rawset` would bypass a table's metatable.
let sandboxSource: String = #"""
    local call, sha1hex, setresp = ...
    call, sha1hex, setresp = uninterruptible(call), uninterruptible(sha1hex), uninterruptible(setresp)

    local function read_only() error("Attempt to modify a readonly table", 2) end

    local function proxy(fields)
      local object = newproxy(true)
      local meta = getmetatable(object)
      meta.__index, meta.__newindex, meta.__metatable = fields, read_only, false
      return object
    end

    -- The pattern matcher recurses on the C stack for each item of a pattern.
    for _, name in ipairs {"find", "match", "gmatch", "gfind", "gsub"} do
      local original = string[name]
      string[name] = function(text, pattern, third, fourth)
        if type(pattern) == "string" and #pattern > 4096 and not (name == "find" and fourth) then
          error("a pattern has at most 4096 bytes", 2)
        end
        return original(text, pattern, third, fourth)
      end
    end
    string.dump = nil
    getmetatable("").__metatable = false

    -- The C library's generator takes a lock.
    math.random, math.randomseed = uninterruptible(math.random), uninterruptible(math.randomseed)

    -- Extreme arguments overflow integers in these two C functions.
    local tohex = bit.tohex
    function bit.tohex(number, digits) return tohex(number, math.max(-8, bit.tobit(digits or 8))) end

    local function checked_unpack(list, first, last)
      first, last = tonumber(first or 1), tonumber(last or #list)
      if not (math.abs(first) < 2^29 and math.abs(last) < 2^29) then error("too many results to unpack", 2) end
      return unpack(list, first, last)
    end

    -- cjson allocates outside Lua's limit, so its input is measured first.
    local json_bytes_max, json_depth_max = 8 * 2^20, 1000

    -- An upper bound for the nulls that fill a sparse array.
    local function count_holes(list, sparse)
      local count, largest = 0, 0
      for key in next, list do
        if type(key) ~= "number" then return 0 end
        count, largest = count + 1, math.max(largest, key)
      end
      if sparse.ratio > 0 then largest = math.min(largest, math.max(count * sparse.ratio, sparse.safe)) end
      return math.max(0, largest - count)
    end

    -- `sparse` is nil for the default settings, which allow few holes.
    local function measure(value, size, depth, sparse)
      size = size + (type(value) == "string" and #value or 2)
      if size > json_bytes_max or depth > json_depth_max then
        error("JSON is limited to 8 MiB and a depth of 1000; split or flatten the value", 0)
      end
      if type(value) == "table" then
        if sparse then size = size + #"null," * count_holes(value, sparse) end
        for key, item in next, value do size = measure(item, measure(key, size, depth + 1), depth + 1, sparse) end
      end
      return size
    end

    -- A kept buffer would leak when the state is discarded.
    local new_codec = uninterruptible(function()
      local codec = cjson.new()
      codec.encode_keep_buffer(false)
      return codec
    end)

    -- If true, the next script gets a new cjson with the default settings.
    local json_was_configured = false

    local function new_json()
      local codec, sparse, keeps_buffer = new_codec(), nil, true
      local encode, decode = uninterruptible(codec.encode), limited_decoder(codec.decode)
      local json = {new = new_json, null = cjson.null, _NAME = cjson._NAME, _VERSION = cjson._VERSION}
      function json.encode(value) return measure(value, 0, 0, sparse) and encode(value) end
      function json.decode(text) return measure(text, 0, 0) and decode(text) end

      local settings = {
        encode_number_precision = codec.encode_number_precision,
        encode_invalid_numbers = codec.encode_invalid_numbers, decode_invalid_numbers = codec.decode_invalid_numbers,
      }
      for _, name in ipairs {"encode_max_depth", "decode_max_depth"} do
        settings[name] = function(depth) return codec[name](depth and math.max(0, math.min(depth, json_depth_max))) end
      end
      function settings.encode_sparse_array(...)
        -- A call that fails may still have changed the ratio, so assume the worst until it returns.
        sparse = {ratio = 0}
        local converts, ratio, safe = codec.encode_sparse_array(...)
        sparse = {ratio = ratio, safe = safe}
        return converts, ratio, safe
      end
      function settings.encode_keep_buffer(keeps)
        if keeps ~= nil then keeps_buffer = keeps == true or keeps == "on" end
        return keeps_buffer
      end
      for name, setting in pairs(settings) do
        json[name] = function(...)
          json_was_configured = true
          return setting(...)
        end
      end
      return json
    end
    cjson.encode_keep_buffer(false)

    local redis = {
      pcall = call, sha1hex = sha1hex, setresp = setresp,
      LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
      REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
      REDIS_VERSION = "7.0.15", REDIS_VERSION_NUM = 0x07000f,
    }

    function redis.call(...)
      local reply = call(...)
      if type(reply) == "table" and reply.err then error(reply) end
      return reply
    end

    function redis.error_reply(text)
      text = text:gsub("^%-", "")
      return {err = text:find(" ") and text or "ERR " .. text}
    end

    function redis.status_reply(text) return {ok = text} end
    function redis.replicate_commands() return true end
    function redis.set_repl(mode) if mode ~= redis.REPL_ALL then error("every write is replicated", 2) end end
    -- Messages could hold stored values, which the server never logs.
    function redis.log() end

    local function unwrap(succeeded, ...)
      if not succeeded and type((...)) == "table" and type(rawget((...), "err")) == "string" then
        return false, (...).err
      end
      return succeeded, ...
    end

    local globals = {
      redis = proxy(redis), cjson = proxy(new_json()), unpack = checked_unpack,
      pcall = function(...) return unwrap(pcall(...)) end,
      collectgarbage = function(option) return collectgarbage(option == "count" and option or "collect") end,
    }
    for name in ("string table math bit coroutine cmsgpack struct"):gmatch("%S+") do
      globals[name] = proxy(_G[name])
    end
    for name in ([[assert error getmetatable ipairs next pairs rawequal rawget rawset select setmetatable tonumber
                   tostring type xpcall _VERSION]]):gmatch("%S+") do
      globals[name] = _G[name]
    end
    -- Valkey's name.
    globals.server = globals.redis
    globals._G = proxy(globals)
    setmetatable(globals, {__index = function(_, name)
      error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
    end})

    local environment = setmetatable({}, {__index = globals, __newindex = read_only})
    local compiled = {}

    -- Without `keys`, it only compiles.
    return function(source, keys, arguments)
      local script = compiled[source]
      if not script then
        -- A leading space keeps the loader from treating the source as bytecode.
        local problem
        script, problem = loadstring((source:sub(1, 5) == "#!lua" and "--" or " ") .. source, "@user_script")
        if not script then error("Error compiling script (new function): " .. problem, 0) end
        compiled[source] = setfenv(script, environment)
      end
      if json_was_configured then globals.cjson, json_was_configured = proxy(new_json()), false end
      globals.KEYS, globals.ARGV = keys, arguments
      if keys then return (script()) end
    end
    """#
