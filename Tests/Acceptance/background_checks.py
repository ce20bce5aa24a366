"""Bounds on logging, compaction, migration and INFO."""

import contextlib
import os
import random
import re
import signal
import subprocess
import tempfile
import urllib.request
from pathlib import Path

import redis

from auth_cluster import PASSWORD, SecureHosts
from checks import check
from harness import PROGRAM, Cluster, built, free_ports, own_mounts, require, wait_for
from managed_cluster import one_host


def start_with_full_pipe(node):
    """Returns the reading end of the node's standard error."""
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(writer, b"\n" * 4096)
    os.set_blocking(writer, True)
    # Swift's crash reporter resumes a process after a signal that was sent to it.
    environment = dict(os.environ, SWIFT_BACKTRACE="enable=no")
    node.process = subprocess.Popen([PROGRAM, *node.arguments()], stderr=writer, env=environment)
    os.close(writer)
    return open(reader, "rb")


@check(["lmdb"])
def full_log_pipe_blocks_neither_logins_nor_shutdown(engine):
    with SecureHosts(engine).up() as cluster:
        node = cluster.host
        cluster.add_user("kim", "--read-write", "a/", password=PASSWORD)
        cluster.enable()
        node.stop()
        with start_with_full_pipe(node):
            cluster.ready()
            login = {"port": node.resp_port, "ssl": True, "ssl_ca_certs": cluster.ca, "socket_timeout": 30}
            with contextlib.suppress(redis.ResponseError, redis.AuthenticationError):
                redis.Redis(username="kim", password="guess", **login).ping()
                require(False, "a wrong password was accepted")
            require(redis.Redis(username="kim", password=PASSWORD, **login).ping(), "no login")
            node.signal(signal.SIGTERM)
            require(node.process.wait(timeout=60) == 0, "the node did not stop cleanly")


@check(["lmdb"])
def queued_log_lines_survive_a_crash_and_lost_ones_are_counted(engine):
    with Cluster(engine, groups=(), controllers=1) as cluster:
        node, port = cluster.nodes[0], free_ports(1)[0]
        cluster.node_options = [f"--http-port={port}", "--cache-size=16000000"]

        def metrics():
            with contextlib.suppress(OSError):
                return urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=5).read().decode()
            return ""

        with start_with_full_pipe(node) as pipe:
            require("flotilla_log_lines_dropped_total 0" in wait_for("metrics", metrics), "lines were dropped")
            node.signal(signal.SIGABRT)
            text = pipe.read1(1 << 20)
            require(node.process.wait(timeout=60) == -signal.SIGABRT, "the signal did not end the node")
            require(b"warning: --cache-size 16000000 exceeds" in text + pipe.read(), "the warning is missing")
        start_with_full_pipe(node).close()
        wait_for("dropped lines", lambda: re.search(r"flotilla_log_lines_dropped_total [1-9]", metrics()))


@check(["rocksdb"], slow="it fills a disk", builds=["test-tool"])
def compaction_needs_less_space_than_the_shard(engine):
    tool = built("test-tool")
    own_mounts()
    with tempfile.TemporaryDirectory(prefix="flotilla-accept-") as place:
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=800m", "tmpfs", place], check=True)
        try:
            os.mkdir(f"{place}/engine")
            command = [tool, "engine", "tight", engine, f"{place}/engine", "1"]
            done = subprocess.run(command, capture_output=True, text=True, timeout=300)
            require(done.returncode == 0, done.stdout + done.stderr[:1000])
        finally:
            subprocess.run(["umount", place], check=False)


@check(["rocksdb"])
def migration_completes_after_a_copy_of_a_large_list(engine):
    cluster = Cluster(engine, replicas=1, controllers=1, shards=1, resp=["--resp-standalone"])
    with cluster.up({"FLOTILLA_FAILPOINTS": "before-freeze=3000"}):
        client = redis.Redis(port=cluster.group(100)[0].resp_port)
        elements = [random.Random(number).randbytes(10_000) for number in range(100)]
        for _ in range(42):
            client.rpush("list", *elements)
        cluster.move(0, 101)
        wait_for("the last round", lambda: "held at before-freeze" in cluster.group(101)[0].log_text())
        require(client.copy("list", "copy"), "COPY failed")
        cluster.wait_settled()
        require(cluster.owners() == [101], "the migration was rejected")
        require(client.llen("copy") == 4200 and client.lrange("copy", -100, -1) == elements, "the copy differs")


@check(["rocksdb"])
def standalone_info_reads_a_bounded_part_of_large_values(engine):
    with one_host(engine, shards=1, flags=["--cache-size=32"]).up() as cluster:
        node = cluster.host
        client, value = redis.Redis(port=node.resp_port), random.Random(1).randbytes(50_000)
        for batch in range(150):
            client.mset({f"key{batch}:{number}": value for number in range(20)})
        cluster.run("group", "compact")

        def bytes_read():
            return int(Path(f"/proc/{node.replica(100).pid}/io").read_text().split()[1])

        def measure():
            before = bytes_read()
            return client.info().get("db0", {}).get("keys", 0), bytes_read() - before

        # Background work also reads.
        keys, cost = zip(*(measure() for _ in range(3)))
        require(2_000 < max(keys) < 4_000 and min(cost) < 20 << 20, f"{keys} keys after reading {cost} bytes")
