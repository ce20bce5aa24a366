"""Writes and loads fixtures that a real `flotilla` binary produces: node directories and archives.

Run through scripts/generate fixtures. Each fixture has a keys.json with what the writing build returned for every key.
"""

import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import harness
from harness import MIXED, Cluster, require, reserve, wait_for
from redis_checks import Line

STORE = Path(harness.ROOT, "Tests/Fixtures")
# A directory stores its node's address, so these ports can never change. They are below those of other checks.
CONTROLLER_PORTS = {"rocksdb": 10110, "lmdb": 10120, "sqlite": 10130}
EXPIRING_KEYS = ["expiring0", "expiring1"]
SAMPLED_KEYS = [*EXPIRING_KEYS, "key1", "key2", "{a}count"]
# About 31 years, close to the maximum that --ttl accepts.
LONG_TTL = "277000h"
FILLER = "filler"
JOURNAL_FAMILY = f"f{2**64 - 1}".encode()
COLLECTIONS = {
    "hash": [["field", "value"]],
    "list": [["b"], ["a"]],
    "set": [["member"]],
    "zset": [["short", "-1.5"], ["long" * 200, "2"]],
    "stream": [["entry", "1-1", "a", "b"], ["group", "g", "1-1", "1"], ["pending", "g", "c", "1-1", "5", "1"]],
}
PASSWORD = "fixture password"
# Through the Redis API, because `kv import` writes no bitmaps or script effects.
REDIS_WRITES = [
    *(command.split() for command in (
        "SETBIT typed:bitmap 9 1", "RPUSH typed:long" + " element" * 200, "EXPIREAT typed:long 4000000000",
        "XADD typed:jobs 1 a 1", "XADD typed:jobs 2 b 2", "XADD typed:jobs 3 c 3", "XGROUP CREATE typed:jobs g 0",
        "XREADGROUP GROUP g c COUNT 2 STREAMS typed:jobs >", "XACK typed:jobs g 1")),
    ["EVAL", "return redis.call('hset', KEYS[1], 'by', 'script')", "1", "typed:scripted"],
]
VERSION_4_WRITES = [
    ["SET", "long:" + "k" * 600, "two segments"], ["SET", "long:" + "k" * 1_200, "three segments"],
    ["GEOADD", "typed:geo", "-9.14", "38.72", "Lisbon"],
    ["ZADD", "typed:ranked", *(str(number // 2) for number in range(600))],
]
_reserved: set[int] = set()


def fixture_cluster(engine: str, **options: Any) -> Cluster:
    """One controller node and one group node, not started yet."""
    port = CONTROLLER_PORTS[engine]
    for needed in sorted({port, port + 1} - _reserved):
        wait_for(f"port {needed} to be free", lambda: reserve(needed), 120)
        _reserved.add(needed)
    # A short log is compacted often, and each compaction flushes rows to the journal.
    cluster = Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=4, retain=8, **options)
    cluster.addresses = {0: [f"127.0.0.1:{port}"], 100: [f"127.0.0.1:{port + 1}"]}
    cluster.endpoints = cluster.addresses[0][0]
    return cluster


def unpack(archive: Path, directory: str) -> None:
    subprocess.run(["tar", "-xzf", archive, "-C", directory], check=True)


def read_keys(cluster: Cluster) -> dict[str, Any]:
    """All values and users, and for a sample of keys their versions and whether they expire."""
    values = cluster.contents()
    exported = cluster.run("kv", "export", "--prefix", "typed:").splitlines() if "typed:hash" in values else []
    users = cluster.json("user", "list")["users"] if cluster.client_environment else []
    return {
        **({"users": users, "roles": cluster.json("role", "list")} if users else {}),
        **({"collections": sorted(line.decode() for line in exported)} if exported else {}),
        "values": {key: value for key, value in values.items() if value != FILLER},
        "fillers": sum(value == FILLER for value in values.values()),
        "versions": {key: cluster.json("kv", "get", key).get("version") for key in SAMPLED_KEYS},
        "expiring": [key for key in SAMPLED_KEYS if cluster.run("kv", "ttl", key)[:1].isdigit()],
    }


def format_in(path: Path) -> int:
    return int(json.loads(path.read_text())["format"])


def has_users(binary: str) -> bool:
    """Whether the binary has users, TLS and collections, which all came with release 0.2.0."""
    return b"--certs-dir" in subprocess.check_output([binary, "group", "serve", "--help"])


def has_hosts(binary: str) -> bool:
    """Whether the binary has managed hosts and watches, which came with release 0.3.0."""
    return b"\n  start " in subprocess.check_output([binary, "--help"])


def populate(cluster: Cluster) -> None:
    for key in EXPIRING_KEYS:
        cluster.run("kv", "put", key, "has a TTL", "--ttl", LONG_TTL)
    cluster.run("kv", "txn", stdin=b"add {a}count 7\nput {a}state open\n")
    for generation in range(2):
        cluster.put_many([(f"key{number}", f"value {number}.{generation}") for number in range(100 - generation)])
    if has_users(harness.PROGRAM):
        lines = (json.dumps({"key": f"typed:{name}", "type": name, "items": v}) for name, v in COLLECTIONS.items())
        Path(cluster.path, "typed.jsonl").write_text("\n".join(lines))
        cluster.run("kv", "import", f"{cluster.path}/typed.jsonl")
        cluster.run("user", "add", "admin", "--role", "admin", "--no-password")
        cluster.run("role", "add", "shop", "--read-write", "typed:", "--read", "key")
        cluster.run(
            "user", "add", "kim", "--role", "shop", "--new-password-file", "/dev/stdin", stdin=PASSWORD.encode())
        cluster.run("auth", "enable")
        with Line(cluster.group(100)[0].resp_port, tls=cluster.tls_context()) as line:
            is_version_4 = cluster.json("upgrade", "status")["activeVersion"] >= 4
            replies = line.pipeline(*REDIS_WRITES, *(VERSION_4_WRITES if is_version_4 else []))
        require(all(reply[:1] != b"-" for reply in replies), f"a Redis command failed: {replies}")
    cluster.run("kv", "delete", "key0")
    cluster.run("kv", "append", "key1", " appended")


def fill_journal(cluster: Cluster) -> int:
    """Leaves rows in the journal of LMDB or SQLite. Returns the number of keys written."""
    # Flushes of fewer than 512 rows may bypass the journal, and in format 3 the first large flush only creates it.
    rows, transactions = 512, 4
    for transaction in range(transactions):
        puts = "".join(f"put {{filler}}{transaction}.{row} {FILLER}\n" for row in range(rows))
        cluster.run("kv", "txn", stdin=puts.encode())
    files = Path(cluster.group(100)[0].directory, "engine").iterdir()
    require(any(JOURNAL_FAMILY in file.read_bytes() for file in files), "the engine did not create a journal")
    return rows * transactions


def write_fixtures(engine: str, output: Path) -> None:
    secure = has_users(harness.PROGRAM)
    with fixture_cluster(engine, resp=secure, secure=secure).up() as cluster:
        populate(cluster)
        keys = read_keys(cluster)
        group = cluster.group(100)[0]
        suffix = "-users" if "users" in keys else ""
        if engine == "rocksdb":
            archives = Path(cluster.path, "archives")
            archives.mkdir()
            cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", f"{archives}/backup")
            cluster.run("snapshot", "save", "--endpoint", group.address, "--out", f"{archives}/snapshot")
            (archives / "keys.json").write_text(json.dumps(keys) + "\n")
            shutil.move(archives, output / f"archive-{format_in(archives / 'backup/MANIFEST.json')}{suffix or '-ttl'}")
        else:
            keys["fillers"] = fill_journal(cluster)
        # SIGKILL, because a clean shutdown empties the journal, which is part of the format.
        for node in cluster.nodes:
            node.kill()
        fixture = output / f"node-directory-{format_in(Path(group.directory, 'FLOTILLA'))}{suffix}" / engine
        fixture.mkdir(parents=True)
        (fixture / "keys.json").write_text(json.dumps(keys) + "\n")
        excluded = [f"--exclude={name}" for name in ("LOG", "LOCK", "lock.mdb", "*-shm", "RESERVE", "staging")]
        subprocess.run(
            ["tar", "--sort=name", "--mtime=@0", "--owner=0", "--group=0", "--numeric-owner", *excluded,
             "-I", "gzip -9n", "-cf", fixture / "nodes.tar.gz", "-C", cluster.path,
             *(Path(node.directory).name for node in cluster.nodes)], check=True)


def main(binary: str, origin: str) -> None:
    harness.PROGRAM = binary
    with tempfile.TemporaryDirectory() as output:
        for engine in MIXED:
            write_fixtures(engine, Path(output))
        if has_hosts(binary):
            script = Path(__file__).with_name("host_fixture.sh")
            subprocess.run(["unshare", "--net", "--mount", "--map-root-user", script, binary, output], check=True)
        for fixture in sorted(Path(output).iterdir()):
            if (STORE / fixture.name).exists():
                print(f"kept {fixture.name}")
            else:
                (fixture / "written-by.txt").write_text(origin + "\n")
                shutil.move(fixture, STORE)
                print(f"made {fixture.name}")


if __name__ == "__main__":
    main(*sys.argv[1:])
