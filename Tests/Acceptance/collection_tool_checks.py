"""Redis collections in migration, backup, export, the inspector and the dashboard, and key counts."""

import json
import os
import sqlite3
import subprocess
from urllib.parse import quote

from checks import check
from dashboard_checks import HostDashboard
from harness import require
from managed_cluster import one_host, two_groups
from redis_checks import Line, redis_server
from redis_mode_checks import equal

EXPIRY = 4_000_000_000_000
ODD = [b"\xff\x00", '=a,"b";\\x41\né'.encode(), b"", b"m" * 900]
WRITES = [
    ["SET", "string", "v"],
    ["HSET", "hash", *ODD],
    ["RPUSH", "list", *ODD, *range(4200)],
    ["SADD", "set", *ODD],
    ["ZADD", "zset", "-inf", ODD[0], 0.5, ODD[3], 2, ODD[2]],
    *(["XADD", "stream", number, *ODD] for number in (1, 2, 3)),
    ["XGROUP", "CREATE", "stream", "g", 0],
    ["XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", "stream", ">"],
    ["XDEL", "stream", 3],
    ["SADD", "deleted", *range(100)],
    ["DEL", "deleted"],
]
TYPES = ["hash", "list", "set", "stream", "string", "zset"]
READS = "GET string, LRANGE list 0 -1, ZRANGE zset 0 -1 WITHSCORES, XRANGE stream - +, XPENDING stream g, DBSIZE"


def contents(line):
    ordered = [line.ask(*text.split()) for text in READS.split(", ")]
    return ordered, set(line.ask("HGETALL", "hash")), set(line.ask("SMEMBERS", "set"))


def check_lost_element(cluster, directory):
    database = sqlite3.connect(f"{directory}/engine/engine.db", isolation_level=None)
    for (table,) in database.execute("SELECT name FROM sqlite_master WHERE name GLOB 'f[0-9]*'").fetchall():
        database.execute(f"DELETE FROM {table} WHERE k > x'08' AND k < x'09' AND substr(k, 10, 1) IN (x'6d', x'65')")
    database.close()
    require(b"element rows" in cluster.cli("snapshot", "verify", directory)[1], "verify must find lost elements")


@check()
def collections_survive_migration_backup_and_export(engine):
    with two_groups(engine, mode="proxy", flags=["--resp-flush"]).up() as old, one_host(engine, mode="proxy") as new:
        line = Line(old.host.resp_port, timeout=60)
        for words in WRITES + [["PEXPIREAT", key, EXPIRY] for key in TYPES]:
            require(line.ask(*words)[:1] != b"-", f"{words[:2]} failed")
        expected = contents(line)

        def verify(line):
            equal(contents(line), expected)
            equal({line.ask("PEXPIRETIME", key) for key in TYPES}, {b":%d" % EXPIRY})

        for shard, gid in enumerate(old.owners()):
            old.move(shard, 201 - gid)
        old.wait_settled()
        old.run("group", "check")
        verify(line)
        require("WRONGTYPE" in old.cli("kv", "get", "hash")[2], "a native get must name the type error")
        require(float(old.run("kv", "ttl", "hash")) > 1e9, "kv ttl must work on a collection")
        equal([pair.get("type", "string") for pair in old.json("kv", "scan")], TYPES)
        with HostDashboard(old.host) as dashboard:
            dashboard.wait("six keys", lambda state: state["metrics"]["totalKeys"] == 6, 20)
            equal(len(dashboard.get("/api/keys/scan")["pairs"]), 6)
            shown = dashboard.get("/api/keys/get?key=list")["collection"]
            equal(shown, {"type": "list", "elements": 4204, "more": True})

        first, second = f"{old.path}/first", f"{old.path}/second"
        old.run("backup", "create", "--controllers", old.endpoints, "--out", first)
        equal(old.json("snapshot", "verify", first)["verdict"], "good")
        equal(old.run("snapshot", "get", first, "zset").splitlines()[0], b"(zset)\t\\xff\\x00\t-inf")
        for file in [old.run("kv", "export", "--format", form) for form in ("json", "csv")]:
            line.ask("FLUSHALL")
            line.ask("RPUSH", "list", "replaced")
            old.run("kv", "import", "-", stdin=file)
            verify(line)
        old.run("kv", "import", "-", stdin=old.run("snapshot", "dump", first, "--format", "csv"))
        verify(line)

        into = ["snapshot", "restore", "--from", first, "--endpoints", old.endpoints, "--in-place"]
        old.run(*into)
        verify(line)
        line.ask("LSET", "list", -1, "edit")
        old.run(*into, "--existing", "keep")
        old.run("backup", "create", "--controllers", old.endpoints, "--out", second)
        differences = json.loads(old.cli("snapshot", "diff", first, second, "-w", "json")[1])["differences"]
        equal([difference["key"] for difference in differences], ["list"])

        directories = [host.stop()[-1] for host in old.hosts]
        for directory in directories:
            require(not old.json("snapshot", "verify", directory)["damage"], "a healthy node must verify")
        words = ["--prefix", "list.restoring", "--command", "rename,del", "-w", "json"]
        rows = b"".join(old.run("snapshot", "log", directory, *words) for directory in directories)
        copies = [json.loads(row)["command"] for row in rows.splitlines()]
        # Only the restore that overwrites has built a temporary copy.
        equal(copies, ["rename"])
        dump = b"".join(old.run("snapshot", "dump", directory, "--format", "resp") for directory in directories)
        with redis_server(old.path) as port, Line(port) as redis:
            subprocess.run(["redis-cli", "-p", str(port), "--pipe"], input=dump, check=True, capture_output=True)
            redis.ask("LSET", "list", -1, 4199)
            verify(redis)

        if engine == "sqlite":
            check_lost_element(old, directories[0])

        new.up(backup=first)
        verify(Line(new.host.resp_port, timeout=60))


@check(["rocksdb", "lmdb", "sqlite"])
def status_counts_keys_and_marks_estimates(engine):
    with one_host(engine, shards=1).up() as cluster:
        line = Line(cluster.host.resp_port, timeout=60)

        def counted(exact=False):
            line.ask("GET", "n")  # waits until the writes are stored
            shard = cluster.status(100, exact)[0]["shards"][0]
            return shard["keys"], shard["keysEstimated"]

        for _ in range(50):
            line.ask("INCR", "n")
        line.ask("SADD", "set", *range(100))
        line.ask("EXPIRE", "n", 1000)
        equal(counted(), (2, False))
        for value in "ab":
            line.ask("MSET", *(word for number in range(5000) for word in (f"{{t}}{number}", value)))
        keys, is_estimate = counted()
        require(is_estimate and 3500 < keys < 6500, f"5,002 keys are reported as {keys}")
        equal(counted(exact=True), (5002, False))
        require(b"~%d" % keys in cluster.run("group", "status", "--gid", "100"), "the table must mark the estimate")


@check(["rocksdb", "lmdb", "sqlite"])
def status_counts_a_few_large_or_often_written_keys(engine):
    with one_host(engine, shards=1).up() as cluster:
        line = Line(cluster.host.resp_port, timeout=60)

        def counted():
            line.ask("GET", "n")
            return cluster.status(100)[0]["shards"][0]["keys"]

        # Creates the shard's sample.
        names = [f"{{t}}{number}" for number in range(500)]
        line.ask("MSET", *(word for name in names for word in (name, "v")))
        line.ask("DEL", *names)
        for _ in range(600):
            line.ask("SET", "n", os.urandom(10_000))
        equal(counted(), 1)
        cluster.run("group", "compact", "--force")
        for number in range(30):
            line.ask("SET", f"large{number}", os.urandom(200_000), "EX", 1000)
        keys = counted()
        require(20 <= keys <= 45, f"31 keys are reported as {keys}")


@check(["lmdb"])
def dashboard_filters_keys_and_pages_items(engine):
    with one_host(engine, shards=2, mode="proxy").up() as cluster, HostDashboard(cluster.host) as dashboard:
        line = Line(cluster.host.resp_port, timeout=60)
        names = [f"a{{t}}{number:05}" for number in range(1_100)]
        for words in [*WRITES, ["MSET", *(word for name in names for word in (name, "v"))]]:
            require(line.ask(*words)[:1] != b"-", f"{words[:2]} failed")

        def pages(path, cursor):
            found = [dashboard.get(path)]
            while found[-1]["more"]:
                require(len(found) < 50, f"{path} does not end")
                found.append(dashboard.get(f"{path}&{cursor}={quote(found[-1][cursor])}"))
            return found

        def keys(query):
            found = pages(f"/api/keys/scan?{query}", "afterBase64")
            return [[pair["key"] for pair in page["pairs"]] for page in found]

        equal(keys("pattern=*set&limit=1"), [["set"], ["zset"]])
        equal(keys("type=hash"), [[], ["hash"]])
        equal(keys("pattern=s*&type=string"), [["string"]])
        equal(keys("pattern=s*&prefix=z"), [[]])
        equal(sum(keys("pattern=a*7&limit=20"), []), names[7::10])
        found = pages("/api/keys/items?key=list&limit=1000", "cursorBase64")
        cells = [item["cells"][0] for page in found for item in page["items"]]
        equal(cells[0], {"valueBase64": "/wA=", "bytes": 2, "truncated": False})
        equal([cell["value"] for cell in cells[4:]], [str(number) for number in range(4200)])
        for query in ("scan?type=map", "scan?pattern=" + "a" * 1025, "items", "items?key=list&cursorBase64=/w=="):
            equal(dashboard.ask(f"/api/keys/{query}").status, 400)
        equal(dashboard.ask("/api/keys/items?key=string").status, 404)
        equal(dashboard.get("/api/session"), {"user": None})
