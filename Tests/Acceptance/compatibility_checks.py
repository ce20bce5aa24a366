"""Scripts written against an earlier release keep working."""

import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import public_interface
from checks import check
from harness import PROGRAM, ROOT, Cluster, require

INT_MAX = 2**63 - 1


@check(["lmdb"])
def recorded_interface_is_still_offered(engine: str) -> None:
    recorded = public_interface.recorded()
    require(recorded, "the recorded interface is empty")
    missing = public_interface.missing(recorded, Path(ROOT))
    require(not missing, "removed from the public interface:\n" + "\n".join(sorted(missing)))


@check(["lmdb"])
def version_lists_commit_and_engine_libraries(engine: str) -> None:
    output = subprocess.check_output([PROGRAM, "--version"], text=True, timeout=60)
    number = r"\d+\.\d+\.\d+"
    commit = r"(\+[0-9a-f]{7,})" + ("" if Path(ROOT, ".git").exists() else "?")
    pattern = f"flotilla {number}{commit}\nrocksdb {number}\nlmdb {number}\nsqlite {number}\n"
    require(re.fullmatch(pattern, output), output)


@check(["lmdb"])
def arguments_of_cada8d8_are_accepted(engine: str) -> None:
    with Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=4, retain=2**64 - 1).up() as cluster:
        output = cluster.run("kv", "batch", "--in-order", stdin=b"put a 1\n\nget a\n")
        require(output == b"OK\n\n1\n", f"batch with a blank line: {output!r}")
        for scan in (["--limit", "0"], ["--start", "b", "--end", "a"], ["--start", "a", "--end", "a"]):
            require(cluster.run("kv", "scan", *scan) == b"" and cluster.json("kv", "scan", *scan) == [], str(scan))
        # A busy machine may need more than 50 ms.
        code, _, error = cluster.cli("kv", "get", "a", "--timeout", "0.05")
        require(code in (0, 69), f"--timeout 0.05: exit {code}: {error}")
        backup = f"{cluster.path}/backup"
        for command, expected in (
            ("kv put a 2 --timeout 100000", b"OK"),
            ("kv get a --timeout 1e20", b"2"),
            ("controller query --timeout 1e20", b"100"),
            (f"kv scan --limit {INT_MAX}", b"a\t2"),
            (f"backup create --controllers {cluster.endpoints} --out {backup} --move-timeout {INT_MAX}", b""),
            (f"snapshot keys {backup} --limit {INT_MAX}", b"a"),
            (f"snapshot diff {backup} {backup} --limit {INT_MAX}", b""),
            (f"bench cluster --count 5 --seconds 0.05 --clients 1, --streams 300 --key-space {INT_MAX}", b"put"),
        ):
            output = cluster.run(*command.split())
            require(expected in output, f"{command}: {output!r}")


@check(["lmdb"], waits=True)
def join_waits_for_starting_nodes(engine: str) -> None:
    with Cluster(engine, groups=(100,), replicas=1, controllers=3, shards=4) as cluster:
        for node in cluster.group(0):
            node.start()
        cluster.run("controller", "query", "--timeout", "50")
        join = ("controller", "join", f"100={cluster.addresses[100][0]}", "--timeout")

        start = time.monotonic()
        code, _, error = cluster.cli(*join, "5")
        require(code == 1 and "--force" in error, f"join of a group that never starts: exit {code}: {error}")
        require(time.monotonic() - start >= 5, "join gave up before its timeout")
        require(not cluster.query()["groups"], "the refused join changed the shard map")

        with ThreadPoolExecutor() as pool:
            joined = pool.submit(cluster.run, *join, "50")
            time.sleep(4)
            cluster.start()
            joined.result()
        require(list(cluster.query()["groups"]) == ["100"], "the group did not join")
