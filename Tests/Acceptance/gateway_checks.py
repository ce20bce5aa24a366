"""A managed host's gRPC, Redis and HTTP addresses."""

import http.client
import json
import re
import signal
from contextlib import contextmanager
from pathlib import Path

import redis

from auth_cluster import PASSWORD, RawErrors, Redis, SecureHosts, basic
from auth_matrix_checks import ADMIN, HOST_ONLY, HOST_RPCS, MONITOR, NODE, outcome
from checks import check
from harness import ROOT, require, wait_for
from managed_cluster import ManagedCluster


class PlainRedis(Redis):
    def __init__(self, port):
        self.connection = redis.Connection("127.0.0.1", port, socket_timeout=30, parser_class=RawErrors)


def get(host, path, **headers):
    connection = http.client.HTTPConnection("127.0.0.1", host.http_port, timeout=30)
    try:
        connection.request("GET", path, headers=headers)
    except ConnectionRefusedError:
        return 0, ""
    response = connection.getresponse()
    return response.status, response.read().decode()


def expect(actual, wanted):
    require(actual == wanted, f"expected {wanted!r}, got {actual!r}")


def has_controller(host):
    return any(name.startswith("controller") for name in host.replicas())


@contextmanager
def paused(host, gid):
    replica = host.replica(gid)
    replica.signal(signal.SIGSTOP)
    try:
        yield
    finally:
        replica.signal(signal.SIGCONT)


def check_delivery(connect, places):
    """Each subscriber gets each publisher's message once."""
    subscribers = [connect(place) for place in places]
    for subscriber in subscribers:
        subscriber("SUBSCRIBE", "news")
    for number, place in enumerate([*places, places[0]]):
        expect(connect(place)("PUBLISH", "news", number), len(places))
        for subscriber in subscribers:
            expect(subscriber.reply(), [b"message", b"news", b"%d" % number])


def check_commands(client, other):
    expect(client.pipeline(["MULTI"], ["HSET", "{a}h", "f", 1], ["INCR", "{a}n"], ["EXEC"])[-1], [1, 1])
    name = client("SCRIPT", "LOAD", "return redis.call('incr', KEYS[1])")
    expect(client("EVALSHA", name, 1, "{a}n"), 2)
    expect(client("EVAL", "return 7", 0), 7)
    require("compiling" in client("SCRIPT", "LOAD", "return ("), "a broken script was loaded")
    client.connection.send_command("BLPOP", "queue", 20)
    require(not client.connection.can_read(0.3), "BLPOP did not block")
    other("RPUSH", "queue", "job")
    expect(client.reply(), [b"queue", b"job"])
    expect(client.pipeline(*[["SET", f"key{n}", n] for n in range(20)]), [b"OK"] * 20)
    expect(len(other("SCAN", 0, "COUNT", 100)[1]), 22)
    expect(other("DBSIZE"), 22)
    wait_for("the key count", lambda: b"db0:keys=22," in other("INFO"), 20)


def check_http(cluster, host):
    page = get(host, "/metrics")[1]
    names = re.findall(r"(?m)^# TYPE (\w+)", page)
    expect(len(names), len(set(names)))
    reference = Path(ROOT, "docs/reference/metrics.md").read_text()
    expect([name for name in names if f"`{name}" not in reference], [])
    expect(re.findall(r'flotilla_server_has_leader{replica="(.*)"} 1', page), host.replicas())
    require('flotilla_hosts{status="up"} 3' in page and 'redis_commands_total{replica="gateway"}' in page, page)
    dashboard = json.loads(get(host, "/api/dashboard")[1])
    expect(dashboard["metrics"]["totalNodes"], 6)
    listed = json.loads(get(host, "/api/hosts")[1])["overview"]["hosts"]
    expect({each["address"] for each in listed}, {each.address for each in cluster.hosts})
    expect([get(host, "/hosts.js")[0], get(host, "/", Host="other.invalid")[0]], [200, 421])


@check(["rocksdb"])
def gateway_serves_a_standalone_redis_and_reports_a_lost_host(engine):
    with ManagedCluster(engine) as cluster:
        first, second, _ = cluster.hosts
        first.start()
        wait_for("the HTTP port", lambda: get(first, "/healthz")[0] == 200)
        require("flotilla init" in PlainRedis(first.resp_port)("HSET", "k", "f", 1), "no remedy before init")
        report = cluster.cli("health", "--timeout", "1")[1]
        require(b"for a new cluster" in report and b"recover" not in report, report)
        expect(get(first, "/readyz")[0], 503)
        first.crash()
        cluster.init()
        cluster.wait_placed()
        wait_for("readiness", lambda: all(get(host, "/readyz")[0] == 200 for host in cluster.hosts))
        check_commands(PlainRedis(first.resp_port), PlainRedis(second.resp_port))
        expect(PlainRedis(first.resp_port).pipeline(["SELECT", 3], ["DBSIZE"]), [b"OK", 0])
        check_delivery(PlainRedis, [host.resp_port for host in cluster.hosts])
        check_http(cluster, first)
        wait_for("permission to stop", lambda: cluster.run("health", "--can-stop", first.address))

        leader = wait_for("a transfer", lambda: cluster.json("controller", "transfer-leader"))["address"]
        lost = next(host for host in cluster.hosts if 0 < int(leader.split(":")[1]) - host.port < 100)
        survivor = second if lost is first else first
        lost.crash()
        cluster.endpoints = survivor.address
        cluster.run("kv", "put", "k", "v")
        expect(len(cluster.json("controller", "status")), 3)
        wait_for("the report", lambda: f"host {lost.address}: it is down".encode() in cluster.cli("health")[1])
        code, report, _ = cluster.cli("health", "--can-stop", survivor.address)
        require(code == 1 and b"needs 2 ready nodes" in report and b"member replace" not in report, report)


def check_permissions(cluster, host):
    methods = {f"Hosts/{name}": HOST_RPCS.get(name, NODE) for name in {*HOST_ONLY, *HOST_RPCS, "Report"}}
    methods |= {"Status/Node": MONITOR, "Controller/Leave": ADMIN, "Auth/PushPolicy": NODE, "Relay/Deliver": NODE}
    for identity in ("node", "admin", "monitor", "app", "anonymous"):
        statuses = [(name, allowed, cluster.call(identity, host, name)[0]) for name, allowed in methods.items()]
        statuses.append(("/metrics", MONITOR, str(cluster.https(identity, host.http_port, "/metrics").status)))
        for name, allowed, status in statuses:
            wanted = {"allowed"} if identity in allowed else {"denied", "unauthenticated"}
            require(outcome(status) in wanted, f"{identity}: {name}: {status}")
    for login, status in [(None, 401), (basic("app"), 403), (basic("monitor"), 200)]:
        expect(cluster.https("anonymous", host.http_port, "/api/hosts", login).status, status)


@check(["rocksdb"])
def gateway_proxies_with_roles_and_restarts_without_the_controller(engine):
    with SecureHosts(engine, 2) as cluster:
        cluster.init("--replicas", "1", "--resp-mode", "proxy")
        cluster.wait_placed()
        cluster.wait_settled()
        host, controller = sorted(cluster.hosts, key=has_controller)
        require(not has_controller(host), host.replicas())
        cluster.endpoints = host.address
        cluster.add_user("app", "--read-write", "key", password=PASSWORD)
        cluster.add_user("monitor", "--monitor", password=PASSWORD)
        cluster.enable()
        check_commands(Redis(cluster, "admin", host), Redis(cluster, "admin", controller))
        check_permissions(cluster, host)
        for command in ("health", "group check", "group compact --gid 0", "upgrade status"):
            cluster.run(*command.split())
        cluster.run("group", "member", "list", "--node", host.address)
        cluster.run("backup", "create", "--controllers", host.address, "--out", f"{cluster.path}/backup")

        with paused(controller, 0):
            host.crash()
            host.start()
            wait_for("a forwarded read", lambda: cluster.kv("app", host, get={"key": b"key1"})[0] == "OK")
            client = Redis(cluster, "anonymous", host)
            require("NOAUTH" in client("GET", "key1"), "the restart disabled authentication")
            client("AUTH", "app", PASSWORD)
            expect([client("INCR", f"key{n}") for n in range(20)], list(range(1, 21)))
            require("NOPERM" in client("GET", "other"), "the role does not apply")
            # The keys above lie in every second shard, so they may not have needed this host's replica.
            wait_for("readiness", lambda: cluster.https("anonymous", host.http_port, "/readyz").status == 200, 20)
            expect([client("INCR", f"key-{n}-new") for n in range(20)], [1] * 20)

            # Without a map, it has no source for the users, and must not take that for disabled authentication.
            host.crash()
            Path(host.directory, "MAP").write_text("damaged")
            host.start()
            wait_for("the HTTP port", lambda: host.log_text().count("serving the dashboard") == 3)
            expect(cluster.kv("app", host, get={"key": b"other"})[0], "UNAVAILABLE")
            expect(cluster.https("app", host.http_port, "/api/dashboard").status, 503)


@check(["rocksdb"])
def gateway_is_a_seed_for_redis_cluster_clients(engine):
    with ManagedCluster(engine, 2) as cluster:
        cluster.init("--replicas", "1", "--resp-mode", "cluster")
        cluster.wait_placed()
        cluster.wait_settled()
        host = cluster.hosts[0]
        seed = PlainRedis(host.resp_port)

        def replica_ports():
            return {row[2][1] for row in seed("CLUSTER", "SLOTS")}

        wait_for("both groups", lambda: len(replica_ports()) == 2)
        client = redis.RedisCluster("127.0.0.1", host.resp_port)
        expect([client.incr(f"key{n}") for n in range(20)], [1] * 20)
        moved = seed("GET", "key1")
        require(moved.startswith("MOVED"), moved)
        expect(PlainRedis(int(moved.split(":")[1]))("GET", "key1"), b"1")
        require(b":%d@0 myself,master" % host.resp_port in seed("CLUSTER", "NODES"), "no line for the seed")
        ports = [host.resp_port, *replica_ports()]
        seed("SUBSCRIBE", "lease")
        wait_for("the gateway's leases", lambda: all(PlainRedis(port)("PUBLISH", "lease", "") for port in ports))
        check_delivery(PlainRedis, ports)

        with paused(host, 100 if host.replica(100) else 101):
            status, text = get(host, "/readyz")
            require(status == 503 and "does not respond" in text, text)
