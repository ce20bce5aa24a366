"""A flipped bit in one replica's shard is repaired, whatever finds it. A lost element shows in every comparison."""

import secrets
import signal
import sqlite3
from contextlib import closing
from functools import partial
from pathlib import Path

import grpc
import redis

from checks import check
from consistency_checks import filled_cluster, require_healed, status
from dashboard_checks import Dashboard
from harness import require, wait_for
from managed_cluster import one_host
from rpc import status_pb2


def compact(node):
    """Compacts only this node, and returns the error."""
    with grpc.insecure_channel(node.address) as channel:
        def call(method):
            request = status_pb2.CompactionRequest(gid=node.gid).SerializeToString()
            response = channel.unary_unary(f"/flotilla.v1.Status/{method}")(request, timeout=30, wait_for_ready=True)
            return status_pb2.CompactionStatus.FromString(response)

        call("Compact")
        wait_for("the compaction", lambda: not call("GetCompaction").running)
        return call("GetCompaction").error


def flip_bit(node, key="victim"):
    """Damages the stored value of a key on a node, and returns the right value."""
    cluster, halves = node.cluster, [secrets.token_urlsafe(24).replace("-", "_") for _ in range(2)]
    # No log entry holds the whole value, so only the shard's row matches.
    cluster.run("kv", "put", key, halves[0])
    cluster.run("kv", "append", key, halves[1])
    cluster.wait_replicas_agree(100)
    compact(node)
    node.kill(signal.SIGTERM)
    seam, flipped = (halves[0][-6:] + halves[1][:6]).encode(), 0
    for file in Path(node.directory, "engine").iterdir():
        if file.suffix in (".sst", ".mdb", ".db") and seam in (content := file.read_bytes()):
            file.write_bytes(content.replace(seam, bytes([seam[0] ^ 1]) + seam[1:]))
            flipped += 1
    require(flipped, "the value is in no file")
    return "".join(halves)


def require_repair(node, value, key="victim"):
    """It watches the log, because a status request reads the shard."""
    wait_for("a repair", lambda: "repaired shard 0" in node.log_text() or node.process.poll() is not None, 30)
    require(node.process.poll() is None, "the node exited")
    require_healed(node.cluster)
    require(node.cluster.get(key) == value, "the value is wrong")
    require(any(Path(node.directory, "set-aside").iterdir()), "the old rows were not saved")
    require(not compact(node), "compaction still fails")
    node.kill()
    node.cluster.run("snapshot", "verify", node.directory)


@check(engines=["rocksdb", "lmdb", "sqlite"], waits=True)
def repair_of_damage_that_apply_finds(engine):
    with filled_cluster(engine) as cluster:
        node = cluster.group(100)[1]
        value = flip_bit(node)
        cluster.run("kv", "append", "victim", "+")
        node.start()
        require_repair(node, value + "+")


@check(engines=["rocksdb", "lmdb"], waits=True)
def repair_of_damage_that_a_compaction_finds(engine):
    """SQLite's VACUUM copies values without verifying them."""
    with filled_cluster(engine) as cluster:
        node = cluster.group(100)[1]
        value = flip_bit(node)
        node.start()
        require("damaged data" in compact(node), "the compaction did not report the damage")
        require_repair(node, value)


@check(engines=["sqlite"], waits=True)
def repair_of_damage_that_a_read_finds(engine):
    with filled_cluster(engine) as cluster:
        node = cluster.group(100)[1]
        value = flip_bit(node)
        node.start()
        wait_for("a report", lambda: any(row.get("unreadable") for row in status(node).get("shards", [])), 20)
        require_repair(node, value)


def failures(cluster, command, keys, *arguments):
    pipeline = redis.Redis("127.0.0.1", cluster.host.resp_port).pipeline(transaction=False)
    for key in keys:
        pipeline.execute_command(command, key, *(arguments or [secrets.token_hex(100)]))
    replies = zip(keys, pipeline.execute(raise_on_error=False), strict=True)
    return {key: str(reply) for key, reply in replies if isinstance(reply, Exception)}


def damage_a_block(cluster):
    """Restarts the only host with a damaged table. Returns the table's keys."""
    old = [f"old{number}" for number in range(2000)]
    require(not failures(cluster, "SET", old) and not failures(cluster, "HSET", ["hash"], "field", "value"), "no write")
    cluster.run("group", "compact", "--gid", "100", "--force")
    table = max(Path(cluster.host.stop()[1], "engine").glob("*.sst"), key=lambda path: path.stat().st_size)
    with table.open("r+b") as file:
        file.seek(table.stat().st_size // 2)
        file.write(b"damage")
    cluster.host.start()
    return old


@check(engines=["rocksdb"], waits=True)
def damaged_only_replica_keeps_serving_after_a_failed_growth(engine):
    with one_host(engine, shards=1).up() as cluster:
        old = damage_a_block(cluster)
        wait_for("the replica", lambda: cluster.run("kv", "put", "first", "value"))
        for _ in range(2):
            cluster.add_host().start()
        cluster.run("host", "set", "--replicas", "3")

        def has_given_up():
            overview = cluster.overview()
            states = [each["state"] for host in overview["hosts"] for each in host["replicas"] if each["groupId"]]
            members = cluster.json("group", "member", "list", "--node", cluster.host.replica(100).address)
            return "abandoned" in states and "joining" not in states and len(members) == 1

        wait_for("the removal of the learners", has_given_up, 60, 0.5)
        require(0 < len(failures(cluster, "APPEND", old, "+")) < 50, "more than the damaged keys have failed")
        cluster.run("kv", "put", "last", "value")


@check(engines=["rocksdb"])
def damaged_block_of_the_only_replica_fails_only_its_keys(engine):
    with one_host(engine, shards=1).up() as cluster:
        run = partial(failures, cluster)
        old = damage_a_block(cluster)
        wait_for("the replica", lambda: cluster.run("kv", "put", "first", "value"))
        replica = cluster.host.replica(100).pid
        failed = run("SET", [f"other{number}" for number in range(2000)])
        require(not failed, f"{len(failed)} other keys have failed: {set(failed.values())}")
        failed = run("APPEND", old, "+")
        require(0 < len(failed) < 50 and all("damaged data" in text for text in failed.values()), set(failed.values()))
        require(not run("SET", failed) and not run("APPEND", failed, "+"), "the damaged keys cannot be overwritten")
        require(cluster.host.replica(100).pid == replica, "the replica has stopped")


@check(engines=["sqlite"])
def lost_hash_field_shows_in_every_comparison(engine):
    with filled_cluster(engine, resp=["--resp-proxy"]) as cluster:
        node = cluster.group(100)[1]
        redis.Redis("127.0.0.1", node.resp_port).hset("h", mapping={"kept": 1, "lost": "lost-value"})
        cluster.wait_replicas_agree(100)
        node.kill(signal.SIGTERM)
        with closing(sqlite3.connect(Path(node.directory, "engine", "engine.db"))) as database, database:
            for (table,) in database.execute("SELECT name FROM sqlite_master WHERE name GLOB 'f[0-9]*'").fetchall():
                database.execute(f"DELETE FROM {table} WHERE hex(k) LIKE '08%' AND instr(v, ?)", [b"lost-value"])
            require(database.total_changes == 1, "the field was not deleted")
        offline = cluster.json("snapshot", "inspect", node.directory)["groups"][0]["shards"][0]["contents"]
        node.start()
        wait_for("equal log indexes", lambda: len({row["lastApplied"] for row in cluster.status(100)}) == 1)
        hashes = [shards[0] for shards in cluster.hashes(100)]
        require(hashes[0] == hashes[2] != hashes[1] == offline["contentHash"], f"{hashes}, offline {offline}")
        text = cluster.run("group", "status", "--exact").decode()
        require(text.count(hashes[0]) == 2 and hashes[1] in text and "shard 0 differ" in text, text)
        with Dashboard(cluster.endpoints) as dashboard:
            wait_for("the verdict", lambda: dashboard.ask("/api/shards/0/content").json().get("verdict") == "differ")
            content = dashboard.get("/api/shards/0/content")
        require([row["hash"] for row in content["replicas"]] == hashes, f"{content}")
