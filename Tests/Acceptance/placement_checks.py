"""What an operator says about where shards belong."""

import binascii
import os
import signal
import subprocess
import threading

from checks import check
from harness import PROGRAM, Cluster, require


def owned(config, gid):
    return [shard for shard, owner in enumerate(config["shards"]) if owner == gid]


def shard_of(key, shards):
    return binascii.crc_hqx(key.encode(), 0) % 16384 * shards // 16384


class Readers:
    """Reads these keys, again and again."""

    def __init__(self, cluster, keys):
        self.cluster, self.lines = cluster, "".join(f"get {key}\n" for key in keys).encode() * 20

    def __enter__(self):
        self.process = subprocess.Popen(
            [PROGRAM, "kv", "batch"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
            env=dict(os.environ, FLOTILLA_ENDPOINTS=self.cluster.endpoints))
        self.is_done = threading.Event()
        self.thread = threading.Thread(target=self.feed, daemon=True)
        self.thread.start()

    def feed(self):
        while not self.is_done.wait(0.005):
            self.process.stdin.write(self.lines)
            self.process.stdin.flush()
        self.process.stdin.close()

    def __exit__(self, kind, value, trace):
        self.is_done.set()
        self.thread.join(timeout=30)
        self.process.wait(timeout=60)


@check(engines=["rocksdb"])
def pinned_shards_stay_and_weighed_groups_have_their_part(engine):
    with Cluster(engine, groups=(100, 101, 102), replicas=1, controllers=1, shards=12).up() as cluster:
        keys = {f"key{number}": f"value{number}" for number in range(100)}
        cluster.put_many(list(keys.items()))
        pinned = owned(cluster.query(), 100)[0]
        out = cluster.run("controller", "pin", str(pinned)).decode()
        require(f"shard {pinned}: pinned to group 100" in out, out)

        def refused(words, *arguments, code=1):
            number = cluster.query()["config"]
            found, _, err = cluster.cli("controller", *arguments)
            require(found == code and words in err, f"{arguments}: exit {found}: {err}")
            require(cluster.query()["config"] == number, f"{arguments} made a new config")

        refused(f"shard {pinned} is pinned to group 100", "move", str(pinned), "101")
        refused(f"`controller unpin {pinned}`", "leave", "100")
        refused("there are shards 0 to 11", "pin", "12")
        refused("there is no group 7", "pin", str(pinned), "7", code=2)
        refused("there is no group 7", "weight", "7=1", code=2)
        refused("no group would take shards", "drain", "100", "101", "102")
        refused("0 to 1000", "weight", "100=-1", code=64)

        cluster.run("controller", "weight", "101=2")
        cluster.wait_settled()
        require([len(owned(cluster.query(), gid)) for gid in (100, 101, 102)] == [3, 6, 3], f"{cluster.query()}")

        out = cluster.run("controller", "drain", "100").decode()
        require(f"group 100 keeps its pinned shards {pinned}" in out, out)
        cluster.wait_settled()
        config = cluster.query()
        require(owned(config, 100) == [pinned] and config["pinned"] == [pinned], f"{config}")
        require(config["weights"] == {"100": 0, "101": 2, "102": 1}, f"{config}")
        text = cluster.run("controller", "query").decode()
        require(f"\npinned: {pinned}\n" in text and "group 100 has weight 0" in text, text)
        text = cluster.run("controller", "query", "--by-shard").decode()
        require(f"shard {pinned}: group 100  (pinned)" in text and "(weight 0)" in text, text)

        cluster.run("controller", "unpin", str(pinned))
        cluster.wait_settled()
        require(owned(cluster.query(), 100) == [] and "100" in cluster.query()["groups"], f"{cluster.query()}")
        cluster.run("controller", "leave", "100")
        require("100" not in cluster.query()["groups"], f"{cluster.query()}")
        require(cluster.contents() == keys, "contents differ")


@check(engines=["rocksdb"])
def a_plan_changes_nothing_and_history_tells_what_did(engine):
    with Cluster(engine, groups=(100, 101), replicas=1, controllers=1, shards=8).up() as cluster:
        before = cluster.query()

        def plan(*arguments):
            return cluster.json("controller", "plan", *arguments)

        joining = plan("--join", "102=127.0.0.1:1")
        require(len(joining["moves"]) == 2 and all(move["to"] == 102 for move in joining["moves"]), f"{joining}")
        leaving = plan("--leave", "101")
        require([move["shard"] for move in leaving["moves"]] == owned(before, 101), f"{leaving}")
        require(all(move["reason"] == "group 101 leaves" for move in leaving["moves"]), f"{leaving}")
        text = cluster.run("controller", "plan", "--weight", "100=3", "101=1").decode()
        require("group 101 has 4 shards, and its part is 2" in text, text)
        for words, code, arguments in (
                ("Give a change to plan", 64, []), ("there is no group 7", 2, ["--leave", "7"]),
                ("holds data", 1, ["--leave", "100", "101"]), ("named twice", 64, ["--weight", "100=1", "100=2"])):
            found, _, err = cluster.cli("controller", "plan", *arguments)
            require(found == code and words in err, f"plan {arguments}: exit {found}: {err}")
        require(cluster.query() == before, "a plan has changed the map")

        cluster.move(0, 101 if before["shards"][0] == 100 else 100)
        cluster.wait_settled()
        history = cluster.json("controller", "history", "--last", "3")
        require([row["config"] for row in history] == [before["config"] + number for number in (1, 2, 3)], f"{history}")
        require("shard 0: migrating from group" in history[0]["changes"][0], f"{history}")
        require("shard 0: served by group" in history[1]["changes"][0], f"{history}")
        whole = cluster.run("controller", "history", "--last", "4096").decode()
        require("group 100 joined with" in whole and whole.count("\n") == cluster.query()["config"], whole)
        code, _, err = cluster.cli("controller", "query", "4000")
        require(code == 2 and "there is no config 4000; the newest is" in err, err)


@check(engines=["rocksdb"])
def shards_are_spread_by_what_they_carry(engine):
    # Empty shards would all have moved before a signal comes.
    slowly = {"FLOTILLA_FAILPOINTS": "before-activate=400"}
    with Cluster(engine, groups=(100, 101), replicas=1, controllers=1, shards=8).up(slowly) as cluster:
        def rebalance(*arguments):
            return cluster.json("controller", "rebalance", *arguments, timeout=120)

        # By number: after moves by hand.
        for shard in owned(cluster.query(), 101)[:3]:
            cluster.move(shard, 100)
        cluster.wait_settled()
        before = cluster.query()
        dry = rebalance("--dry-run")
        require(len(dry["moves"]) == 3 and cluster.query() == before, f"{dry}")
        done = rebalance("--at-once", "2")
        require(done["moves"] == dry["moves"], f"{dry}, then {done}")
        require(len(owned(cluster.query(), 100)) == 4, f"{cluster.query()}")
        require(rebalance()["moves"] == [], "it wasn't done")

        # Interrupted: what has begun ends, and nothing else begins.
        for shard in owned(cluster.query(), 101):
            cluster.move(shard, 100)
        cluster.wait_settled()
        process = subprocess.Popen(
            [PROGRAM, "controller", "rebalance"], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
            env=dict(os.environ, FLOTILLA_ENDPOINTS=cluster.endpoints))
        require(b"on its way" in process.stderr.readline(), "nothing began")
        process.send_signal(signal.SIGINT)
        process.wait(timeout=30)
        cluster.wait_settled()
        left = rebalance()["moves"]
        require(0 < len(left) < 4 and len(owned(cluster.query(), 100)) == 4, f"{left}")

        # By bytes: two shards of one group have nearly everything.
        hot = owned(cluster.query(), 101)[:2]
        keys = {shard: [key for key in (f"key{number}" for number in range(2000)) if shard_of(key, 8) == shard][:20] for shard in hot}
        cluster.put_many([(key, "x" * 20000) for shard in hot for key in keys[shard]])
        done = rebalance("--by", "bytes")
        require([(move["shard"] in hot, move["to"]) for move in done["moves"]] == [(True, 100)], f"{done}")
        require(rebalance("--by", "bytes")["moves"] == [], "it wasn't done")
        cluster.move(done["moves"][0]["shard"], 101)
        cluster.wait_settled()

        # By load: the same two are read all the time.
        code, _, err = cluster.cli("controller", "rebalance", "--by", "load", "--sample", "1")
        require(code == 0 and "too few to estimate" in err, f"exit {code}: {err}")
        with Readers(cluster, [key for shard in hot for key in keys[shard][:1]]):
            done = rebalance("--by", "load", "--sample", "2")
        require([(move["shard"] in hot, move["to"]) for move in done["moves"]] == [(True, 100)], f"{done}")

        # A group that doesn't answer isn't an empty one.
        for node in cluster.group(100):
            node.kill()
        code, _, err = cluster.cli("controller", "rebalance", "--by", "bytes")
        require(code == 69 and "no leader of group 100 answers" in err, f"exit {code}: {err}")
