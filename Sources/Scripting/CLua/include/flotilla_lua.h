#ifndef FLOTILLA_LUA_H
#define FLOTILLA_LUA_H

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <stddef.h>

/// A Lua state with resource limits. Only the thread that opened it may use it.
typedef struct flotilla_lua flotilla_lua;

typedef struct {
    long instructions;
    size_t bytes;
    long cpu_milliseconds;
} flotilla_lua_limits;

/// After any status but the first two, the state can only be closed.
typedef enum {
    FLOTILLA_LUA_RETURNED,
    FLOTILLA_LUA_RAISED,
    FLOTILLA_LUA_INSTRUCTION_LIMIT,
    FLOTILLA_LUA_MEMORY_LIMIT,
    FLOTILLA_LUA_TIME_LIMIT,
    FLOTILLA_LUA_STOPPED,
} flotilla_lua_status;

/// Opens base, string, table, math, bit, cjson, cmsgpack and struct. Returns NULL and sets errno on failure.
///
/// The global `uninterruptible(f)` wraps a C function that holds locks or memory outside Lua, or is written in Swift.
/// Limits take effect only after it has returned. `limited_decoder(f)` wraps cjson.decode, which a limit can stop.
flotilla_lua *flotilla_lua_open(flotilla_lua_limits limits, void *context);
void flotilla_lua_close(flotilla_lua *lua);

lua_State *flotilla_lua_state(flotilla_lua *lua);
void *flotilla_lua_context(lua_State *state);

/// Starts counting. Then push the arguments, and call flotilla_lua_call.
void flotilla_lua_begin(flotilla_lua *lua);

/// The limit that the running script has exceeded, or FLOTILLA_LUA_RETURNED. Long uninterruptible work must poll it.
flotilla_lua_status flotilla_lua_violation(lua_State *state);

/// Like lua_pcall with one result, under the limits. The script cannot catch a violation.
flotilla_lua_status flotilla_lua_call(flotilla_lua *lua, int arguments);

/// Ends the script when the current uninterruptible function returns.
void flotilla_lua_stop(flotilla_lua *lua);

#endif
