"""TTLs, judged by true time, while groups pause and clocks are wrong."""

import os
import signal
import threading
import time

from checks import check
from harness import Cluster, preloaded, require, wait_for
from redis_checks import Line

# The wall clock is off by the number of seconds in the target of a symbolic link.
CLOCK = """
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    char offset[32] = {0};
    if (clock == CLOCK_REALTIME && readlink(getenv("CHECK_CLOCK"), offset, 31) > 0) time->tv_sec += atol(offset);
    return result;
}
"""


def set_clock(node, seconds):
    os.symlink(str(seconds), node.directory + ".new-clock")
    os.replace(node.directory + ".new-clock", node.directory + ".clock")


def start_with_clocks(cluster, offsets=None):
    library = preloaded(cluster.path, CLOCK)
    for node in cluster.nodes:
        set_clock(node, (offsets or {}).get(node.gid, 0))
        node.start(library | {"CHECK_CLOCK": node.directory + ".clock"})
    cluster.up()
    # Waits until the groups have activated the version too.
    cluster.run("upgrade", "finalize")


def ask(cluster, *words, gid=100):
    """Sends a command to the group's leader."""
    def attempt():
        with Line(cluster.leader(gid).resp_port) as line:
            reply = line.ask(*words)
        return None if isinstance(reply, bytes) and reply.startswith(b"-") else [reply]
    return wait_for(f"a reply to {words}", attempt)[0]


def exists(cluster, key):
    return cluster.get(key) is not None


def require_lifetime(cluster, key, sent, ttl):
    wait_for(f"{key} to expire", lambda: not exists(cluster, key), ttl + 15)
    require(time.monotonic() - sent >= ttl, f"{key} expired after {time.monotonic() - sent:.1f} s of {ttl} s")


@check(["rocksdb"], waits=True)
def ttl_counts_from_the_request_after_a_group_pause(engine):
    with Cluster(engine, groups=(100,), controllers=1, shards=1, resp=True).up() as cluster:
        cluster.run("kv", "put", "k", "v")
        leader = cluster.leader(100)

        def resume():
            for node in [leader, *cluster.group(100)]:
                node.signal(signal.SIGCONT)
        with Line(leader.resp_port) as line:
            line.ask("PING")
            for node in cluster.group(100):
                node.signal(signal.SIGSTOP)
            time.sleep(6)
            threading.Timer(0.1, resume).start()
            sent = time.monotonic()
            reply = line.ask("SET", "lock", "a", "NX", "PX", "3000")
        # The pause may cost the leadership.
        if reply != b"+OK":
            ask(cluster, "SET", "lock", "a", "NX", "PX", "3000")
        require_lifetime(cluster, "lock", sent, 3)


@check(["rocksdb"], waits=True)
def ttl_ignores_a_wrong_leader_clock(engine):
    with Cluster(engine, groups=(100,), controllers=1, shards=1, resp=True) as cluster:
        start_with_clocks(cluster)
        leader = cluster.leader(100)
        for offset in (-300, 300):
            set_clock(leader, offset)
            # A forward jump looks like a pause, so the leader pads TTLs until it has read the other clocks again.
            time.sleep(1.5)
            sent = time.monotonic()
            ask(cluster, "SET", "long", "v", "EX", "100")
            left = int(ask(cluster, "PTTL", "long")[1:]) / 1000
            require(abs(left - 100) <= time.monotonic() - sent + 5, f"clock {offset:+} s: {left} s of 100 s are left")
            ask(cluster, "SET", "short", "v", "EX", "1")
            require_lifetime(cluster, "short", sent, 1)


@check(["rocksdb"], waits=True)
def ttl_holds_with_one_clock_wrong_and_one_node_down(engine):
    with Cluster(engine, groups=(100,), controllers=1, shards=1, resp=True) as cluster:
        start_with_clocks(cluster)
        leader = cluster.leader(100)
        wrong, down = [node for node in cluster.group(100) if node is not leader]
        for offset in (-300, 300):
            set_clock(wrong, offset)
            down.kill()
            # Until its last clock reading is too old.
            time.sleep(5.5)
            sent = time.monotonic()
            ask(cluster, "SET", "lock", "a", "EX", "3")
            down.start()
            require_lifetime(cluster, "lock", sent, 3)


@check(["rocksdb"], waits=True)
def ttl_holds_after_migration_from_a_fast_group(engine):
    with Cluster(engine, replicas=1, controllers=1, shards=1, resp=True) as cluster:
        start_with_clocks(cluster, {100: 20})
        cluster.run("kv", "put", "k", "v")
        cluster.move(0, 101)
        cluster.wait_settled()
        sent = time.monotonic()
        ask(cluster, "SET", "k", "v", "PXAT", str(int(time.time() * 1000) + 3001), gid=101)
        require_lifetime(cluster, "k", sent, 3)
