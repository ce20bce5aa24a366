// The `struct` library. Sizes and the default byte order are those of Redis on x86-64, whatever the host.
#include "codecs.h"

enum { INTEGER_BYTES_MAX = 32, DEFAULT_ALIGNMENT = 8 };

typedef enum { SIGNED, UNSIGNED, FLOAT, PADDING, CHARACTERS, TERMINATED } field_kind;

/// A position in a format string, and the field that was read last.
typedef struct {
    lua_State *state;
    const char *rest;
    bool is_big_endian;
    size_t alignment;
    field_kind kind;
    /// 0 for a string of variable length.
    size_t size;
} format;

static format format_open(lua_State *state) {
    return (format){.state = state, .rest = luaL_checkstring(state, 1), .alignment = 1};
}

static size_t read_size(format *form, size_t fallback, int limit) {
    const char *start = form->rest;
    size_t size = 0;
    for (; *form->rest >= '0' && *form->rest <= '9'; form->rest++) {
        size = 10 * size + (*form->rest - '0');
        if (size > (size_t)limit) luaL_error(form->state, "a size in the format exceeds the limit of %d", limit);
    }
    return form->rest == start ? fallback : size;
}

static bool set_field(format *form, field_kind kind, size_t size) {
    form->kind = kind;
    form->size = size;
    return true;
}

/// Returns false at the end of the format.
static bool next_field(format *form) {
    while (*form->rest) {
        char option = *form->rest++;
        field_kind integer = option >= 'a' ? SIGNED : UNSIGNED;
        switch (option) {
        case 'b': case 'B': return set_field(form, integer, 1);
        case 'h': case 'H': return set_field(form, integer, 2);
        case 'l': case 'L': case 'T': return set_field(form, integer, 8);
        case 'i': case 'I': return set_field(form, integer, read_size(form, 4, INTEGER_BYTES_MAX));
        case 'f': return set_field(form, FLOAT, 4);
        case 'd': return set_field(form, FLOAT, 8);
        case 'x': return set_field(form, PADDING, 1);
        case 'c': return set_field(form, CHARACTERS, read_size(form, 1, INT32_MAX));
        case 's': return set_field(form, TERMINATED, 0);
        case '<': case '>': form->is_big_endian = option == '>'; break;
        case ' ': break;
        case '!':
            form->alignment = read_size(form, DEFAULT_ALIGNMENT, INT32_MAX);
            luaL_argcheck(form->state, __builtin_popcountl(form->alignment) == 1, 1, "alignment is not a power of 2");
            break;
        default: luaL_error(form->state, "invalid format option '%c'", option);
        }
    }
    return false;
}

/// The bytes to skip before the field. The masks also reproduce Redis's layout for sizes that are not powers of 2.
static size_t gap(const format *form, size_t offset) {
    if (form->size == 0 || form->kind == CHARACTERS) return 0;
    size_t unit = form->size < form->alignment ? form->size : form->alignment;
    return (unit - (offset & (unit - 1))) & (unit - 1);
}

/// C leaves the conversion undefined outside the 64-bit range.
static uint64_t integer_bits(double number) {
    if (number >= 0) return number < 0x1p64 ? (uint64_t)number : 0;
    return number >= -0x1p63 ? (int64_t)number : INT64_MIN;
}

static void pack_field(const format *form, output *out, int argument) {
    luaL_argcheck(form->state, argument < out->slot, argument, "value expected");
    if (form->kind == CHARACTERS || form->kind == TERMINATED) {
        size_t length;
        const char *text = luaL_checklstring(form->state, argument, &length);
        luaL_argcheck(form->state, length >= form->size, argument, "string too short");
        // Lua ends every string with a zero byte.
        size_t count = form->size ? form->size : length + (form->kind == TERMINATED);
        memcpy(output_extend(out, count), text, count);
        return;
    }
    double number = luaL_checknumber(form->state, argument);
    uint64_t bits = form->kind == FLOAT ? float_bits(number, form->size) : integer_bits(number);
    output_integer(out, bits, form->size, form->is_big_endian);
}

static int pack(lua_State *state) {
    format form = format_open(state);
    output out = output_open(state);
    for (int argument = 2; next_field(&form);) {
        output_integer(&out, 0, form.kind == PADDING ? 1 : gap(&form, out.count), false);
        if (form.kind != PADDING) pack_field(&form, &out, argument++);
    }
    lua_pushlstring(state, (const char *)out.bytes, out.count);
    return 1;
}

static double number_at(const format *form, const char *start) {
    uint64_t bits = load_integer((const unsigned char *)start, form->size, form->is_big_endian);
    if (form->kind == FLOAT) return float_value(bits, form->size);
    return form->kind == SIGNED ? (double)sign_extended(bits, form->size) : (double)bits;
}

/// Returns the values, and the position after them.
static int unpack(lua_State *state) {
    format form = format_open(state);
    size_t length;
    const char *data = luaL_checklstring(state, 2, &length);
    lua_Integer position = luaL_optinteger(state, 3, 1);
    luaL_argcheck(state, position >= 1, 3, "offset must be 1 or greater");
    int arguments = lua_gettop(state);
    size_t offset = position - 1;
    for (; next_field(&form); offset += form.size) {
        luaL_checkstack(state, 2, "too many results");
        if (form.kind == CHARACTERS && form.size == 0) {
            bool has_size = lua_gettop(state) > arguments && lua_isnumber(state, -1);
            luaL_argcheck(state, has_size, 1, "format 'c0' needs a previous size");
            form.size = integer_bits(lua_tonumber(state, -1));
            lua_pop(state, 1);
        }
        offset += gap(&form, offset);
        luaL_argcheck(state, offset <= length && form.size <= length - offset, 2, "data string too short");
        switch (form.kind) {
        case PADDING: break;
        case CHARACTERS: lua_pushlstring(state, data + offset, form.size); break;
        case TERMINATED:
            form.size = strlen(data + offset) + 1;
            luaL_argcheck(state, form.size <= length - offset, 2, "unfinished string in data");
            lua_pushlstring(state, data + offset, form.size - 1);
            break;
        default: lua_pushnumber(state, number_at(&form, data + offset));
        }
    }
    lua_pushnumber(state, offset + 1);
    return lua_gettop(state) - arguments;
}

static int size(lua_State *state) {
    size_t total = 0;
    for (format form = format_open(state); next_field(&form); total += gap(&form, total) + form.size) {
        bool is_variable = form.kind == TERMINATED || (form.kind == CHARACTERS && form.size == 0);
        luaL_argcheck(state, !is_variable, 1, "options 's' and 'c0' have no fixed size");
    }
    lua_pushnumber(state, total);
    return 1;
}

int flotilla_lua_open_struct(lua_State *state) {
    static const luaL_Reg functions[] = {{"pack", pack}, {"unpack", unpack}, {"size", size}, {NULL, NULL}};
    lua_newtable(state);
    luaL_register(state, NULL, functions);
    return 1;
}
