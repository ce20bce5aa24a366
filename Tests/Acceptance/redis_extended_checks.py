"""Geo, HyperLogLog, LCS, SORT patterns, keyspace reads in transactions, and CLIENT INFO."""

import os
import re

from auth_cluster import AuthCluster, Redis
from checks import check
from harness import MIXED, require, wait_for
from managed_cluster import one_host
from redis_checks import Line
from redis_differential_checks import SCRIPT, Generator, execute, same, standalone_redis
from redis_mode_checks import equal
from redis_versions import ADDED_CLIENT_FIELDS

# No reply depends on the order of equal distances or of equal ALPHA weights, which Redis leaves open.
TEMPLATES = {
    "geo": """GEOADD geo [NX] [XX] [CH] point m, GEOADD geo point m point m point m point m, GEOPOS geo [m m],
        GEOHASH geo m m, GEODIST geo m m [unit], ZRANGE geo 0 -1 WITHSCORES, GEOADD geo 181|X|0 86 m,
        GEOADD EDGE 180|-180 85.05112878|-85.05112878 A, GEOPOS|GEOHASH|ZSCORE EDGE A,
        GEOSEARCH geo origin shape [ASC|DESC] [COUNT n] [WITHDIST] [WITHHASH] [WITHCOORD],
        GEOSEARCH geo origin shape, GEOSEARCH geo [origin] [origin] shape [shape] [COUNT 999] ANY ASC,
        GEOSEARCHSTORE G2 geo origin shape [DESC] [COUNT n], GEOSEARCHSTORE DISTANCES geo origin shape STOREDIST,
        GEORADIUS|GEORADIUS_RO geo point length unit [COUNT n] [WITHDIST] [STORE G2], ZRANGE DISTANCES 0 -1 WITHSCORES,
        GEORADIUSBYMEMBER|GEORADIUSBYMEMBER_RO geo m length unit [DESC] [STOREDIST DISTANCES]""",
    "hyperloglog": """PFADD hll [text], PFADD hll many, PFADD hll many, PFCOUNT hll, PFCOUNT hll hll [hll],
        PFMERGE hll [hll] [hll], DEL hll, GETRANGE hll 0 4, EXPIREAT hll 4000000000, EXPIRETIME hll""",
    "lcs": "MSET S1 text S2 text, LCS S1 S2, LCS S1|S2|NONE S2|S2|G1 [LEN] [IDX] [MINMATCHLEN n] [WITHMATCHLEN]",
    "sort": """RPUSH LIST n n, SADD SET n, ZADD ZSET n n, SET weight n|n|n|X, HSET hash F n, DEL weight hash,
        SORT|SORT_RO LIST|SET|ZSET|NONE [BY pattern] [GET pattern] [GET #|NONE] [GET #] [DESC] [LIMIT n n],
        SORT LIST|ZSET BY NOSORT|W* GET pattern [DESC] [STORE SORTED], SORT SET BY W* GET W* ALPHA [DESC],
        LRANGE SORTED 0 -1""",
    "any": "DBSIZE, KEYS *|W*|?1|NONE, SCAN 0 COUNT 999 [MATCH H*|*2] [TYPE zset|string], SET weight n, DEL weight|G2",
}
VALUES = {
    "geo": ["G1"] * 12 + ["G2"] * 4 + ["LIST"],
    "hll": ["P1", "P2", "P3"] * 6 + ["SET"],
    "m": range(40),
    "unit": ["m", "KM", "km", "mi", "ft"],
    "weight": [f"W{number}" for number in range(6)],
    "hash": [f"H{number}:" for number in range(6)],
    "pattern": ["W*", "W*", "H*:->F", "H*:->F", "H*:", "H*:->", "W*->F"],
}
PHRASES = {
    "origin": ["FROMMEMBER m", "FROMLONLAT point"],
    "shape": ["BYRADIUS length unit", "BYBOX length length unit"],
}
PLACES = [(13.4, 38.1), (180, -17), (0, 0), (-70, 75)]


class ExtendedGenerator(Generator):
    templates = {kind: re.split(r",\s+", text) for kind, text in TEMPLATES.items()}

    def expand(self, token, kind):
        if token == "point":
            spread = self.choice([0.1, 5])
            longitude, latitude = (degrees + self.uniform(-spread, spread) for degrees in self.choice(PLACES))
            return [(longitude + 180) % 360 - 180, latitude]
        if token == "length":
            return [self.uniform(0, self.choice([20, 500, 20_000]))]
        if token == "text":
            return ["".join(self.choices("ABCD", k=self.choice([0, 7, 8, 64, 65, 200])))]
        if token == "many":
            return self.sample(range(10**9), self.choice([3, 50, 1200]))
        if token in PHRASES:
            return [word for part in self.choice(PHRASES[token]).split() for word in self.expand(part, kind)]
        return [self.choice(VALUES[token])] if token in VALUES else super().expand(token, kind)


def normalized(words, reply):
    if not isinstance(reply, tuple):
        return reply
    if words[0] == "SCAN":
        return (reply[1], *sorted(reply[2][1:]))
    if reply[0] == "%":
        return tuple(sorted(zip(reply[1::2], reply[2::2], strict=True)))
    is_unordered = re.match("KEYS|GEOSEARCH|GEORADIUS", words[0]) and not {"ASC", "DESC", "COUNT"} & set(words)
    return tuple(sorted(reply[1:])) if is_unordered else reply


def compare(theirs, ours, seed, steps):
    generator, version = ExtendedGenerator(seed), 2 + seed % 2
    for line in (theirs, ours):
        line.pipeline(["HELLO", version], ["FLUSHDB"])
    for step in range(steps):
        kind = generator.choice([*TEMPLATES, "geo", "geo"])
        commands = [generator.command(kind) for _ in range(6)]
        manner = generator.choice([None, "multi", SCRIPT % version])
        replies = zip(commands, execute(theirs, commands, manner), execute(ours, commands, manner), strict=True)
        for words, expected, found in replies:
            require(
                same(normalized(words, expected), normalized(words, found)),
                f"seed {seed}, step {step}, {manner}: {' '.join(words):.200}: Redis {expected}, Flotilla {found}",
            )


def exchange_hyperloglogs(first, second):
    """Each server continues the other's value, from empty through sparse to dense."""
    for size in (0, 1, 100, 1_500, 3_000, 50_000):
        for source, target in ((first, second), (second, first)):
            source.pipeline(["DEL", "moved"], ["PFADD", "moved", *range(size)], ["PFCOUNT", "moved"])
            target.ask("SET", "moved", source.ask("GET", "moved")[1:])
            commands = [["PFCOUNT", "moved"], ["PFADD", "moved", *"abcdefgh"], ["PFCOUNT", "moved"]]
            equal(target.pipeline(*commands), source.pipeline(*commands))


@check(MIXED)
def redis_extended_commands_match_redis(engine):
    """FLOTILLA_SEEDS sets the number of seeds."""
    with (
        one_host(engine, flags=["--resp-flush"]).up() as cluster,
        standalone_redis(cluster.path) as port,
    ):
        for number in range(int(os.environ.get("FLOTILLA_SEEDS", "2"))):
            # One of the two groups forwards.
            with Line(port, 60) as theirs, Line(cluster.host.resp_port, 60) as ours:
                compare(theirs, ours, 1000 * MIXED.index(engine) + number, 300)
                exchange_hyperloglogs(theirs, ours)
                # The pattern names a key that no engine could hold.
                ours.ask("RPUSH", "long", "x" * 70_000)
                require(ours.ask("SORT", "long", "BY", "*", "GET", "*")[1] in (b"$-1", b"_"), "a long key is absent")


DELETE_BY_SCAN = """local cursor, deleted = 0, 0
repeat
  local page = redis.call('scan', cursor, 'match', ARGV[1], 'count', 7)
  cursor = tonumber(page[1])
  for _, key in ipairs(page[2]) do deleted = deleted + redis.call('del', key) end
until cursor == 0
return deleted"""


@check(["lmdb"])
def redis_scripts_page_through_the_keys_that_they_may_read(engine):
    # A script and a connection share their cursors only on a hand-run leader.
    with AuthCluster(engine, resp=["--resp-standalone"]).up() as cluster:
        cluster.add_user("app", "--read-write", "{db0}a:")
        cluster.enable()
        admin, app = Redis(cluster, "admin"), Redis(cluster, "app")
        keys = [b"a:%02d" % number for number in range(40)]
        admin("MSET", "secret", 1, *(word for key in keys for word in (key, 1)))
        script = ("EVAL", "return redis.call(unpack(ARGV))", 0)
        for command in ("SCAN 0", "KEYS *", "DBSIZE", "SORT a:list GET *", "SORT a:list BY s* STORE a:sorted"):
            require("NOPERM" in str(app(*script, *command.split())), f"a script may run {command}")
        cursor, found = 0, []
        for wrapper in (script, script, (), script):
            cursor, page = app(*wrapper, "SCAN", cursor, "MATCH", "a:*", "COUNT", 10)
            found += page
        equal((cursor, found), (b"0", keys))
        equal(app("EVAL", DELETE_BY_SCAN, 0, "a:*"), 40)
        equal(admin(*script, "DBSIZE"), 1)


def client_fields(reply):
    return dict(re.findall(r"([a-z-]+)=(\S*)", reply.decode()))


def client_states(port):
    """Yields the fields of a client in each state."""
    states = {"P": "SUBSCRIBE a b, PSUBSCRIBE c, SSUBSCRIBE d", "x": "SELECT 2, MULTI, GET a, DEL a", "b": "BLPOP a 0"}
    with Line(port, 60) as observer:
        yield client_fields(observer.ask("CLIENT", "INFO"))
        for flags, text in states.items():
            with Line(port, 60) as line:
                query = ["CLIENT", "LIST", "ID", line.ask("CLIENT", "ID")[1:]]
                commands = [command.split() for command in text.split(", ")]
                for words in commands:
                    line.send(*words)
                state = f"flags={flags} .* cmd={commands[-1][0].lower()} ".encode()
                wait_for(text, lambda state=state, query=query: re.search(state, observer.ask(*query)), 60)
                yield client_fields(observer.ask(*query))


@check(["rocksdb"])
def redis_client_info_has_the_fields_of_redis(engine):
    with (
        one_host(engine).up() as cluster,
        standalone_redis(cluster.path) as port,
    ):
        for expected, found in zip(client_states(port), client_states(cluster.host.resp_port), strict=True):
            equal(list(found), [*(name for name in expected if name not in ADDED_CLIENT_FIELDS), "lib-name", "lib-ver"])
            for name in ("name", "flags", "db", "sub", "psub", "ssub", "multi", "cmd", "user", "redir", "resp"):
                equal((name, found[name]), (name, expected[name]))
