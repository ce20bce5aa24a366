"""Replays the discovery steps of Sentinel clients. docs/operations/deploy.md lists the clients."""

from types import SimpleNamespace

from redis.sentinel import Sentinel

from auth_cluster import PASSWORD, Redis, SecureHosts
from checks import check
from gateway_checks import PlainRedis, expect, get
from harness import require, wait_for
from managed_cluster import ManagedCluster
from readiness_checks import frozen, wait_ready

NODE_REDIS_PATTERNS = ["switch-master", "[-+]sdown", "+slave", "+sentinel", "[-+]odown", "+slave-reconf-done"]


def with_sentinel_ports(cluster):
    for host in cluster.hosts:
        host.flags += ["--sentinel-port", str(host.port + 3)]
    return cluster


def named_port(host):
    reply = PlainRedis(host.resp_port)("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "flotilla")
    return reply and int(reply[1])


def agreed_master(hosts):
    def probe():
        ports = {named_port(host) for host in hosts}
        return len(ports) == 1 and next((host for host in hosts if host.resp_port in ports), None)

    return wait_for("one master", probe, 30)


def subscriber(host):
    client = PlainRedis(host.port + 3)
    expect(client("SUBSCRIBE", "+switch-master"), [b"subscribe", b"+switch-master", 1])
    return client


def await_switch(client, master):
    """Like Jedis, which never asks again."""
    require(any(client.reply()[-1].split()[4] == b"%d" % master.resp_port for _ in range(5)), "no event for the master")


@check(["mixed"], waits=True)
def sentinel_events_follow_a_planned_stop_a_crash_and_a_pause(engine):
    with with_sentinel_ports(ManagedCluster(engine)).up() as cluster:
        def others(host):
            return [each for each in cluster.hosts if each is not host]

        wait_for("the leader's host", lambda: agreed_master(cluster.hosts) is cluster.leader(100), 30, 0.5)
        master = agreed_master(cluster.hosts)
        expect([get(host, "/masterz")[0] for host in (master, *others(master))], [200, 503, 503])
        addresses = [("127.0.0.1", host.resp_port) for host in cluster.hosts]
        expect(Sentinel(addresses, min_other_sentinels=2).discover_master("flotilla"), ("127.0.0.1", master.resp_port))

        own = subscriber(master)
        master.stop()
        # The stopping host has published the event before it closed the connection.
        require(own.reply()[-1].split()[4] != b"%d" % master.resp_port, "the stopping host has named itself")
        master.start()
        wait_ready(master)

        master = agreed_master(cluster.hosts)
        listeners = [subscriber(host) for host in others(master)]
        with frozen([master]):
            successor = agreed_master(others(master))
            for listener in listeners:
                await_switch(listener, successor)
        wait_ready(master)

        # With one controller replica paused and another killed, the controller has no quorum.
        master = agreed_master(cluster.hosts)
        listeners = [subscriber(host) for host in others(master)]
        with frozen([SimpleNamespace(pid=others(master)[0].replica(0).pid, children=list)]):
            master.crash()
            successor = agreed_master(others(master))
            for listener in listeners:
                await_switch(listener, successor)
            expect(PlainRedis(successor.resp_port)("SET", "k", "v"), b"OK")


@check(["lmdb"])
def sentinel_port_identifies_itself_and_serves_no_keys(engine):
    with with_sentinel_ports(SecureHosts(engine, 2)).up() as cluster:
        cluster.add_user("app", "--read-write", "{db0}", password=PASSWORD)
        cluster.enable()
        port = SimpleNamespace(resp_port=cluster.host.port + 3)
        require("NOAUTH" in Redis(cluster, "anonymous", port)("SENTINEL", "MASTERS"), "no login was needed")
        client = Redis(cluster, "app", port)
        require(b"redis_mode:sentinel" in client("INFO", "server"), "StackExchange.Redis would refuse it")
        expect((client("ROLE"), client("HELLO", 2)[9]), ([b"sentinel", [b"flotilla"]], b"sentinel"))
        for words in (["GET", "k"], ["SET", "k", "v"], ["PUBLISH", "+switch-master", "x"], ["EVAL", "return 1", 0]):
            require("on a Sentinel port" in client(*words), words)
        peer = wait_for("the peer", lambda: client("SENTINEL", "SENTINELS", "flotilla"))[0]
        expect(int(peer[peer.index(b"port") + 1]), cluster.hosts[1].port + 3)

        clients = [Redis(cluster, "app", host) for host in cluster.hosts]

        def common_leader():
            cluster.ready()
            leader = cluster.leader(100)
            expected = [b"127.0.0.1", b"%d" % leader.resp_port]
            named = [each("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "flotilla") for each in clients]
            return named == [expected] * 2 and leader

        host = wait_for("the leader's host", common_leader, 30, 0.5)
        # The user may read no channel. The first connection is Lettuce's, and the second that of node-redis.
        everything = Redis(cluster, "app", SimpleNamespace(resp_port=host.port + 3))
        expect(everything("PSUBSCRIBE", "*")[0], b"psubscribe")
        patterns = Redis(cluster, "app", host)
        expect([reply[0] for reply in patterns.pipeline(*(["PSUBSCRIBE", each] for each in NODE_REDIS_PATTERNS))],
               [b"psubscribe"] * len(NODE_REDIS_PATTERNS))
        Redis(cluster, "admin", host)("PUBLISH", "+slave", "secret")
        host.stop()
        expect((everything.reply()[2], patterns.reply()[3].split()[0]), (b"+switch-master", b"slave"))
