"""Keys of up to 8 KiB in every API and tool."""

import random
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import quote

from checks import check
from consistency_checks import filled_cluster, require_healed, run_check
from dashboard_checks import HostDashboard
from full_disk_checks import SLOW
from harness import MIXED, require, wait_for
from managed_cluster import ManagedCluster, one_host
from redis_checks import Line
from redis_mode_checks import equal
from repair_checks import compact, flip_bit, require_repair
from restore_checks import stop
from small_disks import small_disks
from watch_checks import watching

# They share long prefixes, and fill more than one scan page.
NAMES = [f"{number:/>{length}}" for length in (9, 505, 506, 507, 2_000) for number in range(8)]
NAMES += [f"{number:/>8192}" for number in range(150)]
EXPECTED = {f"{{db0}}{name}": str(number) for number, name in enumerate(NAMES)}
LONGEST = "{db0}" + NAMES[-1]
VICTIM = "victim" + "x" * 8_000


def verify(cluster):
    scanned = [(pair["key"], pair["value"]) for pair in cluster.json("kv", "scan", "--timeout", "60")]
    require(scanned == sorted(EXPECTED.items()), f"the scan differs; it has {len(scanned)} keys")
    with Line(cluster.host.resp_port, 60) as line:
        equal(line.ask("MGET", *NAMES), ("*", *(b"$%d" % number for number in range(len(NAMES)))))
        require(line.ask("RANDOMKEY")[1:].decode() in NAMES, "RANDOMKEY returns an unknown key")
        equal([len(line.ask("KEYS", "*")) - 1, line.ask("EXPIRETIME", NAMES[-1])], [len(NAMES), b":4000000000"])


@check(["mixed"])
def long_keys_survive_migration_backup_watch_and_inspection(_):
    with ManagedCluster(replicas=1, shards=3, flags=["--resp-flush"]).up() as cluster, one_host("lmdb") as restored:
        with watching(cluster, LONGEST) as watch, Line(cluster.host.resp_port, 60) as line:
            line.pipeline(("HSET", NAMES[-1], "a", 1), ("PEXPIRE", NAMES[-1], 1))
            require(b"1 to 8200 bytes" in line.ask("SET", "k" * 8_200, "v"), "an oversized key must name the limit")
            writes = [("SET", name, number, "EXAT", 4_000_000_000) for number, name in enumerate(NAMES)]
            equal(set(line.pipeline(*writes)), {b"+OK"})
            for _ in range(3):
                for shard, gid in enumerate(cluster.owners()):
                    cluster.move(shard, 100 + (gid - 99) % 3)
                cluster.wait_settled()
                verify(cluster)
            require({event["key"] for event in watch.events(2)} == {LONGEST}, "the watch reports other keys")
        with watching(cluster, "--prefix", "", "--initial") as watch:
            token = watch.events(len(NAMES))[99]["token"]
        with watching(cluster, "--prefix", "", "--from", token) as watch:
            resumed = [event["key"] for event in watch.events(len(NAMES) - 100)]
            require(resumed == sorted(EXPECTED)[100:], "a listing must resume after a long key")
        with HostDashboard(cluster.host) as dashboard:
            dashboard.wait("the keys", lambda state: state["metrics"]["totalKeys"] > 0, 60)
            equal(dashboard.get(f"/api/keys/get?key={quote(LONGEST, safe='')}")["value"], EXPECTED[LONGEST])
        cluster.run("kv", "import", "-", stdin=cluster.run("kv", "export"))

        archive = f"{cluster.path}/archive"
        cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", archive)
        for node in cluster.hosts:
            with Line(node.resp_port, 60) as line:
                line.pipeline(*writes)
                equal(len(line.ask("SCAN", 0, "COUNT", 1_000, "TYPE", "string")[2]) - 1, len(NAMES))
                equal([line.ask("FLUSHDB"), line.ask("KEYS", "*")], [b"+OK", ("*",)])
                equal(line.ask("SUBSCRIBE", f"__keyspace@0__:{NAMES[-1]}")[-1], b":1")
        stop(cluster.nodes)
        equal(cluster.run("snapshot", "get", archive, LONGEST).strip(), EXPECTED[LONGEST].encode())
        restored.up(backup=archive)
        verify(restored)
        directories = restored.host.stop()[1:]
        for path in [archive, *directories]:
            equal(cluster.json("snapshot", "verify", path)["verdict"], "good" if path == archive else "unsealed")
        listed = b"".join(cluster.run("snapshot", "keys", path) for path in directories).decode().split()
        require(listed == sorted(EXPECTED), f"the inspector lists {len(listed)} keys")


@check(MIXED, waits=True)
def damaged_value_of_a_long_key_is_found_and_repaired(engine):
    with filled_cluster(engine) as cluster:
        node = cluster.group(100)[1]
        value = flip_bit(node, VICTIM)
        equal(cluster.cli("snapshot", "verify", node.directory)[0], 2)
        cluster.run("kv", "append", VICTIM, "+")
        node.start()
        require_repair(node, value + "+", VICTIM)


def damage_lmdb_row(node, pattern):
    """Stores a long key, stops the node, and flips a bit after each match in its file."""
    node.cluster.run("kv", "put", VICTIM, "v")
    node.cluster.wait_replicas_agree(100)
    compact(node)
    node.kill(signal.SIGTERM)
    file = Path(node.directory, "engine", "data.mdb")
    content = bytearray(file.read_bytes())
    offsets = [match.end() for match in re.finditer(pattern, content, re.DOTALL)]
    require(offsets, "the row is not in the file")
    for offset in offsets:
        content[offset] ^= 1
    file.write_bytes(content)


@check(["lmdb"], waits=True)
def damaged_link_of_a_long_key_is_found_and_repaired(engine):
    with filled_cluster(engine) as cluster:
        node = cluster.group(100)[1]
        damage_lmdb_row(node, rb"\0{8}.victimx{487}\0")
        equal(cluster.cli("snapshot", "verify", node.directory)[0], 2)
        node.start()
        wait_for("the damage to be found", lambda: run_check(cluster)[1] or "damaged data" in node.log_text())
        require_repair(node, "v", VICTIM)


@check(["lmdb"], waits=True)
def damaged_totals_of_long_keys_block_no_write(engine):
    with filled_cluster(engine) as cluster:
        node = cluster.group(100)[1]
        # A key of 8 bytes, whose value starts with the last of the 16 trie nodes and the count of one key.
        damage_lmdb_row(node, rb"\x08\0.{8}\0{7}\x10\0{7}\x01")
        node.start()
        cluster.run("kv", "put", "another " + VICTIM, "w")
        cluster.wait_replicas_agree(100)
        equal(compact(node), "")
        require_healed(cluster)


def fill_with_long_keys(disks):
    draw, keys = random.Random(1), []
    for _ in range(2_000):
        keys += [b"{a}" + draw.randbytes(8_180) for _ in range(20)]
        if not all(disks.offer([("SET", key, "v", "EX", 9_999) for key in keys[-20:]])):
            break
    draw.shuffle(keys)
    return keys


@check(["lmdb"], slow=SLOW)
def full_disk_is_freed_by_deleting_long_keys(engine):
    with small_disks(engine, [150]) as disks:
        keys = fill_with_long_keys(disks)
        require(b"at most 60 keys" in disks.line.ask("DEL", *keys[:1_900]), "a delete that cannot fit must be refused")
        disks.run([("DEL", *keys[start : start + 60]) for start in range(0, len(keys), 60)])
        equal(disks.line.ask("DBSIZE"), b":0")
        disks.require_recovery(5)


@check(["lmdb"], slow=SLOW)
def full_disk_is_freed_by_concurrent_prefix_deletes_of_long_keys(engine):
    with small_disks(engine, [400]) as disks, ThreadPoolExecutor(16) as pool:
        def delete(_):
            disks.cluster.run("kv", "txn", "--timeout", "50", stdin=b"delete-all {a}\n" * 16)

        list(pool.map(delete, fill_with_long_keys(disks)[::70]))
        equal(disks.line.ask("DBSIZE"), b":0")
        disks.require_recovery(5)
