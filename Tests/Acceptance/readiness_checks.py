"""A host's readiness, and the replacement of replicas that make no progress."""

import os
import shutil
import signal
import socket
import time
from contextlib import ExitStack, contextmanager

from checks import check
from faulty_disk import faulty_disk, stalled
from freezing import freeze
from gateway_checks import PlainRedis, expect, get, paused
from harness import Failure, require, wait_for
from managed_cluster import ManagedCluster, one_host


def wait_ready(host):
    wait_for(f"readiness of {host.address}", lambda: expect(get(host, "/readyz"), (200, "ok\n")) is None, 90)


@contextmanager
def frozen(hosts):
    """To the other hosts, this looks like a network partition."""
    pids = [pid for host in hosts for pid in (host.pid, *host.children())]
    freeze(*pids)
    try:
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def first_reply(host):
    """Starts the host, and sends a command as soon as its Redis port accepts a connection."""
    host.start()
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with socket.socket() as client:
            if client.connect_ex(("127.0.0.1", host.resp_port)) == 0:
                client.settimeout(30)
                client.sendall(b"GET absent\r\n")
                return client.recv(1000)
        time.sleep(0.0002)
    raise Failure("the host does not listen")


@check(["mixed"], waits=True)
def wiping_each_host_once_the_previous_one_is_ready_loses_nothing(engine):
    with ManagedCluster(engine).up() as cluster:
        keys = {f"key{number}": str(number) for number in range(300)}
        cluster.put_many(list(keys.items()))
        for host in cluster.hosts:
            host.crash()
            shutil.rmtree(host.directory)
            require(b"flotilla init" not in first_reply(host), "a wiped host advises `flotilla init`")
            wait_ready(host)
            require(host.replica(0) and host.replica(100), "the host is ready without its replicas")
        expect(cluster.contents(), keys)


@check(["mixed"], waits=True)
def hosts_stay_ready_without_the_controller(engine):
    with ManagedCluster(engine).up() as cluster, ExitStack() as pauses:
        for host in cluster.hosts[1:]:
            pauses.enter_context(paused(host, 0))
        survivor = cluster.host.replica(0).address
        wait_for("the outage", lambda: any(not each.leader_address for each in cluster.probe.statuses([survivor])))
        wait_ready(cluster.host)
        expect(get(cluster.hosts[1], "/readyz")[0], 503)
        pauses.enter_context(paused(cluster.host, 0))
        for host in cluster.hosts:
            wait_ready(host)
            expect(PlainRedis(host.resp_port)("SET", "k", "v"), b"OK")


@check(["rocksdb"])
def starting_host_gives_retryable_errors_and_survives_sighup(engine):
    with one_host(engine) as cluster:
        host = cluster.host
        # Without --join, as in the README.
        host.arguments = lambda: ["start", "--data-dir", host.directory, "--listen", host.address]
        for _ in range(5):
            host.crash()
            reply = first_reply(host)
            require(reply.startswith((b"$-1", b"-LOADING")), reply)
            wait_ready(host)
        children = host.children()
        for pid in (host.pid, *children):
            os.kill(pid, signal.SIGHUP)
        cluster.run("kv", "put", "k", "v")
        expect((host.process.poll(), host.children()), (None, children))


@check(waits=True)
def replica_whose_fsync_hangs_is_replaced(engine):
    cluster = ManagedCluster(engine, hosts=4, shards=1)
    cluster.settings += ["--replace-after", "5"]
    with cluster.up(faulty_disk(cluster)):
        leader = cluster.leader(100)
        victim = next(host for host in cluster.group(100) if host is not leader)
        replica = victim.replica(100)
        client = PlainRedis(leader.resp_port)

        def is_replaced():
            client("INCR", "n")
            members = cluster.json("group", "member", "list", "--gid", "100")
            return [member["voter"] and member["address"] != replica.address for member in members] == [True] * 3

        with stalled(cluster, replica):
            wait_for("unreadiness", lambda: client("INCR", "n") and get(victim, "/readyz")[0] == 503)
            wait_for("the replacement", is_replaced, 90, 1)
            wait_ready(victim)
            cluster.wait_replicas_agree(100)
