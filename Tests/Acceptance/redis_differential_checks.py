"""Seeded random commands on all types must get the same replies from Flotilla and from redis-server."""

import contextlib
import math
import os
import random
import re
import subprocess

from checks import check
from harness import MIXED, free_ports, require, wait_for
from managed_cluster import one_host
from redis_checks import Line, can_connect
from redis_versions import is_redis_7, version_independent, without_changed_fields

# Lower-case words are drawn from VALUES. [x] is optional, and a|b is a choice.
TEMPLATES = {
    "string": """SET k v [NX|XX] [GET], GET k, APPEND k v, INCR k, STRLEN k, GETDEL k, GETSET k v, GETEX k PERSIST,
        MGET k k, MSETNX k v k v, GETRANGE k n n, SETRANGE k n v, SETBIT k offset 0|1, GETBIT k offset, BITCOUNT k,
        BITCOUNT k i i [BIT|BYTE], BITPOS k 0|1 [i], BITPOS k 0|1 i i [BIT], BITOP AND|OR|XOR k k [k], BITOP NOT k k,
        BITFIELD k [OVERFLOW SAT|FAIL|WRAP] SET|INCRBY width offset amount [GET width #2],
        BITFIELD_RO k GET width offset""",
    "hash": """HSET k m v [m v], HMSET k m v m v, HSETNX k m v, HGET k m, HMGET k m m, HDEL k m [m], HEXISTS k m,
        HLEN k, HSTRLEN k m, HKEYS k, HVALS k, HGETALL k, HINCRBY k m amount, HINCRBYFLOAT k F score,
        HRANDFIELD k, HRANDFIELD k i [WITHVALUES], HSCAN k 0 COUNT 999 [MATCH A*|*B]""",
    "list": """LPUSH k m [m m], RPUSH k m m m m, RPUSH k many, LPUSHX k m, RPUSHX k m m, LPOP k [n], RPOP k [n], LLEN k,
        LINDEX k i, LSET k i m, LRANGE k i i, LTRIM k i i, LINSERT k BEFORE|AFTER m m, LREM k i m, RPOPLPUSH k k,
        LPOS k m [RANK i] [COUNT n] [MAXLEN n], LMOVE k k side side, LMPOP 2 k k side [COUNT n], BLPOP k k 1,
        BRPOP k 1, BLMOVE k k side side 1, BRPOPLPUSH k k 1, BLMPOP 1 2 k k side,
        SORT k [ALPHA] [DESC] [LIMIT i i] [STORE k], SORT_RO k ALPHA""",
    "set": """SADD k m m [m], SADD k many, SREM k m [m], SCARD k, SISMEMBER k m, SMISMEMBER k m m, SMEMBERS k,
        SMOVE k k m, SPOP k [n], SRANDMEMBER k [i], SSCAN k 0 COUNT 999, SUNION|SINTER|SDIFF k k [k],
        SUNIONSTORE|SINTERSTORE|SDIFFSTORE k k [k], SINTERCARD 2 k k [LIMIT n]""",
    "zset": """ZADD k score m score m score m, ZADD k 1 m 1 m 1 m, ZADD k [NX|XX] [GT|LT] [CH] [INCR] score m,
        ZINCRBY k score m, ZREM k m [m], ZCARD k, ZSCORE k m, ZMSCORE k m m, ZRANK|ZREVRANK k m, ZCOUNT k end end,
        ZRANGE k i i [REV] [WITHSCORES], ZREVRANGE k i i, ZRANGE k end end BYSCORE [REV] [LIMIT i i] [WITHSCORES],
        ZRANGEBYSCORE|ZREVRANGEBYSCORE k end end [WITHSCORES] [LIMIT n i], ZRANGESTORE k k i i [BYSCORE] [REV],
        ZREMRANGEBYRANK k i i, ZREMRANGEBYSCORE k end end, ZPOPMIN|ZPOPMAX k [n], BZPOPMIN|BZPOPMAX k k 1,
        ZMPOP 2 k k MIN|MAX [COUNT n], BZMPOP 1 1 k MIN|MAX, ZRANDMEMBER k, ZRANDMEMBER k i [WITHSCORES],
        ZUNION|ZINTER 2 k k [WEIGHTS 2|-1|0 3|0.5|0] [AGGREGATE SUM|MIN|MAX] [WITHSCORES], ZDIFF 2 k k [WITHSCORES],
        ZUNIONSTORE|ZINTERSTORE|ZDIFFSTORE k 2 k k, ZINTERCARD 2 k k [LIMIT n], ZSCAN k 0 COUNT 999,
        ZADD LEX 0 m 0 m 0 m, ZRANGEBYLEX|ZREVRANGEBYLEX LEX name name [LIMIT n i], ZLEXCOUNT LEX name name,
        ZRANGE LEX name name BYLEX [REV], ZREMRANGEBYLEX LEX name name""",
    "stream": """XADD k next m v, XADD k next m v m v, XADD k [NOMKSTREAM] [MAXLEN 9] next m v, XADD k id m v, XLEN k,
        XRANGE|XREVRANGE k bound bound [COUNT n], XDEL k id id, XTRIM k MAXLEN [=] n, XTRIM k MINID id, XSETID k id,
        XREAD [COUNT n] STREAMS k k id id|$, XGROUP CREATE k group 0|id|$ [MKSTREAM], XGROUP CREATE k group 0,
        XGROUP SETID k group 0|id|$ [ENTRIESREAD n], XGROUP DESTROY k G2,
        XGROUP CREATECONSUMER|DELCONSUMER k group consumer,
        XREADGROUP GROUP group consumer [COUNT n] [NOACK] STREAMS k >, XREADGROUP GROUP group consumer STREAMS k 0|id|>,
        XACK k group id id, XPENDING k group, XPENDING k group bound bound n [consumer], XINFO STREAM k [FULL],
        XINFO GROUPS k, XINFO CONSUMERS k group, XAUTOCLAIM k group consumer 0|9999999 0|id [COUNT n] [JUSTID],
        XCLAIM k group consumer 0 id id [RETRYCOUNT n] [FORCE] [JUSTID] [LASTID id]""",
    "any": """DEL k, EXISTS k k, TYPE k, RENAME|RENAMENX k k, COPY k k [REPLACE], EXPIREAT k 4000000000|1,
        EXPIRETIME k, PERSIST k""",
}
TEMPLATES = {kind: re.split(r",\s+", text) for kind, text in TEMPLATES.items()}
# The long members share more bytes than an index key holds.
MEMBERS = ["", "A", "AB", "B", "1", "10", "-3", "L" * 447, "L" * 448, "L" * 449, *("L" * 700 + end for end in "ABC")]
SCORES = ["0", "1", "2", "-1.5", "0.25", "1e3", "inf", "-inf"]
VALUES = {
    "m": MEMBERS,
    "v": ["", "7", "-12", "TEXT", "9223372036854775807"],
    "n": range(6),
    "i": [*range(-6, 7), -1, 0, 99, -99],
    "offset": range(70),
    "amount": [1, -1, 100, -200, 2**40, 2**62],
    "width": ["i1", "u1", "i8", "u8", "u13", "i64", "u63"],
    "score": SCORES,
    "end": [mark + score for mark in ("", "(") for score in SCORES],
    "name": ["-", "+"] * 4 + [mark + member for mark in "[(" for member in MEMBERS],
    "side": ["LEFT", "right"],
    "group": ["G1", "G1", "G2"],
    "consumer": ["C1", "C2"],
}
EXTREMES = ["", "X", "nan", "(", "-1", "0", "*", "1e999", 2**63 - 1, -(2**63), 2**64 - 1, f"{2**64 - 1}-{2**64 - 1}"]
UNORDERED = {"HKEYS": 1, "HVALS": 1, "HGETALL": 2, "SMEMBERS": 1, "SUNION": 1, "SINTER": 1, "SDIFF": 1}
RANDOM = {"SPOP": "SMEMBERS", "SRANDMEMBER": "SMEMBERS", "HRANDFIELD": "HGETALL", "ZRANDMEMBER": "ZRANGE"}
SCRIPT = "redis.setresp(%d) return redis.pcall(unpack(ARGV))"


class Generator(random.Random):
    templates = TEMPLATES
    time = 20

    def command(self, kind):
        template = self.choice(self.templates["any" if self.random() < 0.05 else kind])
        template = re.sub(r"\[(.*?)]", lambda match: self.choice(["", match[1]]), template)
        return [str(word) for token in template.split() for word in self.expand(self.choice(token.split("|")), kind)]

    def expand(self, token, kind):
        if token == "k":
            return [f"{self.choice(list(TEMPLATES)) if self.random() < 0.04 else kind}{self.choice('1123')}"]
        if token == "many":
            return self.sample(range(300), self.choice([2, 3, 150]))
        if token == "next":
            self.time += self.choice([0, 1, 1])
            return [f"{self.time}-{self.choice('0**')}"]
        if token in ("id", "bound"):
            recent = f"{self.time - self.randrange(8)}{self.choice(['', '-0', '-0', '-1'])}"
            return [recent if token == "id" else self.choice(["-", "+", "-", "+", recent, "(" + recent])]
        return [self.choice(VALUES.get(token, [token]))]


def leaves(reply):
    return [leaf for item in reply[1:] for leaf in leaves(item)] if isinstance(reply, tuple) else [reply]


def grouped(reply, width):
    items = leaves(reply)
    return [tuple(items[start : start + width]) for start in range(0, len(items), width)]


def without_times(reply):
    """Removes the fields of XINFO that depend on clocks or on Redis's memory layout."""
    if not isinstance(reply, tuple):
        return b":time" if re.fullmatch(rb":\d{13}", reply) else reply
    if reply[0] == "%":
        reply = ("%", *(item for pair in sorted(zip(reply[1::2], reply[2::2], strict=True)) for item in pair))
    hidden = (b"$radix-tree-keys", b"$radix-tree-nodes", b"$idle")
    return (
        reply[0],
        *(without_times(item) for name, item in zip(reply, reply[1:], strict=False) if name not in hidden),
    )


def normalized(words, reply):
    name = words[0]
    if not isinstance(reply, tuple):
        return reply
    if name in UNORDERED:
        return (reply[0], *sorted(grouped(reply, UNORDERED[name])))
    if name.endswith("SCAN"):
        return (reply[1], *sorted(grouped(reply[2], 1 if name == "SSCAN" else 2)))
    if name == "XPENDING" and len(words) > 3:
        return tuple(entry[:3] + entry[4:] for entry in reply[1:])
    return without_times(reply) if name == "XINFO" else reply


def same(expected, found):
    if isinstance(expected, tuple) and isinstance(found, tuple):
        return len(expected) == len(found) and all(map(same, expected, found))
    if expected == found or not isinstance(expected, bytes) or expected[:1] != found[:1]:
        return expected == found
    if expected[:1] == b"-":
        return expected.split()[0] == found.split()[0]
    with contextlib.suppress(ValueError):
        return expected[:1] != b":" and math.isclose(float(expected[1:]), float(found[1:]), rel_tol=1e-12)
    return False


def compare_random(theirs, ours, words):
    """The reply must have the shape of Redis's reply, and consist of members."""
    name, key = words[:2]
    expected, found = theirs.ask(name.replace("SPOP", "SRANDMEMBER"), *words[1:]), ours.ask(*words)
    if expected in (b"$-1", b"_") or expected[:1] == b"-":
        return expected, found
    whole = theirs.ask(RANDOM[name], key, *([0, -1, "WITHSCORES"] if name[0] == "Z" else []))
    members, drawn = grouped(whole, 1 if name[0] == "S" else 2), grouped(found, 2 if len(words) > 3 else 1)
    is_valid = all(any(same(member[: len(item)], item) for member in members) for item in drawn)
    is_distinct = len(set(drawn)) == len(drawn) or words[2].startswith("-")
    if name == "SPOP" and drawn:
        theirs.ask("SREM", key, *(item[0][1:] for item in drawn))
    return (len(leaves(expected)), True, True), (len(leaves(found)), is_valid, is_distinct)


def execute(line, commands, manner):
    if manner == "multi":
        for words in [["MULTI"], *commands]:
            line.ask(*words)
        return line.ask("EXEC")[1:]
    for words in commands:
        line.send(*(["EVAL", manner, 0] if manner else []), *words)
    return [line.answer() for _ in commands]


def compare(theirs, ours, seed, steps):
    generator, version = Generator(seed), 2 + seed % 2
    is_same_version = is_redis_7(theirs)
    for line in (theirs, ours):
        line.ask("HELLO", version)
        line.ask("FLUSHDB")
    for step in range(steps):
        kind = generator.choice([*TEMPLATES, "zset", "stream"])
        commands = [generator.command(kind) for _ in range(generator.choice([1, 1, 6]))]
        if not is_same_version:
            commands = list(version_independent(commands))
        fixed = [words for words in commands if words[0] not in RANDOM]
        blocks = any(re.match("B[LRZ]", words[0]) for words in fixed)
        manner = "multi" if blocks else generator.choice([None, None, "multi", SCRIPT % version])
        results = [
            (words, normalized(words, expected), normalized(words, found))
            for words, expected, found in zip(
                fixed, execute(theirs, fixed, manner), execute(ours, fixed, manner), strict=True
            )
        ] + [(words, *compare_random(theirs, ours, words)) for words in commands if words[0] in RANDOM]
        for words, expected, found in results:
            if words[0] == "XINFO" and not is_same_version:
                expected, found = without_changed_fields(expected), without_changed_fields(found)
            if not same(expected, found):
                text = f"seed {seed}, step {step}, {manner}: {' '.join(words)}: Redis {expected}, Flotilla {found}"
                require(False, re.sub("L{99,}", lambda match: f"L*{len(match[0])}", text))


@contextlib.contextmanager
def standalone_redis(directory, *options, program="redis-server"):
    (port,) = free_ports(1)
    words = [program, "--port", str(port), "--bind", "127.0.0.1", "--save", "", "--dir", directory, *options]
    with subprocess.Popen(words, stdout=subprocess.DEVNULL, env={**os.environ, "LC_ALL": "C"}) as server:
        try:
            wait_for(program, lambda: can_connect(port))
            yield port
        finally:
            server.kill()


@check(MIXED)
def redis_random_commands_match_redis(engine):
    """FLOTILLA_SEEDS sets the number of seeds."""
    with (
        one_host(engine, flags=["--resp-flush"]).up() as cluster,
        standalone_redis(cluster.path) as port,
    ):
        for number in range(int(os.environ.get("FLOTILLA_SEEDS", "4"))):
            with Line(port) as theirs, Line(cluster.host.resp_port, 60) as ours:
                compare(theirs, ours, 1000 * MIXED.index(engine) + number, 800)


@check(["lmdb"])
def redis_extreme_arguments_get_replies(engine):
    """A trap in apply would stop every replica, and again at each restart."""
    generator = Generator(1)
    with (
        one_host(engine).up() as cluster,
        Line(cluster.host.resp_port, 60) as line,
    ):
        for _ in range(int(os.environ.get("FLOTILLA_SEEDS", "4")) * 1500):
            words = generator.command(generator.choice(list(TEMPLATES)))
            for _ in range(generator.randrange(3)):
                position = generator.randint(1, len(words))
                words[position : position + 1] = generator.sample(EXTREMES, generator.choice([0, 1, 1, 1, 2]))
            for command in (["MULTI"], words, ["EXEC"]):
                line.send(*command)
            require([line.answer() for _ in range(3)][2] != b"(closed)", f"no reply to {words}")
