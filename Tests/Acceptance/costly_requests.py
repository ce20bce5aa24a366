"""Costly requests and the largest requests. Each checks its result; `scripts/bench costly` times them."""

import contextlib
import json
import os
import re
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checks import check
from gateway_checks import get
from harness import require, wait_for
from managed_cluster import one_host
from overload_checks import resident
from redis_checks import Line
from redis_delivery_checks import disconnect, one_group
from redis_mode_checks import equal, follower_of

MEMBERS = 150_000
# The scores differ, so it scans the whole set.
COUNT = ("ZLEXCOUNT", "z", "(member0", "+")
SPIN = "for i = 1, 2e7 do end "


def connect(node):
    return Line(node.resp_port, 120)


@contextlib.contextmanager
def repeating(node, *command, database=0):
    """Repeats a command in the background. Yields the list of its latencies in seconds."""
    seconds, done = [], threading.Event()

    def repeat():
        with connect(node) as line:
            line.ask("SELECT", database)
            while not done.wait(0.005):
                start = time.monotonic()
                require((reply := line.ask(*command))[:1] in b"+:$", f"{command}: {reply}")
                seconds.append(time.monotonic() - start)

    with ThreadPoolExecutor(1) as pool:
        future = pool.submit(repeat)
        try:
            yield seconds
        finally:
            done.set()
        future.result()


@contextlib.contextmanager
def loaded_group(engine):
    with one_group(engine).up() as cluster:
        with connect(cluster.leader(100)) as line:
            for start in range(0, MEMBERS, 5_000):
                line.ask("ZADD", "z", *(word for n in range(start, start + 5_000) for word in (n + 0.5, f"member{n}")))
            for start in range(100_000, 130_000, 1_000):
                items = [json.dumps({"identifier": n, "x": "x" * 245}) for n in range(start, start + 1_000)]
                line.ask("RPUSH", "json", *items)
        yield cluster


def term(cluster):
    return max(row["term"] for row in cluster.status(100))


def transaction(node, commands):
    with connect(node) as line:
        return line.pipeline(["MULTI"], *commands, ["EXEC"])[-1]


def multi_of_large_scripts(leader, _):
    before = resident(leader)
    reply = transaction(leader, [("EVAL", f"redis.call('setbit', 'day{n}', 67108863, 1)", 0) for n in range(200)])
    require(b"split it" in reply, f"EXEC returned {reply[:100]}")
    with open(f"/proc/{leader.process.pid}/status") as status:
        peak = next(int(line.split()[1]) >> 10 for line in status if line.startswith("VmHWM"))
    require(peak - before < 256, f"the leader grew by {peak - before} MiB")


def script_on_expiring_keys(leader, _):
    script = f"local keys = redis.call('keys', 'cache:*') {SPIN} return redis.call('del', 'none', unpack(keys))"
    with connect(leader) as line:
        line.pipeline(*(("SET", f"cache:{n}", "x", "PX", 10 * n) for n in range(1, 2_001)))
        equal([line.ask("EVAL", script, 0)[:1], line.ask("KEYS", "cache:*")], [b":", ("*",)])


def read_only_scripts_on_a_busy_key(leader, _):
    with repeating(leader, "INCR", "busy"):
        reply = transaction(leader, [("EVAL_RO", SPIN + "return redis.call('get', 'busy')", 0)] * 10)
    require(len(reply) == 11 and len(set(reply[1:])) == 1, f"EXEC returned {reply}")


def abandoned_reads(leader, _):
    def ticks():
        """Of the reader threads alone, because other clients may keep the node busy."""
        threads = []
        for path in Path(f"/proc/{leader.process.pid}/task").iterdir():
            with contextlib.suppress(OSError):
                threads.append((path / "stat").read_text().split())
        readers = [fields for fields in threads if fields[1] == "(read-pool)"]
        require(readers, "the node has no reader threads")
        return sum(int(fields[13]) + int(fields[14]) for fields in readers)

    def is_idle():
        before = ticks()
        time.sleep(0.5)
        return ticks() - before < 10

    line = connect(leader)
    line.socket.sendall(Line.encode(COUNT) * 1_000)
    disconnect(line)
    wait_for("the abandoned reads to stop", is_idle, 20)


def reads_through_a_follower(_, follower):
    with connect(follower) as line:
        equal(line.pipeline(*[COUNT] * 20), [b":%d" % (MEMBERS - 1)] * 20)
    equal(transaction(follower, [COUNT] * 20), ("*", *[b":%d" % (MEMBERS - 1)] * 20))


def script_on_similar_strings(leader, _):
    with connect(leader) as line:
        reply = line.ask("EVAL", "return #redis.call('lrange', 'json', 0, -1)", 0)
    require(reply == b":30000" or b"2000 ms of CPU time" in reply, f"EVAL returned {reply}")
    return reply.decode()


def large_replies(leader, _):
    lines = [connect(leader) for _ in range(4)]
    for line in lines:
        line.socket.sendall(Line.encode(["ZRANGE", "z", 0, -1, "WITHSCORES"]) + Line.encode(["QUIT"]))
    for line in lines:
        equal(line.file.read().count(b".5\r\n"), MEMBERS)
        disconnect(line)


def large_write(leader, _):
    with connect(leader) as line:
        equal(line.ask("ZUNIONSTORE", "copy", 2, "z", "z"), b":%d" % MEMBERS)


def large_copy(leader, _):
    with connect(leader) as line:
        for _ in range(420):
            line.ask("RPUSH", "large", *(os.urandom(1_000) for _ in range(100)))
        equal([line.ask("COPY", "large", "second"), line.ask("LLEN", "second")], [b":1", b":42000"])


def large_transaction(_, follower):
    equal(transaction(follower, [("SREM", "absent", *["m"] * 60_000)] * 30), ("*", *[b":0"] * 30))


def long_script(leader, _):
    with connect(leader) as line:
        equal(line.ask("EVAL", "for i = 1, 50000 do redis.call('set', 'k' .. i, i, 'ex', 900) end return 1", 0), b":1")


def element(number):
    return b"%-1024d" % number


def bulk_list(_, follower):
    with connect(follower) as line:
        for start in range(0, 70_000, 1_000):
            line.ask("RPUSH", "queue", *map(element, range(start, start + 1_000)))
        require(line.ask("LRANGE", "queue", 0, 9_999)[1:] == tuple(b"$" + element(n) for n in range(10_000)), "LRANGE")
        equal(line.ask("LREM", "queue", 0, element(35_000)), b":1")
        equal([line.ask("LINDEX", "queue", 35_000), line.ask("DEL", "queue")], [b"$" + element(35_001), b":1"])


def bulk_sorted_set(_, follower):
    with connect(follower) as line:
        for start in range(0, 46_000, 1_000):
            line.ask("ZADD", "late", *(word for n in range(start, start + 1_000) for word in (n, element(n))))
        equal([line.ask("ZREMRANGEBYSCORE", "late", 0, 44_999), line.ask("ZCARD", "late")], [b":45000", b":1000"])


def bulk_arguments(_, follower):
    with connect(follower) as line:
        equal(line.ask("SADD", "many", *range(70_000)), b":70000")
        equal(line.ask("MSET", *(word for n in range(20_000) for word in (f"old{n}", n))), b"+OK")
    equal(transaction(follower, [("DEL", f"old{n}") for n in range(20_000)]), ("*", *[b":1"] * 20_000))


CASES = [
    multi_of_large_scripts, script_on_expiring_keys, read_only_scripts_on_a_busy_key, abandoned_reads,
    reads_through_a_follower, script_on_similar_strings, large_replies, large_write, large_transaction, long_script,
    large_copy, bulk_arguments,
]


def require_no_election(cluster, cases):
    before = term(cluster)
    for case in cases:
        case(cluster.leader(100), follower_of(cluster, 100))
        require(term(cluster) == before, f"{case.__name__} caused an election")


@check(["mixed"], alone="other checks could cause an election")
def costly_requests_complete_without_an_election(engine):
    with loaded_group(engine) as cluster:
        require_no_election(cluster, CASES)


@check(["mixed"], alone="other checks could cause an election")
def bulk_commands_on_large_elements_complete_without_an_election(engine):
    with one_group(engine).up() as cluster:
        require_no_election(cluster, [bulk_sorted_set, bulk_list])


@check(["rocksdb"])
def costly_read_stops_when_its_client_leaves_a_host(engine):
    with one_host(engine).up() as cluster, connect(cluster.host) as line:
        line.ask("ZADD", "z", *(word for n in range(20_000) for word in (n + 0.5, f"member{n}")))
        for command in [("MULTI",)] + [COUNT] * 800:
            line.ask(*command)
        line.socket.sendall(Line.encode(("EXEC",)))
        time.sleep(0.1)
        # The host cannot tell this from a close, but the reply remains readable.
        line.socket.shutdown(socket.SHUT_WR)
        reply = line.answer()
        require(b"cancelled" in reply, f"the read was not cancelled: {reply}")
        # The leader counts an error only if it has stopped the read.
        errors = re.findall(r"^flotilla_operation_errors_total\S* (\d+)", get(cluster.host, "/metrics")[1], re.M)
        equal(sum(map(int, errors)), 1)
