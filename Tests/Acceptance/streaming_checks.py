"""Streaming transfers between managed hosts."""

import os
import re
import signal
from concurrent.futures import ThreadPoolExecutor

from checks import check
from harness import require, wait_for
from managed_cluster import one_host, two_groups


def fill(cluster, mebibytes):
    pairs = {f"{{tag}}{number}": os.urandom(32_768).hex() for number in range(16 * mebibytes)}
    cluster.put_many(list(pairs.items()))
    return pairs


@check(["lmdb"])
def rebuild_reports_bytes_rate_and_remaining_time(engine):
    progress = r"(rebuilding:|catching up,) [^,]* of [^,]*MiB[^,]*, [^,]*iB/s, \d+ s left"
    with one_host(engine, shards=1, flags=["--move-rate", "1"]).up() as cluster, ThreadPoolExecutor() as pool:
        pairs = fill(cluster, 6)
        cluster.add_host().start()
        cluster.wait_placed(lambda hosts: len(hosts) == 2)
        draining = pool.submit(cluster.cli, "host", "drain", cluster.host.address, "--wait", timeout=120)
        for command in (["host", "list"], ["group", "status", "--gid", "100"]):
            wait_for(f"progress in {command}", lambda words=command: re.search(progress, str(cluster.cli(*words))), 60)
        code, _, errors = draining.result()
        require(code == 0 and re.search(progress, errors), errors)
        require(cluster.contents() == pairs, "contents differ")


@check(["rocksdb"])
def copy_continues_after_the_target_loses_its_leader(engine):
    with two_groups(engine, replicas=3, flags=["--move-rate", "4"]).up() as cluster:
        pairs = fill(cluster, 8)
        ((shard, source),) = {
            (row["shardId"], gid) for gid in (100, 101) for node in cluster.status(gid) for row in node["shards"]
            if row["keys"]}
        target = 201 - source
        cluster.move(shard, target)

        def copied():
            return {node["address"]: row["copiedBytes"] for node in cluster.status(target)
                    for row in node.get("arriving", []) if row.get("totalBytes")}

        before = wait_for("data on every replica", lambda: sum(map(bool, (seen := copied()).values())) == 3 and seen)
        leader = cluster.leader(target).replica(target)
        leader.signal(signal.SIGKILL)
        samples = [before]
        wait_for("the activation", lambda: samples.append(copied()) or cluster.owners()[shard] == target, 120)
        for follower in before.keys() - {leader.address}:
            counts = [sample[follower] for sample in samples if follower in sample]
            require(len(counts) > 1 and counts == sorted(counts), f"a follower has started again: {counts}")
        require(cluster.contents() == pairs, "contents differ")
