"""Moves under what is hardest for them: writers at full rate, a member that hangs, a disk without room."""

import contextlib
import glob
import os
import random
import re
import signal
import sqlite3
import subprocess
import time
from pathlib import Path

from abort_checks import all_at
from checks import check
from faulty_disk import faulty_disk, stalled
from harness import PROGRAM, Cluster, Writers, free_ports, own_mounts, require, wait_for
from overload_checks import ask
from redis_checks import Line


@check(["mixed"], alone="it takes all that the machine has", on_disk=True)
def a_move_converges_under_writers_at_full_rate(engine):
    with Cluster(engine, shards=2) as cluster:
        cluster.group_options += ["--cache-size", "160"]
        cluster.up(faulty_disk(cluster, delay_ms=10))
        for writers, size in ((64, 64 << 10), (1024, 1 << 10)):
            result = cluster.json(
                "bench", "move", "--size", "8", "--value-size", str(size), "--moves", "1", "--writers", str(writers),
                "--readers", "0", "--share", "100", "--timeout", "120", timeout=170)
            require(result["errors"] == 0, f"{result['errors']} operations failed: {result.get('firstError')}")
            print(f"{writers} writers of {size >> 10} KiB: arrived after {result['moves'][0]['arrived'] / 1000:.1f} s")
        for gid in (100, 101):
            cluster.wait_replicas_agree(gid)
        for node in cluster.nodes:
            with open(f"/proc/{node.process.pid}/status") as status:
                memory = next(int(line.split()[1]) for line in status if line.startswith("RssAnon")) >> 10
            require(memory < 768, f"{node.directory} holds {memory} MiB")


@check(["lmdb"], alone="it tests the default election timeout")
def a_stall_of_all_disks_is_waited_out(engine):
    """For longer than an election timeout, as when they are one disk that somebody else writes much to."""
    with Cluster(engine, groups=(100,), controllers=1, shards=1, resp=True) as cluster:
        cluster.up(faulty_disk(cluster, delay_ms=10))
        with Line(cluster.leader(100).resp_port) as line:
            require(line.ask("INCR", "count") == b":1", "the first write fails")
            with stalled(cluster, *cluster.nodes):
                line.send("INCR", "count")
                time.sleep(0.9)
            require((answer := line.answer()) == b":2", f"the client heard {answer}")
            require(line.ask("SLOWLOG", "GET", "1")[1][4] == ("*", b"$INCR", b"$count"), "it isn't among the slow commands")


@check(["rocksdb"], alone="it tests the default election timeout")
def a_leader_whose_disk_alone_stalls_hands_over(engine):
    with Cluster(engine, groups=(100,), controllers=1, shards=1) as cluster:
        disk = faulty_disk(cluster)
        cluster.up()
        for node in cluster.group(100):
            node.kill()
        for node in cluster.group(100):
            node.start(disk)
        cluster.run("kv", "put", "before", "the stall")
        leader = cluster.leader(100)
        with subprocess.Popen([PROGRAM, "kv", "batch", "--endpoints", cluster.endpoints], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, text=True) as client:
            def put():
                began = time.monotonic()
                print("put key value", file=client.stdin, flush=True)
                require((answer := client.stdout.readline()) == "OK\n", f"the client says {answer!r}")
                return time.monotonic() - began
            for _ in range(20):
                put()
            with stalled(cluster, leader):
                print(f"a put took {put() * 1000:.0f} ms")
                wait_for("its word", lambda: "its disk has stalled" in leader.log_text())
        cluster.wait_replicas_agree(100)


@check(["rocksdb", "lmdb"])
def killed_receiver_copies_the_shard_again(engine):
    with Cluster(engine, replicas=1, controllers=1, shards=1).up({"FLOTILLA_FAILPOINTS": "batch-fetched=8000"}) as cluster:
        target = 201 - cluster.owners()[0]
        member = cluster.group(target)[0]
        keys = {f"key{number}": random.Random(number).randbytes(50_000).hex() for number in range(100)}
        cluster.put_many(list(keys.items()))
        cluster.move(0, target)
        wait_for("bytes to arrive", lambda: any(row.get("copiedBytes") for row in cluster.status(target)[0]["arriving"]))
        member.kill()
        cluster.run("kv", "put", "meanwhile", "written")
        member.start()
        cluster.wait_settled()
        require(cluster.contents() == keys | {"meanwhile": "written"}, "contents differ")
        require(not glob.glob(f"{member.directory}/**/loading-*", recursive=True), "an unfinished table is left")


@check(["mixed", "rocksdb"])
def members_of_several_engines_share_an_export(engine):
    """Also if the one of LMDB, which knows only the portable form, asks long after the others."""
    with Cluster(engine, controllers=1, shards=1) as cluster:
        members = dict(zip(cluster.group(101), free_ports(3)))
        late = cluster.group(101)[1]
        late.engine = "lmdb"
        for node, port in members.items():
            node.arguments = lambda words=node.arguments() + ["--http-port", str(port)]: words
        late.start({"FLOTILLA_FAILPOINTS": "before-fetch=2500,batch-fetched=8000"})
        cluster.up({"FLOTILLA_FAILPOINTS": "batch-fetched=8000"})
        require(cluster.owners() == [100], "the shard begins at the target")
        cluster.put_many([(f"key{number}", random.Random(number).randbytes(50_000).hex()) for number in range(100)])

        def heard(port):
            page = ask(f"127.0.0.1:{port}", "/metrics")[1].decode()
            return len(re.findall(r"^flotilla_network_peer_round_trip_time_seconds_count\S* [1-9]", page, re.M))

        wait_for("the members to have heard each other", lambda: all(heard(port) == 2 for port in members.values()))
        cluster.move(0, 101)
        wait_for("all to fetch", lambda: all(
            any(row.get("copiedBytes") for row in node["arriving"]) for node in cluster.status(101)))
        pages = [ask(f"127.0.0.1:{port}", "/metrics")[1].decode() for port in members.values()]
        require(any(re.search(r'^flotilla_move_step{.*step="copying".*} 1$', page, re.M) for page in pages), "no metric tells of it")
        exports = [glob.glob(f"{node.directory}/staging/out-*/0-0") for node in cluster.group(100)]
        require(all(len(each) <= 1 for each in exports), f"a node has two exports of the shard: {exports}")
        require(any(Path(path).read_bytes()[:4] == b"FCK1" for each in exports for path in each), "none is portable")


@check(["rocksdb"])
def a_move_under_way_shows_in_the_status_of_its_target(engine):
    with Cluster(engine, replicas=1, controllers=1, shards=1).up({"FLOTILLA_FAILPOINTS": "batch-fetched=8000"}) as cluster:
        source = cluster.owners()[0]
        target = 101 if source == 100 else 100
        said = cluster.run("controller", "join", f"{target}={cluster.addresses[target][0]}").decode()
        require(f"group {target} has joined already" in said, f"a repeated join says {said!r}")
        cluster.put_many([(f"key{number}", random.Random(number).randbytes(50_000).hex()) for number in range(100)])
        cluster.move(0, target)
        row = wait_for("bytes to arrive", lambda: [row for row in cluster.status(target)[0]["arriving"] if row.get("copiedBytes")])[0]
        require((row["shardId"], row["from"]) == (0, source) and row["copiedBytes"] < row["totalBytes"], f"{row}")
        move = cluster.json("controller", "moves")["moves"][0]
        require(move["keys"] > 0 and move["totalBytes"] == row["totalBytes"] and move["remainingMs"] > 0, f"{move}")


def make_lead(cluster, node, environment=None):
    """Starts its group anew so that it has the longer log of the two that vote."""
    helper, voter = (other for other in cluster.group(node.gid) if other is not node)
    # It stops first, so that it lacks every entry after `before`.
    voter.kill()
    before = max(row["lastIndex"] for row in cluster.status(node.gid) if row["role"] != "Offline")
    for member in (node, helper):
        member.kill()
    node.start()
    helper.start()
    wait_for("an entry of a new term", lambda: any(row["commitIndex"] > before for row in cluster.status(node.gid)))
    node.kill()
    helper.kill()
    node.start(environment)
    voter.start()
    require(cluster.leader(node.gid) is node, "another one leads")
    helper.start()


@check(["rocksdb"])
def a_slow_leader_of_the_target_passes_its_office_on(engine):
    with Cluster(engine, controllers=1, shards=1).up() as cluster:
        all_at(cluster, 100)
        keys = {f"key{number}": f"value{number}" for number in range(60)}
        cluster.put_many(list(keys.items()))
        slow = cluster.group(101)[0]
        make_lead(cluster, slow, {"FLOTILLA_FAILPOINTS": "before-fetch=600000"})
        cluster.wait_replicas_agree(101)
        cluster.move(0, 101)
        wait_for("the shard", lambda: cluster.owners() == [101], 120)
        slow.wait_for_log("transferring leadership")
        require(cluster.contents() == keys, "contents differ")


@check(["sqlite"])
def a_source_that_has_lost_a_row_keeps_its_copy_until_that_member_is_stopped(engine):
    with Cluster(engine, controllers=1, shards=1).up({"FLOTILLA_FAILPOINTS": "before-collect=600000"}) as cluster:
        require(cluster.owners() == [100], "the shard begins at the target")
        keys = {f"key{number}": f"value{number}" for number in range(60)}
        cluster.put_many(list(keys.items()))
        cluster.move(0, 101)
        wait_for("the activation", lambda: cluster.owners() == [101])
        cluster.wait_replicas_agree(100)
        damaged = cluster.group(100)[0]
        damaged.kill(signal.SIGTERM)
        file, = glob.glob(f"{damaged.directory}/**/engine.db", recursive=True)
        with contextlib.closing(sqlite3.connect(file, isolation_level=None)) as database:
            tables = [name for name, in database.execute("SELECT name FROM sqlite_master WHERE type = 'table' AND name LIKE 'f%'")]
            removed = sum(database.execute(f"DELETE FROM {table} WHERE substr(k, 2) = ?", [b"key7"]).rowcount for table in tables)
        require(removed > 0, "the row wasn't found")
        make_lead(cluster, damaged)
        for node in cluster.group(101):
            node.kill()
        for node in cluster.group(101):
            node.start()
        wait_for("the alarm", lambda: "keeping both" in damaged.log_text(), 30)
        require([move["phase"] for move in cluster.query()["moves"]] == ["Collecting"], f"{cluster.query()}")
        damaged.kill(signal.SIGTERM)
        wait_for("the move to end", lambda: cluster.query()["moves"] == [], 30)
        require(cluster.contents() == keys, "contents differ")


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
                wait_for("the shards to arrive", lambda: cluster.owners() == [101, 101])
            finally:
                hung.signal(signal.SIGCONT)
            cluster.wait_settled()
        writers.verify()
        cluster.wait_replicas_agree(101)


@check(["mixed", "lmdb"])
def a_member_that_hangs_through_a_whole_move_needs_no_snapshot(engine):
    """It has a copy that is out of date, and the source has none any more."""
    with Cluster(engine, controllers=1, shards=1).up({"FLOTILLA_FAILPOINTS": "before-freeze=3000"}) as cluster:
        target = 201 - cluster.owners()[0]
        keys = {f"key{number}": "x" * 1000 for number in range(100)}
        cluster.put_many(list(keys.items()))
        leader = cluster.leader(target)
        hung = next(node for node in cluster.group(target) if node is not leader)
        cluster.move(0, target)
        wait_for("its first copy", lambda: "copied shard 0" in hung.log_text())
        hung.signal(signal.SIGSTOP)
        try:
            cluster.run("kv", "put", "before", "the freeze")
            cluster.wait_settled()
            cluster.run("kv", "put", "after", "the move")
        finally:
            hung.signal(signal.SIGCONT)
        cluster.wait_replicas_agree(target)
        require("loaded a snapshot" not in hung.log_text(), "it has fetched the whole group")
        require(cluster.contents() == keys | {"before": "the freeze", "after": "the move"}, "contents differ")
        print(*[line.split("] ")[-1] for line in hung.log_text().split("\n") if "copied shard" in line], sep="; ")


@check(["lmdb"])
def a_client_in_use_hears_of_a_new_map_without_asking(engine):
    """Nobody who could tell it is left when it next asks for the shard."""
    with Cluster(engine, replicas=1, controllers=1, shards=1).up() as cluster:
        source = cluster.owners()[0]
        with subprocess.Popen([PROGRAM, "kv", "batch", "--endpoints", cluster.endpoints], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, text=True) as client:
            def put():
                print("put key value", file=client.stdin, flush=True)
                require((answer := client.stdout.readline()) == "OK\n", f"the client says {answer!r}")
            put()
            time.sleep(1.1)
            put()
            cluster.move(0, 201 - source)
            cluster.wait_settled()
            time.sleep(3)
            for node in cluster.group(0) + cluster.group(source):
                node.kill()
            put()


@check(["lmdb"], slow="it fills a disk", waits=True)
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
            require(cluster.owners() == [100], "the shard is where there is no room for it")
            os.remove(ballast)
            all_at(cluster, 101)
            require(cluster.owners() == [101], "the shard has not arrived")
            require(cluster.contents() == keys | {"meanwhile": "served"}, "contents differ")
        finally:
            target.kill()
            subprocess.run(["umount", target.directory], check=False)
