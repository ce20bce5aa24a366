"""Moves under what is hardest for them: writers at full rate, a member that hangs, a disk without room."""

import os
import random
import signal
import subprocess

from abort_checks import all_at
from checks import check
from harness import Cluster, Writers, own_mounts, require, wait_for


@check(["mixed"], alone="it takes all that the machine has")
def a_move_converges_under_writers_at_full_rate(engine):
    with Cluster(engine, shards=2).up() as cluster:
        for writers, size in ((64, 64 << 10), (1024, 1 << 10)):
            result = cluster.json(
                "bench", "move", "--size", "8", "--value-size", str(size), "--moves", "1", "--writers", str(writers),
                "--readers", "0", "--share", "100", "--timeout", "120", timeout=170)
            require(result["errors"] == 0, f"{result['errors']} operations failed: {result.get('firstError')}")
            print(f"{writers} writers of {size >> 10} KiB: arrived after {result['moves'][0]['arrived'] / 1000:.1f} s")
        for gid in (100, 101):
            cluster.wait_replicas_agree(gid)


@check(["mixed"])
def a_hung_member_of_the_target_holds_no_move_up_and_catches_up(engine):
    with Cluster(engine, shards=2).up() as cluster:
        all_at(cluster, 100)
        leader = cluster.leader(101)
        hung = next(node for node in cluster.group(101) if node is not leader)
        with Writers(cluster, count=4, rest=0.02) as writers:
            wait_for("writes", lambda: writers.total() > 20)
            hung.signal(signal.SIGSTOP)
            try:
                for shard in (0, 1):
                    cluster.move(shard, 101)
                wait_for("the shards to arrive", lambda: cluster.query()["shards"] == [101, 101])
            finally:
                hung.signal(signal.SIGCONT)
            cluster.wait_settled()
        writers.verify()
        cluster.wait_replicas_agree(101)


@check(["lmdb"], slow="it fills a disk")
def a_move_to_a_full_disk_ends_by_itself_and_arrives_once_there_is_room(engine):
    own_mounts()
    with Cluster(engine, replicas=1, controllers=1, shards=1) as cluster:
        target = cluster.group(101)[0]
        for node in cluster.group(100) + [target]:
            node.arguments = lambda words=node.arguments(): words + ["--move-timeout", "10"]
        os.mkdir(target.directory)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=300m", "tmpfs", target.directory], check=True)
        try:
            cluster.up()
            all_at(cluster, 100)
            keys = {f"key{number}": random.Random(number).randbytes(50_000).hex() for number in range(120)}
            cluster.put_many(list(keys.items()))
            room = os.statvfs(target.directory)
            ballast = os.path.join(target.directory, "ballast")
            with open(ballast, "wb") as file:
                os.posix_fallocate(file.fileno(), 0, room.f_bavail * room.f_frsize - (4 << 20))
            cluster.move(0, 101)
            cluster.run("kv", "put", "meanwhile", "served")
            cluster.wait_settled(120)
            require(cluster.query()["shards"] == [100], "the shard is where there is no room for it")
            os.remove(ballast)
            all_at(cluster, 101)
            require(cluster.query()["shards"] == [101], "the shard has not arrived")
            require(cluster.contents() == keys | {"meanwhile": "served"}, "contents differ")
        finally:
            target.kill()
            subprocess.run(["umount", target.directory], check=False)
