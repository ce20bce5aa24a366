"""Clients that outlive a host. The recipes come from docs/operations/deploy.md."""

import binascii
import hashlib
import http.client
import itertools
import os
import re
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import grpc
import redis

from auth_cluster import PASSWORD, AuthCluster, Redis, SecureHosts
from checks import check
from docs_checks import code_blocks
from gateway_checks import PlainRedis, expect, get
from harness import Failure, free_ports, require, wait_for
from managed_cluster import ManagedCluster, two_groups
from readiness_checks import frozen, wait_ready
from redis_checks import Line
from rpc import kv_pb2

CELERY_TASK = """
@app.task(name="record")
def record(number):
    client.sadd("done", f"celery {number}")
"""
SIDEKIQ_JOB = """
class Record
  include Sidekiq::Worker
  def perform(number) = Sidekiq.redis { |client| client.sadd?("done", "sidekiq #{number}") }
end
"""


def recipe(cluster, language):
    text = code_blocks("docs/operations/deploy.md", language)
    for number, host in enumerate(cluster.hosts, 1):
        text = text.replace(f"db{number}:6379 port 8080", f"127.0.0.1:{host.resp_port} port {host.http_port}")
        text = text.replace(f'"db{number}", 6379', f'"127.0.0.1", {host.resp_port}')
    return text


@contextmanager
def running(cluster, *words):
    log = Path(cluster.path, f"{Path(words[0]).name}.log")
    with (
        log.open("wb") as output,
        subprocess.Popen(words, cwd=cluster.path, stdout=output, stderr=output) as process,
    ):
        try:
            yield
        except Exception:
            print(log.read_text()[-1500:], file=sys.stderr)
            raise
        finally:
            process.kill()


def retried(call):
    def attempt():
        try:
            return call()
        except redis.ConnectionError as error:
            raise Failure(error) from error

    return wait_for("a connection", attempt)


def scan(clients, cursor=0):
    """Sends each page's request to the next client."""
    found = []
    for client in itertools.islice(itertools.cycle(clients), 100):
        reply = client("SCAN", cursor, "COUNT", 7)
        require(isinstance(reply, list) and int(reply[0]) < 2**53, reply)
        cursor, found = int(reply[0]), found + reply[1]
        if cursor == 0:
            return sorted(found)
    raise Failure("the scan does not end")


def fill(client):
    keys = [b"key%02d" % number for number in range(60)]
    expect(client.pipeline(*(["SET", key, 1] for key in keys)), [b"OK"] * len(keys))
    return keys


@check(["mixed"])
def grpc_calls_survive_planned_restarts(engine):
    with SecureHosts(engine, 3).up() as cluster, ThreadPoolExecutor(4) as threads:
        cluster.enable()
        pems = [Path(path).read_bytes() for path in (cluster.ca, *reversed(cluster.files("admin")))]
        stopping, failures = threading.Event(), []

        def read(policy):
            options = {"grpc.lb_policy_name": policy, "grpc.ssl_target_name_override": "localhost",
                       "grpc.initial_reconnect_backoff_ms": 100, "grpc.max_reconnect_backoff_ms": 100,
                       "grpc.use_local_subchannel_pool": 1, "grpc.enable_http_proxy": 0}
            credentials, count = grpc.ssl_channel_credentials(*pems), 0
            with grpc.secure_channel(f"ipv4:{cluster.endpoints}", credentials, list(options.items())) as channel:
                call = channel.unary_unary("/flotilla.v1.Kv/Call")
                while not stopping.wait(0.01):
                    try:
                        call(kv_pb2.Request(get={"key": b"k"}).SerializeToString(), timeout=30)
                        count += 1
                    except grpc.RpcError as error:
                        failures.append(f"{policy}: {error.details()}")
            return count

        counts = threads.map(read, ["pick_first", "round_robin"])
        try:
            for host in cluster.hosts * 2:
                host.stop()
                host.start()
                cluster.ready()
        finally:
            stopping.set()
        require(all(list(counts)) and not failures, f"{len(failures)} calls failed: {set(failures)}")


@check(["mixed"], waits=True)
def isolated_host_disconnects_subscribers_and_blocked_clients(engine):
    def waiting(command):
        client = socket.create_connection(("127.0.0.1", host.resp_port), 60)
        client.sendall(command + b"\r\n")
        return client.makefile("rb")

    with ManagedCluster(engine).up() as cluster:
        host, discover = cluster.host, ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "flotilla"]
        subscriber, worker = waiting(b"SUBSCRIBE news"), waiting(b"BRPOP q 0")
        wait_for("the worker", lambda: b"flags=b" in PlainRedis(host.resp_port)("CLIENT", "LIST"))
        with frozen(cluster.hosts[1:]):
            require(subscriber.read().endswith(b":1\r\n"), "no subscription")
            worker.read()
            waiting(b"SUBSCRIBE late").read()
            expect((get(host, "/readyz")[0], PlainRedis(host.resp_port)(*discover)), (503, None))
        wait_ready(host)
        wait_for("discovery", lambda: PlainRedis(host.resp_port)(*discover))


@check(["rocksdb"])
def even_split_makes_the_side_without_the_database_unready(engine):
    with two_groups(engine).up() as cluster:
        shard = binascii.crc_hqx(b"db0", 0) % 16384 * cluster.shards // 16384
        owner = cluster.leader(cluster.owners()[shard])
        other = next(host for host in cluster.hosts if host is not owner)
        with frozen([owner]):
            wait_for("unreadiness", lambda: "neither the data" in get(other, "/readyz")[1], 30)
        wait_ready(other)


@check(["mixed"])
def scripts_and_cursors_work_on_every_host(engine):
    with ManagedCluster(engine).up() as cluster:
        first, second, third = (PlainRedis(host.resp_port) for host in cluster.hosts)
        keys = fill(first)
        expect(scan([first, second, lambda *words: third.pipeline(["MULTI"], words, ["EXEC"])[-1][0]]), keys)
        cursor, page = first("EVAL", "return redis.call('SCAN', 0)", 0)
        expect(page + scan([second], cursor), keys)

        def evaluated(number):
            source = b"return %d" % number
            expect(first("EVAL", source, 0), number)
            return hashlib.sha1(source).hexdigest()

        expect(second.pipeline(["INCR", "n"], ["EVALSHA", evaluated(7), 0], ["DEL", "n"]), [1, 7, 1])
        expect(second.pipeline(["MULTI"], ["EVALSHA_RO", evaluated(8), 0], ["EXEC"])[-1], [8])
        flushed = evaluated(9)
        expect(second("SCRIPT", "EXISTS", "0" * 40, flushed), [0, 1])
        expect(third("SCRIPT", "FLUSH"), b"OK")
        require("NOSCRIPT" in first("EVALSHA", flushed, 0), "a flushed script ran")

        name, (cursor, page) = evaluated(10), first("SCAN", 0)
        cluster.host.stop()
        expect(second("EVALSHA", name, 0), 10)
        expect(set(page + scan([second, third], cursor)), set(keys))


@check(["rocksdb"])
def proxy_cursors_cross_hosts_and_shards(engine):
    with two_groups(engine, mode="proxy").up() as cluster:
        clients = [PlainRedis(host.resp_port) for host in cluster.hosts]
        keys = fill(clients[0])
        expect(scan(clients), keys)


@check(["rocksdb"])
def redis_clients_are_listed_and_killed_through_any_host(engine):
    with ManagedCluster(engine, shards=1).up() as cluster, ExitStack() as stack:
        lines = [stack.enter_context(Line(host.resp_port)) for host in cluster.hosts for _ in range(2)]
        admin, ids = lines[0], [int(line.ask("CLIENT", "ID")[1:]) for line in lines]
        require(len(set(ids)) == len(ids) and max(ids) < 2**53, f"the IDs are {ids}")
        for number, line in enumerate(lines):
            line.ask("CLIENT", "SETNAME", f"worker{number}")

        def listed(*words):
            return sorted(map(int, re.findall(rb" name=worker(\d)", admin.ask("CLIENT", "LIST", *words))))

        wait_for("the clients of all hosts", lambda: listed() == [0, 1, 2, 3, 4, 5])
        expect(listed("ID", ids[1], ids[2], ids[4]), [1, 2, 4])
        expect(admin.ask("CLIENT", "KILL", "TYPE", "master"), b":0")
        expect(admin.ask("CLIENT", "KILL", "ID", ids[2]), b":1")
        expect(admin.ask("CLIENT", "KILL", f"127.0.0.1:{lines[4].socket.getsockname()[1]}"), b"+OK")
        expect([lines[2].answer(), lines[4].answer()], [b"(closed)"] * 2)
        expect([lines[number].ask("PING") for number in (0, 1, 3, 5)], [b"+PONG"] * 4)
        twins = [stack.enter_context(socket.socket()) for _ in cluster.hosts]
        source = ("127.0.0.1", free_ports(1)[0])
        for twin, host in zip(twins, cluster.hosts, strict=True):
            twin.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            twin.settimeout(10)
            twin.bind(source)
            twin.connect(("127.0.0.1", host.resp_port))
            twin.sendall(b"PING\r\n")
            expect(twin.recv(16), b"+PONG\r\n")
        # Connections from one source port to several hosts are different clients.
        expect(admin.ask("CLIENT", "KILL", "ADDR", f"127.0.0.1:{source[1]}"), b":1")
        expect(twins[0].recv(16), b"")
        expect([admin.ask("CLIENT", "KILL", "ADDR", f"127.0.0.1:{source[1]}") for _ in range(2)], [b":1"] * 2)
        expect([twin.recv(16) for twin in twins[1:]], [b""] * 2)
        with frozen([cluster.hosts[2]]):
            expect(listed(), [0, 1, 3])
        wait_for("the resumed host", lambda: listed() == [0, 1, 3, 5])
        expect(admin.ask("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "no"), b":4")
        expect([lines[number].answer() for number in (0, 1, 3, 5)], [b"(closed)"] * 4)


@check(["lmdb"])
def redis_client_with_a_certificate_is_killed_by_its_user(engine):
    with SecureHosts(engine, 1).up() as cluster:
        cluster.add_user("app", "--read-write", "{db0}", password=PASSWORD)
        cluster.enable()
        with Line(cluster.host.resp_port, tls=cluster.tls_context("app")) as app, \
                Line(cluster.host.resp_port, tls=cluster.tls_context("app")) as silent, \
                Line(cluster.host.resp_port, tls=cluster.tls_context()) as admin:
            expect(app.ask("SET", "key", "value"), b"+OK")
            # The login timeout, which is longer, would identify the silent client too.
            wait_for("both clients", lambda: admin.ask("CLIENT", "LIST").split().count(b"user=app") == 2, 5)
            expect(admin.ask("CLIENT", "KILL", "USER", "app"), b":2")
            expect([app.answer(), silent.answer()], [b"(closed)"] * 2)


@check(["mixed"])
def load_balancer_recipe_survives_a_lost_host(engine):
    with SecureHosts(engine, 3).up() as cluster:
        cluster.add_user("app", "--read-write", "{db0}", password=PASSWORD)
        cluster.enable()
        keys, port = fill(Redis(cluster, "admin", cluster.host)), free_ports(1)[0]
        Path(cluster.path, "haproxy.cfg").write_text(recipe(cluster, "haproxy").replace(" :6379", f" 127.0.0.1:{port}"))
        pool = redis.Redis("127.0.0.1", port, username="app", password=PASSWORD, ssl=True, ssl_ca_certs=cluster.ca)

        def on_new_connection(*words):
            pool.connection_pool.disconnect()
            reply = pool.execute_command(*words)
            return list(reply) if words[0] == "SCAN" else reply

        with running(cluster, "/usr/sbin/haproxy", "-db", "-n", "100", "-f", "haproxy.cfg"):
            retried(pool.ping)
            wait_for("all hosts", lambda: len({on_new_connection("INFO", "server")["tcp_port"] for _ in range(3)}) == 3)
            expect(scan([on_new_connection]), keys)
            name, loaded_on = pool.script_load("return 7"), pool.info("server")["tcp_port"]
            next(host for host in cluster.hosts if host.resp_port == loaded_on).crash()
            expect([on_new_connection("EVALSHA", name, 0) for _ in range(3)], [7] * 3)


@check(["mixed"])
def sentinel_recipes_survive_a_lost_host(engine):
    with SecureHosts(engine, 3).up() as cluster, ExitStack() as workers:
        cluster.add_user("app", "--read-write", "", password=PASSWORD)
        cluster.enable()
        # A host hashes the password at the first login, which on a busy machine outlasts the recipe's timeout of 2 s.
        for host in cluster.hosts:
            expect(Redis(cluster, "anonymous", host)("AUTH", "app", PASSWORD), b"OK")
        os.environ.update(APP_PASSWORD=PASSWORD, LC_ALL="C.UTF-8")
        Path(cluster.path, "tasks.py").write_text(recipe(cluster, "python") + CELERY_TASK)
        Path(cluster.path, "jobs.rb").write_text(recipe(cluster, "ruby") + SIDEKIQ_JOB)
        workers.enter_context(running(cluster, sys.executable, "-m", "celery", "-A", "tasks", "worker", "-P", "solo"))
        workers.enter_context(running(cluster, "sidekiq", "-c", "1", "-r", "./jobs.rb"))
        observer = Redis(cluster, "admin", cluster.hosts[-1])

        def run_jobs(number):
            for words in ([sys.executable, "-c", f"import tasks; tasks.record.delay({number})"],
                          ["ruby", "-r", "./jobs.rb", "-e", f"Record.perform_async({number})"]):
                subprocess.run(words, cwd=cluster.path, check=True, timeout=90)
            wait_for("both jobs", lambda: expect(observer("SCARD", "done"), 2 * number) is None, 90)

        run_jobs(1)
        cluster.host.crash()
        run_jobs(2)


@check(["rocksdb"])
def dashboard_accepts_the_names_in_its_certificate(engine):
    cluster = SecureHosts(engine)
    for path in cluster.files("node"):
        os.remove(path)
    cluster.run("cert", "create-node", "127.0.0.1", "flotilla-client", "--certs-dir", cluster.certs)
    with cluster.up():
        for name, status in [("flotilla-client:8080", 200), ("other.invalid", 421)]:
            client = http.client.HTTPSConnection("127.0.0.1", cluster.host.http_port, context=cluster.context("admin"))
            client.request("GET", "/", headers={"Host": name})
            expect(client.getresponse().status, status)


@check(["rocksdb"])
def revocation_reaches_subscribers_of_a_group_that_has_left(engine):
    """Hosts delete such a group, so only hand-run nodes keep its subscribers for long."""
    with AuthCluster(engine, groups=(100, 101), resp=["--resp-proxy"]).up() as cluster:
        cluster.add_user("app")
        cluster.enable()
        cluster.run("controller", "leave", "101")
        wait_for("the group to leave", lambda: len(cluster.probe.config().groups) == 1)
        left, admin = cluster.group(101)[0], Redis(cluster, "admin")
        for channel in ("a", "b", "c"):
            cluster.run("role", "grant", "app-role", "--read", channel)
            app = Redis(cluster, "app", left)
            wait_for("the grant", lambda app=app, channel=channel: "NOPERM" not in app("SUBSCRIBE", channel))
            wait_for("delivery", lambda channel=channel: admin("PUBLISH", channel, "public") == 1)
            expect(app.reply()[-1], b"public")
            cluster.run("role", "revoke", "app-role", "--read", channel)
            admin("PUBLISH", channel, "secret")
            try:
                raise Failure(f"the subscriber received {app.reply()}")
            except redis.ConnectionError:
                pass
