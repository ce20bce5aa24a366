"""Groups and shards under the operator's control, as docs/operations/scaling.md describes them."""

import re
from pathlib import Path

from checks import check
from harness import ROOT, Writers, require, wait_for
from managed_cluster import ManagedCluster
from managed_host_checks import require_refusal


def examples(heading):
    page = Path(ROOT, "docs/operations/scaling.md").read_text()
    section = page.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    commands = [line.split() for line in re.findall(r"^flotilla ([^#\n]*)", section, re.MULTILINE)]
    require(commands, f"scaling.md has no examples under {heading!r}")
    return commands


@check(["mixed"])
def three_hosts_run_the_examples_for_groups_and_migration(engine):
    with ManagedCluster(engine, shards=16).up() as cluster:
        pairs = {f"key{number}": "v" * 100_000 for number in range(240)}
        cluster.put_many(list(pairs.items()))
        addresses = sorted(host.address for host in cluster.hosts)
        with Writers(cluster, count=1, rest=0.1) as writers:
            for words in examples("Add groups"):
                cluster.run(*words, timeout=120)
            require(5 <= cluster.owners().count(101) <= 11, f"the shards are in {cluster.owners()}")

            def rows():
                return [line.split() for line in cluster.run("controller", "query").decode().splitlines()[2:4]]

            wait_for("leaders on two hosts", lambda: len({row[2] for row in rows()} & set(addresses)) == 2, 90, 0.5)
            require([row[:2] for row in rows()] == [[gid, ",".join(addresses)] for gid in ("100", "101")], str(rows()))
            require(all(row[4] == "MiB" for row in rows()), f"sizes are missing in {rows()}")

            before = cluster.owners()
            require_refusal(cluster.cli("controller", "move", "0-16", "101"), 1, "shard 16")
            require(cluster.owners() == before and not cluster.query()["moves"], "a refused list has moved shards")
            cluster.run("controller", "move", "8-15", "101")
            cluster.run("controller", "move", "0-15", "--abort")
            cluster.wait_settled()
            cluster.run("controller", "move", "6-7,12", "101", "--wait", timeout=120)
            for words in examples("Migration"):
                cluster.run(*words, timeout=120)
            require(all(cluster.owners()[shard] == 100 for shard in [*range(8), 12]), str(cluster.owners()))
            place = cluster.json("kv", "locate", "hello")
            require([place[name] for name in ("slot", "shard", "gid", "hosts")] == [866, 0, 100, addresses], str(place))

            backup = Path(cluster.path, "backup")
            cluster.run("backup", "create", "--out", str(backup), timeout=120)
            report = cluster.run("snapshot", "inspect", str(backup)).decode()
            counts = [int(count) for count in re.findall(r"^  (\d+) of 16 shards$", report, re.MULTILINE)]
            require(counts == [cluster.owners().count(gid) for gid in (100, 101)], report)

            for words in examples("Control placement"):
                cluster.run(*words, timeout=120)
                if words[:2] == ["controller", "drain"]:
                    wait_for("shard 5 alone", lambda: cluster.owners() == [100] * 5 + [101] + [100] * 10, 90, 0.5)
            wait_for("one group", lambda: len(cluster.query()["groups"]) == 1, 90, 0.5)
        writers.verify()
        require(pairs.items() <= cluster.contents().items(), "a value was lost")
        for usage in (host["usage"] for host in cluster.overview()["hosts"]):
            require(0 < usage["diskFreeBytes"] <= usage["diskBytes"] and usage["memoryBytes"] > 10 << 20, str(usage))
