"""The commands of one Redis connection take effect in order, and large pipelines do not block."""

import contextlib
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from abort_checks import frozen
from checks import check
from harness import require, wait_for
from managed_cluster import ManagedCluster, one_host, two_groups
from placement_checks import shard_of
from redis_checks import Line


@contextlib.contextmanager
def repeating(port: int, step: Callable[[Line], None]) -> Iterator[None]:
    """Runs `step` in a loop on its own connection until the block ends."""
    stop = threading.Event()

    def loop() -> None:
        with Line(port, timeout=60) as line:
            while not stop.is_set():
                step(line)

    with ThreadPoolExecutor() as pool:
        running = pool.submit(loop)
        try:
            yield
        finally:
            stop.set()
        running.result()


def numbers(line: Line, commands: list[str]) -> list[int]:
    """Sends a pipeline and returns each reply, or its first element, as a number."""
    line.socket.sendall("".join(f"{command}\r\n" for command in commands).encode())
    replies = [line.answer() for _ in commands]
    replies = [reply[1] if isinstance(reply, tuple) else reply for reply in replies]
    others = [reply for reply in replies if not reply[1:].isdigit()]
    require(not others, f"unexpected replies: {others[:3]}")
    return [int(reply[1:]) for reply in replies]


def bulk(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


@check(["rocksdb"])
def pipelined_reads_stay_in_order_beside_an_expiring_key(engine: str) -> None:
    def increment(line: Line) -> None:
        numbers(line, ["INCR {t}n"])

    with ManagedCluster(engine, shards=1, mode="proxy").up() as cluster:
        leader = cluster.leader(100)
        follower = next(node for node in cluster.group(100) if node is not leader)
        cluster.run("kv", "put", "{t}n", "0")
        with repeating(leader.resp_port, increment), repeating(leader.resp_port, increment):
            for node in (leader, follower):
                with Line(node.resp_port) as line:
                    for turn in range(150):
                        line.ask("SET", "{t}k", "v", "PX", 1 + turn % 5)
                        seen = numbers(line, ["MGET {t}n {t}k", "GET {t}n"] * 3)
                        require(seen == sorted(seen), f"a later read returned an older value: {seen}")


@check(["rocksdb"])
def pipelined_writes_to_two_shards_stay_in_order_across_migrations(engine: str) -> None:
    moved, fixed = (next(key for key in map(str, range(99)) if shard_of(key, 2) == shard) for shard in (0, 1))

    def write(line: Line) -> None:
        seen = numbers(line, [f"INCR {moved}", f"INCR {fixed}"] * 20)
        require(seen == [seen[0] + place // 2 for place in range(40)], f"writes out of order: {seen}")

    def read(line: Line) -> None:
        seen = numbers(line, [f"GET {fixed}", f"GET {moved}"] * 4)
        require(all(0 <= seen[place + 1] - seen[place] for place in range(0, 8, 2)), f"a write was overtaken: {seen}")

    with two_groups(engine, mode="proxy").up() as cluster:
        cluster.put_many([(moved, 0), (fixed, 0)])
        port = cluster.group(cluster.owners()[1])[0].resp_port
        with repeating(port, write), repeating(port, read):
            for _ in range(8):
                cluster.move(0, 101 if cluster.owners()[0] == 100 else 100)
                cluster.wait_settled()


@check(["rocksdb"])
def pipelined_proxy_commands_wait_out_a_long_freeze(engine: str) -> None:
    slow = {"FLOTILLA_FAILPOINTS": "before-activate=3000"}
    with two_groups(engine, mode="proxy").up(slow) as cluster:
        cluster.run("kv", "put", "k", "7")
        shard = shard_of("k", 2)
        source = cluster.owners()[shard]
        port = cluster.group(source)[0].resp_port
        with Line(port, timeout=30) as writer, Line(port, timeout=30) as reader, ThreadPoolExecutor() as pool:
            cluster.move(shard, 101 if source == 100 else 100)
            frozen(cluster, shard, source)
            reads = pool.submit(numbers, reader, ["GET k"] * 3)
            require(numbers(writer, ["INCR {k}n"] * 3) == [1, 2, 3] and reads.result() == [7] * 3, "wrong replies")


@check(["rocksdb"])
def pipelined_commands_are_buffered_up_to_the_memory_budget(engine: str) -> None:
    value = b"v" * 10_000
    with one_host(engine, flags=["--memory-budget", "256"]).up() as cluster:
        port = cluster.host.resp_port
        with Line(port, timeout=25) as line:
            line.ask("SET", "k", value)
            line.socket.sendall(b"INCR n\r\n" + bulk(b"SET", b"k", value, b"GET") * 4_000)
            require(line.answer() == b":1", "INCR failed")
            require(all(line.answer() == b"$" + value for _ in range(4_000)), "a reply is wrong")
            # Replies that are much larger than the previous ones wait for the client too.
            line.ask("SET", "large", value * 100)
            line.socket.sendall(b"MGET n\r\n" * 100 + b"MGET large\r\n" * 150)
            require(all(line.answer()[0] == "*" for _ in range(250)), "a read was refused")
        with Line(port, timeout=25) as line:
            line.socket.sendall(bulk(b"ECHO", value) * 12_000)
            while (reply := line.answer()) == b"$" + value:
                pass
            require(reply.startswith(b"-OOM") and line.answer() == b"(closed)", f"past the budget: {reply[:80]!r}")


@check(["mixed"])
def pipelined_reads_and_writes_share_log_entries(engine: str) -> None:
    with ManagedCluster(engine, mode="proxy").up() as cluster:
        def entries() -> int:
            return max(node["commitIndex"] for node in cluster.status(100))

        for node in cluster.group(100):
            before = entries()
            with Line(node.resp_port) as line:
                seen = numbers(line, [f"{verb} {node.number}/{i % 50}" for i in range(500) for verb in ("INCR", "GET")])
                require(seen == [1 + i // 100 for i in range(1_000)], f"wrong replies: {seen}")
                require(entries() - before < 50, f"500 writes took {entries() - before} log entries")
                seen = numbers(line, ["INCR t", "PEXPIRE t 60000", "PTTL t", "DEL t"])
                require(50_000 < seen[2] <= 60_000, f"the TTL in a batch is {seen[2]}")
        cluster.wait_replicas_agree(100)


@check(["mixed"])
def pipelined_proxy_commands_execute_once_and_in_order_across_a_failover(engine: str) -> None:
    counts = [0]

    def write(line: Line) -> None:
        seen = numbers(line, ["INCR n", "GET n"] * 100)
        require(seen == [counts[-1] + 1 + place // 2 for place in range(200)], f"after {counts[-1]}: {seen}")
        counts.append(seen[-1])

    with ManagedCluster(engine, shards=1, mode="proxy").up() as cluster:
        with repeating(cluster.host.resp_port, write):
            for _ in range(3):
                cluster.kill_leader(100)
                wait_for("more pipelines", lambda goal=len(counts) + 5: len(counts) >= goal)
        require(cluster.get("n") == str(counts[-1]), "the counter differs from the last reply")


@check(["lmdb"])
def pipelined_writes_are_forwarded_without_a_controller_or_a_client(engine: str) -> None:
    with one_host(engine).up() as cluster:
        port = cluster.host.resp_port
        cluster.host.replica(0).signal(signal.SIGSTOP)
        with socket.create_connection(("127.0.0.1", port)) as closing:
            closing.sendall(b"PING\r\nGET n\r\n" + b"INCR n\r\n" * 200)
        with Line(port, timeout=30) as line:
            wait_for("200 increments", lambda: line.ask("GET", "n") == b"$200", 20)
