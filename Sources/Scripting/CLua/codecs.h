// The binary codecs that Redis scripts expect. They allocate only through Lua and take no locks, so a script's limits
// apply to them and may stop them at any point.
#ifndef FLOTILLA_LUA_CODECS_H
#define FLOTILLA_LUA_CODECS_H

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

int flotilla_lua_open_cmsgpack(lua_State *state);
int flotilla_lua_open_struct(lua_State *state);

/// A growing buffer in a userdata. Unlike luaL_Buffer, it leaves the top of the stack to its user.
typedef struct {
    lua_State *state;
    int slot;
    unsigned char *bytes;
    size_t count, capacity;
} output;

static inline output output_open(lua_State *state) {
    enum { INITIAL_BYTES = 64 };
    unsigned char *bytes = lua_newuserdata(state, INITIAL_BYTES);
    return (output){state, lua_gettop(state), bytes, 0, INITIAL_BYTES};
}

/// Appends `count` bytes, which the caller must fill.
static inline unsigned char *output_extend(output *out, size_t count) {
    if (count > out->capacity - out->count) {
        out->capacity = 2 * out->capacity + count;
        out->bytes = memcpy(lua_newuserdata(out->state, out->capacity), out->bytes, out->count);
        lua_replace(out->state, out->slot);
    }
    out->count += count;
    return out->bytes + out->count - count;
}

static inline void output_integer(output *out, uint64_t bits, size_t size, bool is_big_endian) {
    unsigned char *bytes = output_extend(out, size);
    for (size_t index = 0; index < size; index++, bits >>= 8) bytes[is_big_endian ? size - 1 - index : index] = bits;
}

/// Returns the lowest 64 bits.
static inline uint64_t load_integer(const unsigned char *bytes, size_t size, bool is_big_endian) {
    uint64_t bits = 0;
    for (size_t index = 0; index < size; index++) bits = bits << 8 | bytes[is_big_endian ? index : size - 1 - index];
    return bits;
}

static inline int64_t sign_extended(uint64_t bits, size_t size) {
    if (size == 0 || size >= 8) return (int64_t)bits;
    uint64_t sign = UINT64_C(1) << (8 * size - 1);
    return (int64_t)((bits ^ sign) - sign);
}

typedef union {
    float number;
    uint32_t bits;
} binary32;

typedef union {
    double number;
    uint64_t bits;
} binary64;

static inline uint64_t float_bits(double number, size_t size) {
    return size == 4 ? (binary32){.number = (float)number}.bits : (binary64){.number = number}.bits;
}

static inline double float_value(uint64_t bits, size_t size) {
    return size == 4 ? (binary32){.bits = (uint32_t)bits}.number : (binary64){.bits = bits}.number;
}

#endif
