"""Bounds the engine reads, Raft log entries and allocations of requests that pass a host's gateway.

The cluster has one host, because the batching of replication depends on timing. runtime_counts.py covers followers.
"""

import contextlib
import os
import re
import signal
import time
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path

from checks import check
from harness import built, require, wait_for
from managed_cluster import Host, ManagedCluster, one_host
from redis_checks import Line
from rpc import Kv, kv_pb2
from runtime_counts import Counted, show

CONNECTIONS: int = 50
REQUESTS: int = 1_000
VALUE: bytes = b"v" * 256
KINDS: tuple[str, ...] = ("read", "entry", "allocation")
# Per request, in the order of KINDS. The gateway and the replica count together. Allocations have a margin of 20%.
BOUNDS: dict[str, tuple[float, float, float]] = {
    "SET": (0.25, 0.1, 38),
    "GET": (1.25, 0.1, 27),
    "put": (0.25, 1.1, 70),
    "get": (1.25, 0.1, 70),
}


def redis_requests(host: Host, lines: list[Line], command: str, keys: list[bytes]) -> None:
    """Pauses the gateway while each connection sends a command, so that all arrive in one turn of its event loop."""
    arguments, expected = ([VALUE], b"+OK") if command == "SET" else ([], b"$" + VALUE)
    for first in range(0, len(keys), len(lines)):
        host.signal(signal.SIGSTOP)
        os.waitpid(host.pid, os.WUNTRACED)
        for line, key in zip(lines, keys[first:first + len(lines)], strict=True):
            line.send(command, key, *arguments)
        host.signal(signal.SIGCONT)
        replies = {line.answer() for line in lines}
        require(replies == {expected}, f"{command} returned {replies}")


def unary_requests(client: Kv, command: str, keys: list[bytes]) -> None:
    for key in keys:
        if command == "put":
            client.call(kv_pb2.Request(put=kv_pb2.Put(key=key, value=VALUE), forward=True), timeout=60)
        else:
            response = client.call(kv_pb2.Request(get=kv_pb2.Get(key=key), forward=True), timeout=60)
            require(response.get.value == VALUE, f"get returned {response}")


class Meter:
    """Counts by (kind, function), without what an idle host does."""

    def __init__(self, counted: Counted, cluster: ManagedCluster) -> None:
        self.counted: Counted = counted
        self.cluster: ManagedCluster = cluster
        self.replica = cluster.host.replica(100)
        self.idle_rates: dict[tuple[str, str], float] = {}
        counts, seconds = self.measure(partial(time.sleep, 2))
        self.idle_rates = {key: count / seconds for key, count in counts.items()}

    def totals(self) -> Counter:
        status = wait_for("the replica's status", lambda: self.cluster.probe.status(self.replica.address, brief=True))
        entries = Counter({("entry", ""): status.last_index})
        return self.counted.of(self.cluster.host) + self.counted.of(self.replica) + entries

    def measure(self, run: Callable[[], None]) -> tuple[Counter, float]:
        before, start = self.totals(), time.monotonic()
        run()
        counts = self.totals() - before
        seconds = time.monotonic() - start
        return counts - Counter({key: rate * seconds for key, rate in self.idle_rates.items()}), seconds


@check(["rocksdb"], builds=["flotilla-counted"])
def gateway_requests_stay_within_their_counts(engine: str) -> None:
    program = built("flotilla-counted")
    cluster = one_host(engine, shards=1, flags=["--event-loops=1", "--check-interval=0"])
    cluster.server = program
    counted = Counted(program, cluster)
    with cluster.up(counted.environment), contextlib.ExitStack() as stack:
        address = cluster.host.replica(100).address
        wait_for("the newest cluster version", lambda: any(
            status.versions.active == status.versions.newest for status in cluster.probe.statuses([address])))
        lines = [stack.enter_context(Line(cluster.host.resp_port, 60)) for _ in range(CONNECTIONS)]
        require(lines[0].ask("SET", "expiring", VALUE, "EX", 86_400) == b"+OK", "SET with a TTL failed")
        redis, unary = partial(redis_requests, cluster.host, lines), partial(unary_requests, Kv(cluster.host.address))
        meter, excesses = Meter(counted, cluster), []
        for command, send in {"SET": redis, "GET": redis, "put": unary, "get": unary}.items():
            # Each key is written once, so a read before the write would miss the row cache.
            keys = [b"key:%d" % number for number in range(2 * CONNECTIONS + REQUESTS)]
            send(command, keys[REQUESTS:])
            counts, _ = meter.measure(partial(send, command, keys[:REQUESTS]))
            found = [sum(count for key, count in counts.items() if key[0] == kind) / REQUESTS for kind in KINDS]
            print(f"   {command}: {found[0]:.2f} engine reads, {found[1]:.2f} log entries, {found[2]:.1f} allocations")
            require(found[2] > 0, "no allocation was counted")
            if exceeded := [f"{kind} count of a {command} is {count:.2f}, above {bound}"
                            for kind, count, bound in zip(KINDS, found, BOUNDS[command], strict=True) if count > bound]:
                show("host", {key: count / REQUESTS for key, count in counts.items() if key[1]}, command)
                excesses += exceeded
        require(not excesses, "the " + "; the ".join(excesses))
        # A key that was never written is in no cache.
        before = meter.totals()
        lines[0].ask("GET", "absent")
        require(any(kind == "read" for kind, _ in meter.totals() - before), "engine reads are not counted")


def connections_per_loop(host: Host, lines: list[Line]) -> list[int]:
    """How many of the connections each epoll descriptor of the gateway watches, in descending order."""
    ends = {(f"{host.resp_port:04X}", f"{line.socket.getsockname()[1]:04X}") for line in lines}
    rows = [row.split() for row in Path(f"/proc/{host.pid}/net/tcp").read_text().splitlines()[1:]]
    inodes = {int(row[9]) for row in rows if (row[1][-4:], row[2][-4:]) in ends}
    counts = []
    for path in Path(f"/proc/{host.pid}/fdinfo").iterdir():
        with contextlib.suppress(FileNotFoundError):
            watched = re.findall(r"(?m)^tfd:.* ino:(\w+)", path.read_text())
            counts.append(sum(int(inode, 16) in inodes for inode in watched))
    return sorted(filter(None, counts), reverse=True)


@check(["lmdb"])
def connections_fill_one_event_loop_before_the_next(engine: str) -> None:
    flags = ["--event-loops=3", "--loop-connections=60"]
    with one_host(engine, shards=1, flags=flags).up() as cluster, contextlib.ExitStack() as stack:
        lines: list[Line] = []
        for count, loops in ((20, 1), (70, 2), (130, 3)):
            while len(lines) < count:
                lines.append(stack.enter_context(Line(cluster.host.resp_port)))
                require(lines[-1].ask("PING") == b"+PONG", "PING failed")
            counts = connections_per_loop(cluster.host, lines)
            require(len(counts) == loops and sum(counts) == count and counts[0] <= 60, f"the loops have {counts}")
