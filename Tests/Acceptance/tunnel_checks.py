"""Clients that can reach only a host's gRPC port."""

import contextlib
import json
import os
import re
import select
import signal
import socket
import subprocess
from pathlib import Path

import grpc
from auth_cluster import SecureHosts
from checks import check
from gateway_checks import expect, get
from harness import MIXED, PROGRAM, Writers, require, wait_for
from managed_cluster import ManagedCluster, one_host
from rpc import tunnel_pb2
from workstation import SERVER, Workstation


@contextlib.contextmanager
def watching(cluster, key):
    """Yields a function that returns the next event's value."""
    command = [PROGRAM, "kv", "watch", key, "--initial", "-w", "json", "--timeout", "60"]
    with subprocess.Popen(["timeout", "120", *command], stdout=subprocess.PIPE, env=cluster.environment()) as watch:
        values = (event["value"] for event in map(json.loads, watch.stdout) if "value" in event)
        try:
            yield lambda: next(values, None)
        finally:
            watch.terminate()


@check(["mixed"])
def tunnel_serves_every_online_command_through_one_forwarded_port(engine):
    workstation = Workstation()
    with SecureHosts(engine, hosts=3, shards=2).up() as cluster:
        cluster.enable()
        cluster.add_user("ann", "--read-write", "ann/", password="a password of Ann")
        leader = cluster.leader(100).replica(100).address
        follower = min({host.replica(100).address for host in cluster.hosts} - {leader})
        cluster.endpoints = workstation.forward(("127.0.0.9", 15_000), cluster.host.port)
        path, large = cluster.path, os.urandom(3 << 20).hex()
        Path(path, "in.jsonl").write_text(json.dumps({"key": "large", "value": large}) + "\n")
        with workstation.entered():
            cluster.refuses("--tls-server-name", "kv", "get", "k")
            cluster.refuses("not valid for the host db7", "kv", "get", "k", "--tls-server-name", "db7")
            cluster.client_environment["FLOTILLA_TLS_SERVER_NAME"] = "localhost"
            cluster.run("kv", "put", "k", "first")
            with watching(cluster, "k") as next_value:
                require(next_value() == "first", "the watch has no initial value")
                cluster.run("lock", "report", "--", PROGRAM, "kv", "put", "k", "second")
                require(next_value() == "second", "the watch missed a change")
            for command in (
                f"kv import {path}/in.jsonl", "kv hotkeys", "kv sessions", "status", "health", "host list",
                f"health --can-stop {cluster.hosts[1].address}", "init --if-needed --enable-auth", "upgrade status",
                "user list", "controller status", "controller moves", "group check", "group member list --gid 100",
                f"group status --node {follower}", f"backup create --out {path}/backup", f"backup now --to {path}/now",
                f"snapshot save --node {leader} --out {path}/snapshot",
                f"snapshot restore --from {path}/snapshot --into {cluster.endpoints} --prefix copy/",
                f"backup restore {path}/backup --prefix old/", f"group transfer-leader --gid 100 --to {follower}",
                "bench cluster --work put --clients 4 --seconds 100ms",
            ):
                cluster.run(*command.split(), timeout=120)
            require(cluster.run("kv", "get", "copy/large").strip() == large.encode(), "a large value has changed")
            require(cluster.run("kv", "export", "--prefix", "old/").count(b"\n") == 2, "the export is incomplete")

            ann = {"FLOTILLA_USER": "ann", "FLOTILLA_PASSWORD": "a password of Ann"}
            cluster.run("kv", "put", "ann/k", "v", env=ann)
            cluster.refuses("permission denied", "kv", "get", "k", env=ann)
            cluster.refuses("permission denied", "snapshot", "save", "--node", leader, "--out", f"{path}/ann", env=ann)
            wrong = ann | {"FLOTILLA_PASSWORD": "a wrong password"}
            cluster.refuses("wrong user name or password", "group", "status", "--node", leader, env=wrong)
            require(cluster.cli("status", "--tls-server-name", "db1:5000")[0] == 64, "a server name may have a port")


@check(["lmdb"])
def tunnel_needs_a_login_and_leads_only_to_the_registry(engine):
    with SecureHosts(engine).up() as cluster, socket.create_server(("127.0.0.1", 0)) as other:
        cluster.enable()

        def connect(identity, *messages):
            call = cluster.channel(identity, cluster.host).stream_stream("/flotilla.v1.Tunnel/Connect")
            try:
                list(call((tunnel_pb2.TunnelData(**fields).SerializeToString() for fields in messages), timeout=30))
            except grpc.RpcError as error:
                return error.code().name
            return "OK"

        replica = {"address": cluster.host.replica(100).address}
        require(connect("admin", replica) == "OK", "a replica is refused")
        require(connect("anonymous", replica) == "UNAUTHENTICATED", "an anonymous client got a tunnel")
        require(connect("admin", {"data": b"x"}) == "INVALID_ARGUMENT", "data without an address was accepted")
        for port in (other.getsockname()[1], cluster.host.resp_port, cluster.host.http_port, "many"):
            require(connect("admin", {"address": f"127.0.0.1:{port}"}) == "INVALID_ARGUMENT", f"port {port} is open")
        require(not select.select([other], [], [], 0)[0], "the host has connected to a port outside its registry")


@check(["sqlite"])
def tunnel_is_preferred_to_another_cluster_at_the_same_addresses(engine):
    workstation = Workstation()
    with one_host(engine).up() as remote, one_host(engine) as local:
        remote.endpoints = workstation.forward(("127.0.0.1", 15_000), remote.host.port)
        local.host.port = remote.host.port
        local.endpoints = local.join = local.host.address
        with workstation.entered():
            local.init(*local.settings)
            for cluster in (local, remote):
                cluster.run("kv", "put", "owner", cluster.path)
            for cluster in (local, remote):
                require(cluster.run("kv", "get", "owner").decode().strip() == cluster.path, "the wrong cluster")
            remote.run("snapshot", "save", "--node", remote.host.replica(100).address, "--out", f"{remote.path}/saved")
            saved = remote.run("snapshot", "get", f"{remote.path}/saved", "owner")
            require(saved.decode().strip() == remote.path, "--node has reached the wrong cluster")


@check(["lmdb"], waits=True)
def tunnel_drops_the_requests_that_arrive_while_its_host_is_paused(engine):
    workstation = Workstation()
    with ManagedCluster(engine, shards=2).up() as cluster:
        forwarder = next(host for host in cluster.hosts if host is not cluster.leader(100))
        cluster.endpoints = ",".join(host.address for host in cluster.hosts if host is not forwarder)
        forwarded = workstation.forward(("127.0.0.1", 15_000), forwarder.port)
        command = ["timeout", "120", PROGRAM, "kv", "batch", "--in-order", "--timeout", "3", "--endpoints", forwarded]
        with workstation.entered():
            batch = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1,
                                     env=cluster.environment())

        def send(line):
            print(line, file=batch.stdin)
            return batch.stdout.readline()

        with batch:
            send("put k first")
            require(re.search(r"^flotilla_tunnels\S* [1-9]", get(forwarder, "/metrics")[1], re.M), "no tunnel counts")
            forwarder.signal(signal.SIGSTOP)
            require("may or may not" in send("put k abandoned"), "the write has not timed out")
            cluster.run("kv", "put", "k", "newer")
            forwarder.signal(signal.SIGCONT)
            wait_for("a read through the resumed host", lambda: "error" not in send("get k").lower())
        expect(cluster.run("kv", "get", "k").strip(), b"newer")


@check(MIXED)
def tunnel_takes_over_when_packets_are_dropped_and_writes_happen_once(engine):
    workstation = Workstation()
    cluster = ManagedCluster(engine, shards=2, flags=["--insecure"])
    for host in cluster.hosts:
        host.ip = SERVER
    cluster.endpoints = cluster.join = ",".join(host.address for host in cluster.hosts)

    def connections(*filters):
        listing = subprocess.check_output(["ss", "-tnH", "state", "established", "dst", SERVER, *filters], text=True)
        return [int(line.split()[3].rpartition(":")[2]) for line in listing.splitlines()]

    with cluster.up(), contextlib.ExitStack() as running:
        cluster.run("kv", "put", "k", "first")
        hosts = {host.port: host for host in cluster.hosts}
        with workstation.entered():
            writers = running.enter_context(Writers(cluster, count=2, rest=0.002))
            next_value = running.enter_context(watching(cluster, "k"))
            require(next_value() == "first", "the watch has no initial value")

        def require_progress(description):
            goals = [count + 50 for count in writers.acknowledged]
            wait_for(description, lambda: all(map(int.__gt__, writers.acknowledged, goals)))

        require_progress("direct writes")
        with workstation.entered():
            require(set(connections()) - set(hosts), "no connection goes straight to a replica")
        for port in hosts:
            workstation.drop(port + 1, port + 99)
        require_progress("writes through a host")
        cluster.run("kv", "put", "k", "second")
        require(next_value() == "second", "the watch missed a change")

        with workstation.entered():
            ports = [port for port in connections() if port in hosts]
        forwarder = hosts[max(ports, key=ports.count)]
        forwarder.signal(signal.SIGSTOP)
        require_progress("writes through another host")
        forwarder.signal(signal.SIGCONT)
        running.close()
        with workstation.entered():
            writers.verify()
