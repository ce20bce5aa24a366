"""Replies and popped elements through graceful stops, vanished clients and a damaged leader."""

import contextlib
import itertools
import signal
import socket
import threading
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from checks import check
from harness import MIXED, Cluster, require, wait_for
from managed_cluster import ManagedCluster, one_host
from lost_rows import delete_key
from redis_blocking_checks import block, blocked_count
from redis_checks import Line
from redis_mode_checks import array, equal, follower_of


def one_group(engine, mode="--resp-standalone", **options):
    return Cluster(engine, groups=(100,), controllers=1, resp=[mode] if mode else True, **options)


def disconnect(line):
    line.file.close()
    line.socket.close()


def wait_for_reply(node, command, reply):
    def probe():
        with Line(node.resp_port, 30) as line:
            equal(line.ask(*command.split()), reply)
        return True

    wait_for(command, probe, 30)


def restart(cluster, node):
    wait_for("a spare node", lambda: cluster.cli("health", "--can-stop", node.address)[0] == 0, 60)
    node.kill(signal.SIGTERM)
    node.start()


@check(["mixed"])
def rolling_restart_loses_no_job(engine):
    with ManagedCluster(engine).up() as cluster, ThreadPoolExecutor(15) as pool:
        nodes, numbers = cluster.hosts, itertools.count()
        pushed, popped = set(), []
        produced, consumed = threading.Event(), threading.Event()

        def produce(line):
            # Unthrottled producers would take the processors from the restarting host.
            time.sleep(0.005)
            job = b"%d" % next(numbers)
            if is_pushed := line.ask("LPUSH", "q", job)[:1] == b":":
                pushed.add(b"$" + job)
            return is_pushed

        def consume(line):
            if isinstance(reply := line.ask("BRPOP", "q", 1), tuple):
                popped.append(reply[2])
            return reply != b"(closed)"

        def consume_by_script(line):
            time.sleep(0.005)
            reply = line.ask("EVAL", "return redis.call('RPOP', KEYS[1]) or 0", 1, "q")
            if reply[:1] == b"$":
                popped.append(reply)
            return reply != b"(closed)"

        def repeat(step, node, done):
            while not done.wait(0.02):
                with contextlib.suppress(OSError), Line(node.resp_port, 60) as line:
                    while not done.is_set() and step(line):
                        pass

        producers = [pool.submit(repeat, produce, node, produced) for node in nodes]
        workers = [pool.submit(repeat, consume, node, consumed) for node in nodes * 3]
        workers += [pool.submit(repeat, consume_by_script, node, consumed) for node in nodes]
        try:
            for node in nodes * 2:
                goal = len(popped) + 200
                wait_for("running jobs", lambda goal=goal: len(popped) > goal, 60)
                restart(cluster, node)
            produced.set()
            equal([task.result() for task in producers], [None] * 3)
            wait_for_reply(nodes[0], "LLEN q", b":0")
        finally:
            produced.set()
            consumed.set()
        equal([task.result() for task in workers], [None] * 12)
        equal((pushed - set(popped), len(popped)), (set(), len(set(popped))))


@check(["mixed"], waits=True)
def pops_of_clients_that_gave_up_are_requeued(engine):
    with one_group(engine, mode=None).up() as cluster:
        leader = cluster.leader(100)
        equal(Line(leader.resp_port).ask("RPUSH", "q", *range(15)), b":15")
        followers = [node for node in cluster.group(100) if node is not leader]
        lines = [Line(leader.resp_port) for _ in range(15)]
        for node in followers:
            node.signal(signal.SIGSTOP)
        for line, command in zip(lines, itertools.cycle(["BRPOP q 1", "LPOP q"])):
            line.send(*command.split())
        time.sleep(3)
        for line in lines:
            disconnect(line)
        # Longer than the timeout of other forwarded commands.
        time.sleep(8)
        for node in followers:
            node.signal(signal.SIGCONT)
        cluster.ready()
        # The stop waits for the requeues.
        leader.kill(signal.SIGTERM)
        wait_for_reply(cluster.leader(100), "SORT q", array(*map(str, range(15))))


@check(["mixed"], waits=True)
def requeue_works_over_tls_and_after_revocation(engine):
    with ManagedCluster(engine, secure=True).up() as cluster:
        for user in ("admin", "worker"):
            cluster.run("user", "add", user, "--role", "admin", "--no-password")
        cluster.run("auth", "enable")
        leader = cluster.leader(100)
        followers = [node for node in cluster.group(100) if node is not leader]
        admin, *lines = (
            Line(node.resp_port, 60, cluster.tls_context(user))
            for node, user in [(leader, "admin"), *[(leader, "worker"), (followers[0], "admin")] * 5]
        )
        equal([line.ask("RPUSH", "q", "job") for line in lines][-1], b":10")
        for node in followers:
            node.replica(100).signal(signal.SIGSTOP)
        for line in lines:
            line.send("BRPOP", "q", 1)
            disconnect(line)
        cluster.cli("user", "remove", "worker")
        time.sleep(2)
        for node in followers:
            node.replica(100).signal(signal.SIGCONT)
        cluster.ready()
        followers[0].kill(signal.SIGTERM)
        wait_for("the requeues", lambda: equal(admin.ask("LLEN", "q"), b":10") is None, 30)


@check(["rocksdb"])
def closed_connections_finish_writes_and_take_no_job(engine):
    with one_host(engine).up() as cluster:
        node = cluster.host
        with socket.create_connection(("127.0.0.1", node.resp_port)) as sender:
            sender.sendall(b"PUBLISH news x\r\nRPUSH jobs x\r\n" * 10)
        wait_for_reply(node, "LLEN jobs", b":10")

        for _ in range(5):
            with Line(node.resp_port) as line:
                line.send("BLPOP", "jobs", 0)
                line.socket.shutdown(socket.SHUT_WR)
                reply = line.answer()
                require(reply == array("jobs", "x") or reply[:9] == b"-TRYAGAIN", f"after a half-close: {reply}")

        line = block(node, "BLPOP q 0")
        line.socket.sendall(Line.encode(["ECHO", b"x" * (1 << 20)]) * 30)
        disconnect(line)
        wait_for("the close behind the buffered input", lambda: blocked_count(node) == 0, 20)


def status_of(url):
    try:
        with urllib.request.urlopen(url, timeout=10) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code


@check(["rocksdb"])
def stopping_host_fails_readiness_and_delivers_replies(engine):
    with one_host(engine).up() as cluster:
        node, value = cluster.host, b"v" * (8 << 20)
        blocked, slow = block(node, "BLPOP empty 0"), Line(node.resp_port)
        equal(slow.ask("RPUSH", "q", value), b":1")
        slow.send("LPOP", "q")
        slow.file.peek(1)
        node.signal(signal.SIGTERM)
        equal(blocked.answer(), b"(closed)")
        equal(status_of(f"http://127.0.0.1:{node.http_port}/readyz"), 503)
        wait_for("the listener to close", lambda: socket.socket().connect_ex(("127.0.0.1", node.resp_port)), 5)
        slow.send("SET", "late", 1)
        equal([slow.answer(), slow.answer()], [b"$" + value, b"(closed)"])
        equal(node.process.wait(30), 0)


@check(["rocksdb"])
def every_listener_uses_tcp_keepalive(engine):
    def has_keepalive_timer(ports):
        rows = [row.split() for row in Path("/proc/net/tcp").read_text().splitlines()[1:]]
        timers = [row[5] for row in rows if (int(row[1][-4:], 16), int(row[2][-4:], 16)) == ports]
        # The kind of the timer, and its remaining time in hundredths of a second.
        return any(timer[:2] == "02" and int(timer[3:], 16) <= 1500 for timer in timers)

    with one_host(engine).up() as cluster:
        host = cluster.host
        replica_ports = [int(host.replica(gid).address.rpartition(":")[2]) for gid in (0, 100)]
        for port in (*replica_ports, host.port, host.resp_port, host.http_port):
            with socket.create_connection(("127.0.0.1", port)) as client:
                wait_for(f"keepalive on {port}", partial(has_keepalive_timer, (port, client.getsockname()[1])), 10)


@check(["mixed"])
def large_getdel_survives_the_leaders_death(engine):
    with ManagedCluster(engine).up() as cluster:
        leader, value = cluster.leader(100), b"v" * 2000
        followers = [host.replica(100) for host in cluster.hosts if host is not leader]
        line = Line(follower_of(cluster, 100).resp_port, 60)
        equal(line.ask("SET", "key", value), b"+OK")
        # The entry waits in the followers' sockets, so it commits only under the next leader.
        for node in followers:
            node.signal(signal.SIGSTOP)
        line.send("GETDEL", "key")
        time.sleep(0.3)
        leader.crash()
        for node in followers:
            node.signal(signal.SIGCONT)
        equal((line.answer(), line.ask("EXISTS", "key")), (b"$" + value, b":0"))


@check([*MIXED, "mixed"])
def scripts_on_a_damaged_leader_survive_its_repair(engine):
    script = "return redis.call('rpush', 'copies', redis.call('get', 'source') or 'missing')"
    cluster = one_group(engine)
    cluster.group_options = ["--check-interval", "0"]
    with cluster.up():
        victim = follower_of(cluster, 100)
        equal(Line(victim.resp_port).ask("SET", "source", "intact"), b"+OK")
        cluster.run("group", "check", "--gid", "100")
        victim.kill(signal.SIGTERM)
        delete_key(victim, "{db0}source")
        victim.start()
        transfer = ("group", "transfer-leader", "--gid", "100", "--to", str(victim.number))
        wait_for("the damaged replica to lead", lambda: cluster.cli(*transfer)[0] == 0, 30)
        with Line(victim.resp_port, 60) as line:
            equal(line.ask("GET", "source"), b"$-1")
            equal([line.ask("EVAL", script, 0) for _ in range(20)], [b":%d" % count for count in range(1, 21)])
            wait_for("the repair", lambda: cluster.cli("group", "check", "--gid", "100")[0] == 0, 60)
            equal(line.ask("LRANGE", "copies", 0, -1), array(*["intact"] * 20))
