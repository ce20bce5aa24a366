"""Compares cmsgpack, struct, cjson's settings and script flags with redis-server."""

import os
import random

from checks import check
from harness import require
from managed_cluster import one_host
from redis_checks import Line
from redis_differential_checks import standalone_redis

# Replies drop fractions, nils and maps, so the results are packed.
EXPRESSIONS = r"""cmsgpack.pack()
{}, 0.5, 0.1, 1/0, cjson.null, nil, type, {[2] = 1}, {[1.5] = 1}, {1, a = 2}
('x'):rep(31), ('x'):rep(32), ('x'):rep(256), cmsgpack.unpack(cmsgpack.pack(('x'):rep(65536)))
(function() local t = {} t[1] = t return t end)()
(function() local t = {} for i = 1, 65536 do t[i] = i end return cmsgpack.unpack(cmsgpack.pack(t)) end)()
cmsgpack.unpack('\221\255\255\255\255')
cmsgpack.unpack('\129\192\1')
struct.unpack('bc0s', '\2abcd\0')
struct.unpack('c0', 'abc', 1)
struct.pack('i33', 1)
struct.pack('!3i', 1)
struct.pack('bb', 1)
struct.size('c99999999999')
cjson.encode_sparse_array()
cjson.encode_max_depth(), cjson.decode_max_depth(), cjson.encode_number_precision(), cjson.encode_keep_buffer()
json.encode({[20] = 1})
json.encode_sparse_array(true), json.encode({[1e9] = 1})
json.encode_sparse_array(false, 0), json.encode({[20] = 1})
json.encode_number_precision(3), json.encode(math.pi), cjson.encode(math.pi)
json.encode_number_precision(0)
json.encode_max_depth(1), json.encode({{}})
json.decode_max_depth(1), json.decode('[[]]')
json.decode_max_depth(2), json.decode('[[]]')
json.encode_invalid_numbers('null'), json.encode(1/0)
json.decode_invalid_numbers(false), json.decode('0x10')
json.encode_keep_buffer(false), json.encode_keep_buffer('on')""".split("\n")
HEADERS = [
    "lua", "lua flags=", "lua flags=no-write", "lua flags=no-writes", "lua flags=no-writes,", "lua flags=no-writes\r",
    "lua flags=xno-writes", "lua flags=allow-oom,allow-stale flags=no-cluster,allow-cross-slot-keys", "lua name=a",
    'lua "flags=no-writes"', "lua no-writes", "luax", " lua", "",
]
# Damaged input can make a table a map key, and the order of that map then depends on addresses.
SORTED = """local function sorted(value)
  if type(value) ~= 'table' then return cmsgpack.pack(value) end
  local entries = {}
  for key, item in pairs(value) do entries[#entries + 1] = sorted(key) .. sorted(item) end
  table.sort(entries)
  return cmsgpack.pack(entries)
end
return sorted({cmsgpack[ARGV[1]](unpack(ARGV, 2))})"""
FIELDS = [*"bBhHlLTiIfdxs<>! ", "i3", "I5", "i8", "I12", "c0", "c2", "!2", "!4"]


def number(rng):
    return f"{rng.choice('- ')}2^{rng.randrange(63)} + {rng.choice([-1, 0, 1, 0.5, 0.1])}"


def value(rng, depth=0):
    kind = rng.randrange(5 if depth < 2 else 3)
    if kind < 3:
        return [number(rng), rng.choice(["true", "false"]), f"('x'):rep({rng.randrange(40)})"][kind]
    indexes = range(rng.choice([0, 1, 3, 15, 16]))
    return "{" + ",".join((f"k{index} = " if kind == 4 else "") + value(rng, depth + 1) for index in indexes) + "}"


def compare_libraries(theirs, ours):
    def compare(*words):
        expected, found = theirs.ask(*words), ours.ask(*words)
        agree = expected == found or expected[:4] == found[:4] == b"-ERR"
        require(agree, f"{words!r:.600}: Redis {expected!r:.200}, Flotilla {found!r:.200}")
        return expected[1:]

    def evaluate(expression, *arguments):
        return compare("EVAL", f"local json = cjson.new() return cmsgpack.pack({expression})", 0, *arguments)

    for expression in EXPRESSIONS:
        evaluate(expression)
    for seed in range(150 * int(os.environ.get("FLOTILLA_SEEDS", 1))):
        rng = random.Random(seed)
        packed = bytearray(evaluate(f"{value(rng)}, {value(rng)}"))
        evaluate("cmsgpack.unpack(ARGV[1])", bytes(packed))
        packed[rng.randrange(len(packed))] = rng.randrange(256)
        function = rng.choice(["unpack", "unpack_one", "unpack_limit"])
        compare("EVAL", SORTED, 0, function, bytes(packed), rng.randrange(3), rng.randrange(-1, 4))
        form = "".join(rng.choices(FIELDS, k=4))
        evaluate(f"struct.pack('{form}', {', '.join(number(rng) for _ in range(4))})")
        evaluate("struct.size(ARGV[1])", form)
        evaluate("struct.unpack(unpack(ARGV))", form, rng.randbytes(rng.randrange(40)) + b"\0", rng.randrange(6))
    for header in HEADERS:
        source = f"#!{header}\nreturn redis.call('incr', KEYS[1])"
        compare("EVAL", source, 1, "writes")
        compare("SCRIPT", "LOAD", source)
        compare("GET", "writes")
    compare("EVAL", "#!lua", 0)


@check(["rocksdb"])
def redis_lua_libraries_and_flags_match_redis(engine):
    """FLOTILLA_SEEDS multiplies the number of random cases."""
    with (
        one_host(engine).up() as cluster,
        standalone_redis(cluster.path) as port,
        Line(port, 60) as theirs,
        Line(cluster.host.resp_port, 60) as ours,
    ):
        compare_libraries(theirs, ours)
