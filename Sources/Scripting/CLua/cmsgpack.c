// The `cmsgpack` library: MessagePack without the binary and extension types, as in Redis.
#include "codecs.h"

enum {
    /// Deeper tables become nil, as in Redis. That also ends cycles.
    PACK_DEPTH_MAX = 16,
    /// Bounds the C stack.
    UNPACK_DEPTH_MAX = 1000,
};

enum {
    FIXMAP = 0x80, FIXARRAY = 0x90, FIXSTR = 0xa0, NIL = 0xc0, FALSE = 0xc2, TRUE,
    FLOAT32 = 0xca, FLOAT64, UINT8, UINT16, UINT32, UINT64, INT8, INT16, INT32, INT64,
    STR8 = 0xd9, STR16, STR32, ARRAY16, ARRAY32, MAP16, MAP32, NEGATIVE_FIXINT,
};

static void put(output *out, unsigned char tag, uint64_t bits, size_t size) {
    *output_extend(out, 1) = tag;
    output_integer(out, bits, size, true);
}

/// `tag` has a payload of `size` bytes, and each following tag doubles it. Uses the first that holds `magnitude`.
static void put_shortest(output *out, unsigned char tag, size_t size, uint64_t magnitude, uint64_t bits) {
    for (; size < 8 && magnitude >> 8 * size; size *= 2) tag++;
    put(out, tag, bits, size);
}

static bool is_integer(double number) { return number >= -0x1p63 && number < 0x1p63 && (int64_t)number == number; }

static void pack_number(output *out, double number) {
    if (!is_integer(number)) {
        size_t size = (float)number == number ? 4 : 8;
        put(out, size == 4 ? FLOAT32 : FLOAT64, float_bits(number, size), size);
        return;
    }
    uint64_t bits = (int64_t)number;
    if (number >= 128) {
        put_shortest(out, UINT8, 1, bits, bits);
    } else if (number < -32) {
        put_shortest(out, INT8, 1, ~bits << 1, bits);
    } else {
        put(out, bits, 0, 0);
    }
}

static void pack_string(output *out) {
    size_t count;
    const char *text = lua_tolstring(out->state, -1, &count);
    if (count < 32) {
        put(out, FIXSTR + count, 0, 0);
    } else {
        put_shortest(out, STR8, 1, count, count);
    }
    memcpy(output_extend(out, count), text, count);
}

static void pack_value(output *out, int depth);

/// A table whose keys are exactly 1 to N is an array.
static void pack_table(output *out, int depth) {
    lua_State *state = out->state;
    luaL_checkstack(state, 4, "too many values to pack");
    size_t count = 0;
    double largest = 0;
    bool is_array = true;
    for (lua_pushnil(state); lua_next(state, -2); lua_pop(state, 1), count++) {
        double key = lua_type(state, -2) == LUA_TNUMBER ? lua_tonumber(state, -2) : 0;
        is_array = is_array && key >= 1 && is_integer(key);
        if (key > largest) largest = key;
    }
    is_array = is_array && largest == count;
    if (count < 16) {
        put(out, (is_array ? FIXARRAY : FIXMAP) + count, 0, 0);
    } else {
        put_shortest(out, is_array ? ARRAY16 : MAP16, 2, count, count);
    }
    if (is_array) {
        for (size_t index = 1; index <= count; index++) {
            lua_rawgeti(state, -1, (int)index);
            pack_value(out, depth + 1);
        }
        return;
    }
    for (lua_pushnil(state); lua_next(state, -2);) {
        lua_pushvalue(state, -2);
        pack_value(out, depth + 1);
        pack_value(out, depth + 1);
    }
}

/// Packs and pops the top value.
static void pack_value(output *out, int depth) {
    int type = lua_type(out->state, -1);
    switch (type == LUA_TTABLE && depth == PACK_DEPTH_MAX ? LUA_TNIL : type) {
    case LUA_TBOOLEAN: put(out, lua_toboolean(out->state, -1) ? TRUE : FALSE, 0, 0); break;
    case LUA_TNUMBER: pack_number(out, lua_tonumber(out->state, -1)); break;
    case LUA_TSTRING: pack_string(out); break;
    case LUA_TTABLE: pack_table(out, depth); break;
    default: put(out, NIL, 0, 0);
    }
    lua_pop(out->state, 1);
}

static int pack(lua_State *state) {
    luaL_checkany(state, 1);
    output out = output_open(state);
    for (int index = 1; index < out.slot; index++) {
        lua_pushvalue(state, index);
        pack_value(&out, 0);
    }
    lua_pushlstring(state, (const char *)out.bytes, out.count);
    return 1;
}

typedef struct {
    lua_State *state;
    const unsigned char *next;
    size_t remaining;
} input;

static const unsigned char *take(input *in, size_t count) {
    if (count > in->remaining) luaL_error(in->state, "Missing bytes in input.");
    in->remaining -= count;
    in->next += count;
    return in->next - count;
}

static uint64_t take_integer(input *in, size_t size) { return load_integer(take(in, size), size, true); }
static void unpack_string(input *in, size_t count) { lua_pushlstring(in->state, (const char *)take(in, count), count); }
static void unpack_value(input *in, int depth);

/// The count is untrusted, so the table grows only with the elements that are present.
static void unpack_table(input *in, size_t count, bool is_map, int depth) {
    if (depth == UNPACK_DEPTH_MAX) {
        luaL_error(in->state, "MessagePack is limited to a depth of %d; flatten the value", UNPACK_DEPTH_MAX);
    }
    lua_newtable(in->state);
    for (size_t index = 1; index <= count; index++) {
        if (is_map) {
            unpack_value(in, depth + 1);
        } else {
            lua_pushnumber(in->state, index);
        }
        unpack_value(in, depth + 1);
        lua_rawset(in->state, -3);
    }
}

static void unpack_value(input *in, int depth) {
    lua_State *state = in->state;
    luaL_checkstack(state, 3, "too many values to unpack; use unpack_one or unpack_limit");
    int tag = *take(in, 1);
    switch (tag) {
    case 0 ... FIXMAP - 1:
    case NEGATIVE_FIXINT ... 0xff: lua_pushnumber(state, sign_extended(tag, 1)); break;
    case FIXMAP ... FIXSTR - 1: unpack_table(in, tag & 15, tag < FIXARRAY, depth); break;
    case FIXSTR ... NIL - 1: unpack_string(in, tag - FIXSTR); break;
    case NIL: lua_pushnil(state); break;
    case FALSE ... TRUE: lua_pushboolean(state, tag == TRUE); break;
    case FLOAT32: lua_pushnumber(state, float_value(take_integer(in, 4), 4)); break;
    case FLOAT64: lua_pushnumber(state, float_value(take_integer(in, 8), 8)); break;
    // Values from 2^63 become negative, as in Redis.
    case UINT8 ... UINT64: lua_pushnumber(state, (int64_t)take_integer(in, 1 << (tag - UINT8))); break;
    case INT8 ... INT64: {
        size_t size = 1 << (tag - INT8);
        lua_pushnumber(state, sign_extended(take_integer(in, size), size));
        break;
    }
    case STR8 ... STR32: unpack_string(in, take_integer(in, 1 << (tag - STR8))); break;
    case ARRAY16 ... ARRAY32: unpack_table(in, take_integer(in, 2 << (tag - ARRAY16)), false, depth); break;
    case MAP16 ... MAP32: unpack_table(in, take_integer(in, 2 << (tag - MAP16)), true, depth); break;
    default: luaL_error(state, "Bad data format in input.");
    }
}

/// Returns the next offset, or -1 at the end, and up to `limit` values. If both arguments are 0, it returns all values
/// and no offset.
static int unpack_range(lua_State *state, lua_Integer limit, lua_Integer offset) {
    size_t length;
    const unsigned char *bytes = (const unsigned char *)luaL_checklstring(state, 1, &length);
    if (limit < 0 || offset < 0 || (size_t)offset > length) {
        return luaL_error(state, "the limit must not be negative, and the offset must be within the input");
    }
    bool returns_all = limit == 0 && offset == 0;
    input in = {state, bytes + offset, length - offset};
    int count = 0;
    for (; in.remaining > 0 && (returns_all || count < limit); count++) unpack_value(&in, 0);
    if (returns_all) return count;
    lua_pushinteger(state, in.remaining > 0 ? in.next - bytes : -1);
    lua_insert(state, -1 - count);
    return count + 1;
}

static int unpack(lua_State *state) { return unpack_range(state, 0, 0); }
static int unpack_one(lua_State *state) { return unpack_range(state, 1, luaL_optinteger(state, 2, 0)); }

static int unpack_limit(lua_State *state) {
    return unpack_range(state, luaL_checkinteger(state, 2), luaL_optinteger(state, 3, 0));
}

int flotilla_lua_open_cmsgpack(lua_State *state) {
    static const luaL_Reg functions[] = {
        {"pack", pack}, {"unpack", unpack}, {"unpack_one", unpack_one}, {"unpack_limit", unpack_limit}, {NULL, NULL},
    };
    lua_newtable(state);
    luaL_register(state, NULL, functions);
    return 1;
}
