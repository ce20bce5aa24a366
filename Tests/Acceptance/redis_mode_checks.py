"""Standalone mode, follower reads, and the commands that describe a node."""

import itertools
import signal
import time
from functools import partial

from checks import check
from harness import Cluster, require, wait_for
from managed_cluster import one_host, two_groups
from redis_checks import Line
from rpc import status_pb2, unary


def equal(found, expected):
    require(found == expected, f"expected {expected!r:.300}, found {found!r:.300}")


def array(*items):
    return ("*", *(b":%d" % item if isinstance(item, int) else b"$" + item.encode() for item in items))


def follower_of(cluster, gid):
    leader = cluster.leader(gid)
    return next(node for node in cluster.group(gid) if node is not leader and node.process)


@check(["rocksdb"])
def redis_standalone_databases(engine):
    import redis

    with two_groups(engine, shards=8, flags=["--resp-flush"]).up() as cluster:
        ports = [host.resp_port for host in cluster.hosts]
        cluster.run("kv", "put", "native", "kept")
        other = redis.Redis(port=ports[0], db=4)  # in the same shard as database 0
        other.set("a", "other")
        for port in ports:
            client = redis.Redis(port=port)
            equal(client.pipeline().set("a", 1).set("{x}b", 2).set("", 3).rename("a", "c").execute(), [True] * 4)
            equal(sorted(client.keys()), [b"", b"c", b"{x}b"])
            equal(cluster.run("kv", "get", "{db0}c").strip(), b"1")
            client.mset({f"k{number}": number for number in range(1200)})
            equal((client.dbsize(), client.info()["db0"]["keys"], other.randomkey()), (1203, 1203, b"a"))
            equal(len(set(client.scan_iter("k1*", 100, "string"))), 311)
            equal(list(client.scan_iter("k11*", 100, "list")), [])
            equal(redis.Redis(port=port, db=4).scan(client.scan(0)[0]), (0, [b"a"]))
            client.flushdb()
            equal((client.dbsize(), client.randomkey(), other.get("a")), (0, None, b"other"))
        with Line(ports[1]) as line:
            equal(line.ask("SELECT", 16), b"-ERR DB index is out of range")
            line.socket.sendall(b"SELECT 4\r\n" + b"*2\r\n$3\r\nGET\r\n$1\r\na\r\n" * 8 + b"RESET\r\nGET a\r\n")
            equal([line.answer() for _ in range(11)], [b"+OK", *[b"$other"] * 8, b"+RESET", b"$-1"])
            for command in ("INCRBYFLOAT", "SET"):
                line.ask(command, "f", "0.024390243902439025")
                equal(line.ask("INCRBYFLOAT", "f", "-0.024390243902439025"), b"$0")
            line.ask("MULTI")
            require(b"8388608 bytes" in line.ask("SET", "big", bytes(20 << 20)), "the error must name the limit")
            require(line.ask("EXEC").startswith(b"-EXECABORT"), "an oversized command must abort its transaction")
            equal(line.ask("FLUSHALL"), b"+OK")
        equal(cluster.run("kv", "scan", "--keys-only").split(), [b"native"])


@check(["lmdb"])
def redis_info_estimates_a_large_standalone_database(engine):
    import redis

    with one_host(engine).up() as cluster:
        client = redis.Redis(port=cluster.host.resp_port)
        for batch in range(30):
            client.mset({f"k{batch}:{number}": "" for number in range(1000)})
        # INFO gives up counting after a second, which a busy machine can exceed.
        wait_for("an estimate", lambda: 25_000 < client.info()["db0"]["keys"] < 35_000, 30)


@check(["rocksdb"])
def redis_proxy_counts_and_flushes_all_groups(engine):
    with two_groups(engine, mode="proxy", flags=["--resp-flush"]).up() as cluster:
        with Line(cluster.host.resp_port) as line:
            for number in range(1500):
                line.send("SET", number % 40 if number < 80 else 0, "v", "EX", 1000)
            equal({line.answer() for _ in range(1500)}, {b"+OK"})
            equal([line.ask(command) for command in ("DBSIZE", "FLUSHDB", "DBSIZE")], [b":40", b"+OK", b":0"])
        require(not cluster.contents(), "keys remain")


@check(["rocksdb"])
def follower_reads_are_linearizable(engine):
    with Cluster(engine, groups=(100,), controllers=1, resp=True).up() as cluster:
        leader, follower = cluster.leader(100), follower_of(cluster, 100)
        with Line(leader.resp_port) as writer, Line(follower.resp_port) as reader:
            equal(reader.ask("ROLE")[:5], array("slave", "127.0.0.1", leader.resp_port, "connected"))
            require(b"role:slave" in reader.ask("INFO") and b"role:master" in writer.ask("INFO"), "wrong roles")
            reader.ask("READONLY")
            wait_for("cluster version 3", lambda: reader.ask("GET", "n") == b"$-1", seconds=10)
            for number in range(1, 101):
                writer.ask("INCR", "n")
                equal(reader.ask("GET", "n"), b"$%d" % number)
            served = unary(follower.address, "Status/Node", status_pb2.NodeStatusRequest(), status_pb2.NodeStatus)
            require(sum(shard.reads for shard in served.shards) >= 100, "the follower must serve the reads")
            reader.socket.sendall(b"GET n\r\nINCR n\r\nREADWRITE\r\nGET n\r\nREADONLY\r\n")
            equal([reader.answer()[:6] for _ in range(5)], [b"$100", b"-MOVED", b"+OK", b"-MOVED", b"+OK"])

            writer.ask("SET", "brief", "v", "PX", 700)
            equal(reader.ask("GET", "brief"), b"$v")
            time.sleep(0.85)
            equal((reader.ask("GET", "brief"), reader.ask("DBSIZE")), (b"$-1", b":1"))

            others = [node for node in cluster.group(100) if node is not follower]
            for node in others:
                node.signal(signal.SIGSTOP)
            time.sleep(0.05)
            isolated = reader.ask("GET", "n")
            for node in others:
                node.signal(signal.SIGCONT)
            require(isolated.startswith(b"-"), f"an isolated follower returned {isolated}")
        follower.kill()
        for _ in range(4):
            equal(cluster.run("kv", "get", "--follower-reads", "n").strip(), b"100")
        equal(cluster.run("kv", "scan", "--follower-reads").split(), [b"n", b"100"])


@check(["mixed"])
def follower_reads_stay_current_across_migrations(engine):
    with Cluster(engine, controllers=1, shards=1, resp=True).up() as cluster:
        readers = {gid: Line(follower_of(cluster, gid).resp_port, timeout=60) for gid in (100, 101)}
        for reader in readers.values():
            reader.ask("READONLY")
        numbers = itertools.count()

        def write_and_read(target):
            value = b"%d" % next(numbers)
            cluster.run("kv", "put", "n", value.decode())
            replies = {gid: reader.ask("GET", "n") for gid, reader in readers.items()}
            require(all(reply == b"$" + value or reply[:1] == b"-" for reply in replies.values()), f"{value} {replies}")
            return replies[target] == b"$" + value and cluster.settled()

        for target in (100, 101, 100):
            if cluster.owners() != [target]:
                cluster.move(0, target)
            wait_for(f"a read on a follower of group {target}", partial(write_and_read, target), 60)
