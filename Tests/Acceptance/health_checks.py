"""Readiness, `flotilla health`, leadership transfers and balancing, and restarts."""

import json
import os
import signal
import subprocess
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

from checks import check
from faulty_disk import faulty_disk, stalled
from harness import PROGRAM, Cluster, Node, free_base, free_ports, require, wait_for
from redis_checks import Line


def http(node, path):
    address = node.log_text().rsplit("/readyz on ", 1)[1].split()[0]
    try:
        with urllib.request.urlopen(address + path, timeout=20) as response:
            return response.read().decode()
    except urllib.error.HTTPError as error:
        return f"{error.code} {error.read().decode()}"


def wait_healthy(cluster):
    wait_for("a healthy cluster", lambda: cluster.run("health"))


@check(["rocksdb"], alone="it tests the default election timeout")
def health_reports_lagging_and_frozen_nodes_and_a_lost_controller(engine):
    with Cluster(engine, groups=(100,), controllers=1, resp=["--http-port", "0"]) as cluster:
        leader, other, slow = cluster.group(100)
        slow.start(faulty_disk(cluster))
        wait_healthy(cluster.up())
        cluster.run("group", "transfer-leader", "--gid", "100", "--to", leader.address)
        wait_for("readiness", lambda: http(slow, "/readyz") == "ok\n")

        with stalled(cluster, slow):
            cluster.put_many([(f"k{number}", 1) for number in range(300)])
            require("behind the leader" in http(slow, "/readyz"), "a lagging follower is ready")
            codes = [cluster.cli("health", "--can-stop", node.address)[0] for node in (other, slow)]
            require(codes == [1, 0], f"--can-stop beside a lagging follower: {codes}")
        wait_healthy(cluster)

        with Line(other.resp_port) as line:
            require(b"fail" not in line.ask("CLUSTER", "NODES"), "a healthy node is marked as failed")
            slow.signal(signal.SIGSTOP)
            wait_for("a failed replica", lambda: b"slave,fail" in line.ask("CLUSTER", "NODES"))
            require(len(line.ask("CLUSTER", "SLOTS")[1]) == 5, "CLUSTER SLOTS lists a frozen replica")
        code, output, _ = cluster.cli("health", "-w", "json")
        problems = [(row["subject"], row["problem"]) for row in json.loads(output)["problems"]]
        require(code == 1 and problems == [(f"{slow.address} (group 100)", "unreachable")], f"{code} {problems}")
        code, _, error = cluster.cli("group", "transfer-leader", "--node", other.address, "--to", "2")
        require(code == 1 and "not a reachable voter" in error, f"a transfer to a frozen node: {code} {error}")

        cluster.group(0)[0].kill()
        require(cluster.cli("health", "--timeout", "1")[0] == 69, "healthy without a controller")
        for text in ('flotilla_network_peer_up{To="2"} 0', 'peer_up{To="0"} 1', "flotilla_controller_up 0"):
            wait_for(text, lambda text=text: text in http(other, "/metrics"))
        for text in (f"{slow.address} is unreachable", "the controller is unreachable"):
            wait_for(text, lambda text=text: text in other.log_text())


@check(["mixed"], waits=True)
def leaders_spread_over_hosts(engine):
    cluster = Cluster(engine)
    for addresses in cluster.addresses.values():
        addresses[:] = [address.replace(".1:", f".{host}:") for host, address in enumerate(addresses, 1)]
    cluster.endpoints = ",".join(cluster.addresses[0])
    with cluster.up():
        wait_healthy(cluster)
        for gid in ("0", "100", "101"):
            moved = wait_for("a transfer", lambda gid=gid: cluster.json(
                "group", "transfer-leader", "--gid", gid, "--to", "0"))
            require(moved["id"] == 0, f"group {gid}: {moved}")
        wait_for("one leader per host", lambda: len(
            {group["leader"].split(":")[0] for group in cluster.json("health")["groups"]}) == 3)


@check(["lmdb"], waits=True)
def restarted_nodes_find_a_replaced_controller(engine):
    with Cluster(engine, replicas=1, controllers=1, shards=1).up() as cluster:
        old, groups = cluster.nodes[0], cluster.nodes[1:]
        cluster.run("kv", "put", "k", "v")
        cluster.addresses[0].append(f"127.0.0.1:{free_ports(1)[0]}")
        new = Node(cluster, 0, 1, engine)
        cluster.nodes.append(new)
        new.start()
        wait_for("a new member", lambda: cluster.run("group", "member", "add", "1", new.address, "--node", old.address))
        cluster.run("controller", "transfer-leader", "--to", "1")
        wait_for("the removal", lambda: cluster.run("group", "member", "remove", "0", "--node", new.address))
        for node in groups:
            stored = Path(node.directory, "CONTROLLERS")
            wait_for("stored addresses", lambda stored=stored: new.address in stored.read_text())
            node.kill()
        old.kill()
        for node in groups:
            node.start()
        cluster.endpoints = new.address
        cluster.move(0, 201 - cluster.owners()[0])
        cluster.wait_settled()
        require(cluster.get("k") == "v", "the key did not migrate")


@check(["lmdb"], waits=True)
def local_restarts_a_killed_node(engine):
    port = free_base(1, 1)
    with tempfile.TemporaryDirectory() as path, subprocess.Popen(
            [PROGRAM, "local", "--groups", "1", "--replicas", "1", "--controllers", "1", "--engine", engine,
             "--data-dir", path, "--base-port", str(port)], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as local:
        def kv(*words):
            return subprocess.check_output([PROGRAM, "kv", *words, f"--endpoints=localhost:{port}", "--timeout=50"])

        try:
            require(local.stdout.readline().startswith(b"ready"), "the cluster did not start")
            kv("put", "k", "v")
            children = subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(local.pid)]).split()
            require(len(children) == 2, f"children: {children}")
            for child in children:
                os.kill(int(child), signal.SIGKILL)
            require(kv("get", "k") == b"v\n", "the value is lost")
        finally:
            local.terminate()
        require(local.wait(timeout=60) == 0, "a clean stop failed")
