"""`flotilla group compact`, the sizing flags and the YCSB workloads."""

import json
import signal
from pathlib import Path

from checks import check
from harness import Cluster, Writers, require


def load(cluster, keys, value_size):
    cluster.run("bench", "cluster", "--work=load", f"--key-space={keys}", f"--value-size={value_size}", "--clients=2")


@check(["mixed"])
def compaction_returns_space_while_the_group_serves(engine):
    with Cluster(engine, groups=(100,), controllers=1, shards=2, retain=20).up() as cluster:
        load(cluster, 2000, 8000)
        for _ in range(3):
            load(cluster, 2000, 10)
        cluster.run("group", "transfer-leader", "--gid=100", "--to=1")
        with Writers(cluster, 2, rest=0.01) as writers:
            code, out, err = cluster.cli("group", "compact", "-w", "json")
        require(code == 0 and "compacting" in err, f"exit {code}: {err}")
        writers.verify()
        rows = json.loads(out)
        require(len(rows) == 3 and all(row["bytesBefore"] - row["bytesAfter"] > 10 << 20 for row in rows), str(rows))
        require(cluster.leader(100).number != 1, "the LMDB replica compacted as the leader")
        for node in cluster.group(100):
            node.kill()
        cluster.start()
        cluster.wait_replicas_agree(100)
        writers.verify()
        cluster.group(100)[0].kill()
        code, _, err = cluster.cli("group", "compact", "--gid=100")
        require(code != 0 and "unreachable" in err, f"with a member down: exit {code}: {err}")


@check(["sqlite"])
def compaction_that_would_pause_the_group_needs_force(engine):
    with Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=1).up() as cluster:
        code, _, err = cluster.cli("group", "compact")
        require(code != 0 and "--force" in err, f"exit {code}: {err}")
        require(len(cluster.json("group", "compact", "--force")) == 1, "no replica was compacted")


@check(["rocksdb", "lmdb", "sqlite"])
def ycsb_runs_on_a_node_with_small_caches(engine):
    cluster = Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=2)
    cluster.group_options = ["--cache-size=32", "--engine-option=row_cache_mb=0", "--engine-option=read_threads=5"]
    with cluster.up():
        node = cluster.group(100)[0]
        for part in ("row cache 0 MiB, write buffers 8 MiB", "5 read threads"):
            node.wait_for_log(part)
        code, _, err = cluster.cli(*node.arguments(), "--engine-option=sync=0")
        require(code == 64 and "durability" in err, f"exit {code}: {err}")
        bench = ("bench", "cluster", "--key-space=250", "--count=200")
        require("is missing" in cluster.cli(*bench, "--work=get", "--loaded")[2], "absent keys counted as reads")
        for letter in "abcef":
            row = cluster.json(*bench, f"--work=ycsb-{letter}")[0]
            require((row["operations"], row["errors"]) == (200, 0), str(row))


@check(["rocksdb", "lmdb", "sqlite"])
def caches_stay_within_the_configured_total(engine):
    cluster = Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=4, retain=20)
    cluster.group_options = ["--cache-size=32", "--check-interval=0"]
    with cluster.up():
        node = cluster.group(100)[0]

        def heap_mebibytes():
            return int(Path(f"/proc/{node.process.pid}/status").read_text().split("RssAnon:")[1].split()[0]) >> 10

        empty = heap_mebibytes()
        load(cluster, 50_000, 1800)
        # Recent log entries have their own limit, and the buffers of a running compaction are no cache.
        cluster.run("group", "compact", "--gid", "100", "--force")
        node.kill(signal.SIGTERM)
        node.start()
        cluster.leader(100)
        row = cluster.json("bench", "cluster", "--work=get", "--loaded", "--key-space=50000", "--count=40000")[0]
        require(row["errors"] == 0, str(row))
        growth = heap_mebibytes() - empty
        require(4 < growth <= 32, f"reading 86 MiB with --cache-size=32 grew the heap by {growth} MiB")


@check(["rocksdb"])
def scan_within_a_hash_tag_needs_only_its_shard(engine):
    with Cluster(engine, replicas=1, controllers=1, shards=2).up() as cluster:
        # The tag b is in the lower half of the slots.
        cluster.put_many([("{a}1", "v"), ("{b}1", "v"), ("{b}2", "v"), ("{c}1", "v")])
        cluster.group(cluster.owners()[1])[0].kill()
        keys = cluster.run("kv", "scan", "--prefix={b}", "--keys-only").split()
        require(keys == [b"{b}1", b"{b}2"], str(keys))
