"""Replaced owners that come back, and key versions after data loss."""

import copy
import re
import time

from checks import check
from harness import Cluster, free_ports, require, wait_for
from managed_cluster import one_host
from redis_checks import Line


def version(cluster, key):
    return int(cluster.json("kv", "get", key)["version"])


def require_no_service(nodes):
    """Sends requests from the nodes' start, for longer than an election takes."""
    def probe():
        for node in nodes:
            try:
                with Line(node.resp_port) as line:
                    replies.extend(line.ask(*words) for words in (["GET", "k"], ["SET", "k", "stale"], ["MGET", "k"]))
            except ConnectionRefusedError:
                return False
        times.append(time.monotonic())
        return times[-1] > times[0] + 2
    replies, times = [], []
    wait_for("replies of the old nodes", probe)
    served = [reply for reply in replies if reply[:1] != b"-"]
    require(not served, f"an old node serves: {served[:3]}")


def restart(nodes):
    for node in nodes:
        node.kill()
        node.start()


@check(waits=True)
def fencing_outlasts_restarts_after_give_up(engine):
    with Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=1, resp=True).up() as cluster:
        for _ in range(5):
            cluster.run("kv", "put", "k", "old")
        before = version(cluster, "k")
        [old] = cluster.group(100)
        old.kill()
        code, _, advice = cluster.cli("controller", "give-up", "100", "--lose-data")
        require(code == 0, advice)
        old.start()
        require_no_service([old])
        old.kill()

        new = copy.copy(old)
        old.cluster = copy.copy(cluster)
        cluster.addresses = cluster.addresses | {100: [f"127.0.0.1:{free_ports(1)[0]}"]}
        cluster.resp_ports = {100: free_ports(1)}
        new.directory, new.log = old.directory + "-new", old.log + "-new"
        cluster.nodes.append(new)
        new.start()
        wait_for("the empty shard", lambda: cluster.cli("kv", "get", "k", "--timeout", "3")[0] == 2)
        cluster.run("kv", "put", "k", "new")
        require(version(cluster, "k") > before, "a version was reused")

        old.start()
        require_no_service([old])
        with Line(old.resp_port) as line:
            moved = rb"-MOVED \d+ 127.0.0.1:%d" % new.resp_port
            wait_for("a redirect", lambda: re.fullmatch(moved, line.ask("GET", "k")))
        cluster.group(0)[0].kill()
        restart([old])
        require_no_service([old])
        require("is fenced" in old.log_text() and "old nodes are stopped" in advice, "the operator is not told")


@check(["rocksdb"], waits=True)
def fencing_stops_the_old_majority_after_group_recover(engine):
    with Cluster(engine, groups=(100,), controllers=1, shards=1, resp=True).up() as cluster:
        survivor, *lost = cluster.group(100)
        cluster.run("kv", "put", "k", "old")
        cluster.wait_replicas_agree(100)
        survivor.kill()
        for _ in range(5):
            cluster.run("kv", "put", "k", "lost")
        before = version(cluster, "k")
        for node in lost:
            node.kill()
        cluster.run("group", "recover", "--db", survivor.directory, "--force-new-membership")
        survivor.start()
        wait_for("the new membership", lambda: lost[0].address not in str(cluster.query()["groups"]))
        cluster.run("kv", "put", "k", "new")
        restart(lost)
        require_no_service(lost)
        require(version(cluster, "k") > before, "a version was reused")


@check(["rocksdb"], waits=True)
def fencing_discards_the_copy_of_a_force_aborted_target(engine):
    held = {"FLOTILLA_FAILPOINTS": "before-collect=60000"}
    with Cluster(engine, replicas=1, controllers=1, shards=1, resp=True).up(held) as cluster:
        [source], [target] = cluster.group(100), cluster.group(101)
        cluster.run("kv", "put", "k", "old")
        cluster.move(0, 101)
        wait_for("the activation", lambda: cluster.owners() == [101])
        for _ in range(5):
            cluster.run("kv", "put", "k", "lost")
        versions = [version(cluster, "k")]
        target.kill()
        cluster.run("controller", "move", "0", "--force-abort", "--accept-loss")
        cluster.run("kv", "put", "k", "new")
        versions.append(version(cluster, "k"))
        source.kill()
        cluster.run("controller", "give-up", "100", "--lose-data")
        cluster.run("controller", "leave", "100")
        target.start()
        require(cluster.get("k") is None, "a shard that starts empty has an old key")
        cluster.run("kv", "put", "k", "newest")
        versions.append(version(cluster, "k"))
        require(versions[0] < versions[1] < versions[2], f"versions do not increase: {versions}")


@check(["rocksdb"], waits=True)
def fencing_redirects_clients_of_a_force_aborted_target(engine):
    held = {"FLOTILLA_FAILPOINTS": "before-collect=60000"}
    with Cluster(engine, replicas=1, controllers=1, shards=1, resp=True).up(held) as cluster:
        [source], [target] = cluster.group(100), cluster.group(101)
        cluster.run("kv", "put", "k", "old")
        cluster.move(0, 101)
        wait_for("the activation", lambda: cluster.owners() == [101])
        target.kill()
        cluster.run("controller", "move", "0", "--force-abort", "--accept-loss")
        target.start()
        wait_for("the frozen copy", lambda: cluster.status(101)[0]["shards"][0]["state"] == "BePulling")
        # The fence redirects clients for up to 100 ms after the freeze.
        time.sleep(0.5)
        with Line(target.resp_port) as line:
            for words in (["GET", "k"], ["SET", "k", "v"], ["BRPOP", "k", "1"],
                          ["EVAL", "return redis.call('GET', KEYS[1])", "1", "k"]):
                reply = line.ask(*words)
                require(re.fullmatch(rb"-MOVED \d+ 127.0.0.1:%d" % source.resp_port, reply), f"{words}: {reply}")


@check(["rocksdb"])
def watch_on_an_absent_key_sees_a_set_and_delete(engine):
    with one_host(engine).up() as cluster:
        for key, expected in (("k", b"*-1"), ("other", ("*", b"+OK"))):
            with Line(cluster.host.resp_port) as line:
                require(line.ask("WATCH", "k") == b"+OK", "WATCH failed")
                with Line(cluster.host.resp_port) as writer:
                    writer.ask("SET", key, "v")
                    writer.ask("DEL", key)
                line.ask("MULTI")
                line.ask("SET", "{k}2", "v")
                reply = line.ask("EXEC")
                require(reply == expected, f"after {key} was set and deleted, EXEC returned {reply}")
