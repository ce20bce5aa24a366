"""Cluster versions, with this build alone. scripts/check upgrade runs past releases."""

import json
import signal
import urllib.error
import urllib.request
from pathlib import Path

import rpc
from checks import check
from cluster_fixtures import STORE, fixture_cluster, format_in, unpack
from harness import Cluster, Node, Writers, free_ports, require, wait_for
from stored_rows import StoredRows, directory_format
from version_features import PROXY, require_version_3_features

KEYS = {f"key{number}": str(number) for number in range(100)}


def upgrade_state(cluster):
    return cluster.json("upgrade", "status")["state"]


def controller_maps(cluster):
    request = rpc.controller_pb2.QueryRequest(stale=True)
    try:
        return [
            rpc.unary(node.address, "Controller/Query", request, rpc.controller_pb2.ConfigResponse).config
            for node in cluster.group(0)]
    except rpc.Refused as refusal:
        return require(False, str(refusal))


def wait_for_one_map(cluster, above):
    def probe():
        first, *others = controller_maps(cluster)
        return first.number > above and all(other == first for other in others)
    wait_for(f"one shard map above {above} on all controllers", probe)


def stop_at_version_2(cluster):
    cluster.run("upgrade", "finalize")
    wait_for_one_map(cluster, 0)
    for node in cluster.nodes:
        node.kill(signal.SIGTERM)
        with StoredRows(node) as rows:
            rows.revert_to_version_2()


def serve_http(node):
    """Returns a function that fetches a path from the node, once it has restarted."""
    port, arguments = free_ports(1)[0], node.arguments()
    node.arguments = lambda: [*arguments, "--http-port", str(port)]

    def fetch(path):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=10) as response:
                return f"200 {response.read().decode()}"
        except urllib.error.HTTPError as error:
            return f"{error.code} {error.read().decode()}"
        except OSError as error:
            return str(error)
    return fetch


@check(engines=["mixed"])
def upgrade_new_cluster_starts_at_newest_version(engine):
    with Cluster(engine, groups=(100,)).up() as cluster:
        wait_for("version 6", lambda: upgrade_state(cluster) == "finalized")
        require({directory_format(node) for node in cluster.nodes} == {8}, "a directory is not at format 8")
        cluster_id = controller_maps(cluster)[0].cluster_id
        old_requests = [
            (0, "Controller/ReportGroup", rpc.controller_pb2.ReportGroupRequest(gid=100)),
            (100, "Peer/OpenExport", rpc.peer_pb2.OpenExportRequest(cluster_id=cluster_id, gid=100, copy={})),
            (100, "Peer/PrepareShard", rpc.peer_pb2.PrepareShardRequest(
                party={"cluster_id": cluster_id, "gid": 100}, epoch=9, to=101)),
        ]
        for gid, method, request in old_requests:
            node = cluster.leader(gid) if gid else cluster.group(0)[0]
            try:
                response = rpc.unary(node.address, method, request, rpc.peer_pb2.CloseExportResponse)
            except rpc.Refused as refusal:
                response = refusal
            require("version 6" in str(response), f"{method} from an old build: {response}")


@check(engines=["sqlite"])
def upgrade_keeps_version_3_features_before_finalization(engine):
    with fixture_cluster(engine, resp=PROXY, secure=True) as cluster:
        def formats(name):
            cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", f"{cluster.path}/{name}")
            return {*map(directory_format, cluster.nodes)}, format_in(Path(cluster.path, name, "MANIFEST.json"))

        unpack(STORE / f"node-directory-5-users/{engine}/nodes.tar.gz", cluster.path)
        cluster.retain = 10_000
        cluster.up(join=False)
        # A new member learns the version from its snapshot.
        cluster.addresses[100].append(f"127.0.0.1:{free_ports(1)[0]}")
        cluster.resp_ports[100] += free_ports(1)
        added = Node(cluster, 100, 1, engine)
        cluster.nodes.append(added)
        added.start()
        wait_for("a new member", lambda: cluster.run("group", "member", "add", "1", added.address, "--gid", "100"))
        cluster.wait_replicas_agree(100, count=2)
        require_version_3_features(cluster)

        added.kill(signal.SIGTERM)
        with StoredRows(added) as rows:
            require(any(payload[:1] == b"\x16" for _, _, payload in rows.entries()), "no log entry has time bounds")
        converted = f"{added.directory}-lmdb"
        cluster.run("snapshot", "convert", "--from", added.directory, "--to", converted, "--engine", "lmdb")
        added.directory, added.engine = converted, "lmdb"
        added.start()
        wait_for("a pending finalization", lambda: upgrade_state(cluster) == "ready")
        require(formats("before") == ({5}, 2), "release 0.2.0 cannot take over")
        cluster.run("upgrade", "finalize", "--timeout", "50")
        require(formats("after") == ({8}, 5), "release 0.2.0 is not locked out")
        require_version_3_features(cluster)


@check(engines=["sqlite"])
def upgrade_finalize_needs_every_node(engine):
    with Cluster(engine).up() as cluster:
        stop_at_version_2(cluster)
        fetch = serve_http(cluster.group(100)[0])
        cluster.start()
        wait_for("a pending finalization", lambda: upgrade_state(cluster) == "ready")
        require("flotilla_upgrade_finalization_pending 1" in fetch("/metrics"), "no pending finalization in /metrics")
        down = cluster.group(101)[2]
        down.kill()
        code, _, error = cluster.cli("upgrade", "finalize")
        require(code == 1 and down.address in error, f"exit {code}: {error}")
        require({directory_format(node) for node in cluster.nodes} == {4}, "a refused finalization changed a directory")
        down.start()
        wait_for("all nodes", lambda: upgrade_state(cluster) == "ready")
        with Writers(cluster, count=2, rest=0.01) as writers:
            cluster.run("controller", "leave", "101")
            cluster.run("upgrade", "finalize", "--timeout", "50")
            cluster.wait_settled()
        writers.verify()
        require(upgrade_state(cluster) == "finalized", "the upgrade is not finalized")
        require("flotilla_cluster_version 6" in fetch("/metrics"), "version 6 is not in /metrics")


@check(engines=["sqlite"])
def upgrade_replica_stops_at_unknown_entry(engine):
    with Cluster(engine, groups=(100,), replicas=1, controllers=1).up() as cluster:
        node = cluster.group(100)[0]
        fetch = serve_http(node)
        node.kill(signal.SIGTERM)
        with StoredRows(node) as rows:
            index = rows.last_index() + 1
            rows.put_entry(index, b"\x63")
            rows.put_entry(index + 1, b"\x01\x01k\x00\x02\x01b")  # append k b
        node.start()
        wait_for("failed readiness", lambda: fetch("/readyz").startswith(f"503 stopped applying at index {index}"))
        require(cluster.status(100)[0]["lastApplied"] == index - 1, "the entry was skipped")
        require('flotilla_server_alarm{kind="unsupportedEntry"} 1' in fetch("/metrics"), "no alarm in /metrics")
        node.wait_for_log("alarm unsupportedEntry")
        node.kill(signal.SIGTERM)
        # Stands in for a build that understands the entry.
        with StoredRows(node) as rows:
            rows.put_entry(index, b"\x01\x01k\x00\x02\x01a")  # append k a
        node.start()
        require(cluster.get("k") == "ab", "the replica did not resume at the entry")


def restart_with_stale_maps(cluster, count):
    """Reverts `count` controllers to the first map with groups. Returns the true map."""
    cluster.put_many(list(KEYS.items()))
    cluster.move(0, 201 - cluster.query()["shards"][0])
    cluster.wait_settled()
    wait_for_one_map(cluster, 0)
    number, shards = controller_maps(cluster)[0].number, cluster.query()["shards"]
    stop_at_version_2(cluster)
    for node in cluster.group(0)[:count]:
        with StoredRows(node) as rows:
            rows.revert_map(1)
    cluster.start()
    return number, shards


@check(engines=["sqlite"])
def upgrade_controllers_adopt_the_map_that_matches_the_groups(engine):
    with Cluster(engine, replicas=1).up() as cluster:
        number, shards = restart_with_stale_maps(cluster, 2)
        wait_for_one_map(cluster, number)
        require(cluster.query()["shards"] == shards and cluster.contents() == KEYS, "the wrong map was adopted")
        cluster.group(0)[0].kill(signal.SIGTERM)
        cluster.run("snapshot", "verify", cluster.group(0)[0].directory)


@check(engines=["sqlite"])
def upgrade_controller_holds_migrations_until_the_map_is_rebuilt(engine):
    with Cluster(engine, replicas=1).up() as cluster:
        _, shards = restart_with_stale_maps(cluster, 3)
        wait_for("the alarm", lambda: b"no controller replica's shard map" in cluster.run("controller", "status"))
        for command in (["controller", "leave", "101"], ["upgrade", "finalize"]):
            code, _, error = cluster.cli(*command, "--timeout", "3")
            require(code != 0 and "migrations are held" in error, f"{command}: exit {code}: {error}")
        cluster.run("upgrade", "rebuild-map")
        require(cluster.query()["shards"] == shards, "the rebuilt map is wrong")
        wait_for("the groups' reports", lambda: all(group.identity for group in controller_maps(cluster)[0].groups))
        cluster.run("controller", "leave", "101")
        cluster.wait_settled()
        require(cluster.contents() == KEYS, "keys were lost")


@check(engines=["sqlite"])
def join_checks_its_nodes_on_every_attempt(engine):
    with Cluster(engine, groups=(100,), replicas=1, controllers=1) as cluster:
        cluster.start()
        address = cluster.group(100)[0].address
        alias = address.replace("127.0.0.1", "localhost")
        for _ in range(60):
            code, _, error = cluster.cli("controller", "join", f"100={address},{alias}")
            require(code == 1 and "same node" in error, f"exit {code}: {error}")


@check(engines=["lmdb"], alone="a node must restart within 3 s")
def snapshot_during_a_restart_is_unverified_only_if_the_member_stays_down(engine):
    with Cluster(engine, groups=(100,), controllers=1, shards=2).up() as cluster:
        cluster.run("upgrade", "finalize", "--timeout", "50")
        restarted = cluster.leader(100)
        others = [node for node in cluster.group(100) if node is not restarted]
        cluster_id, version = controller_maps(cluster)[0].cluster_id, cluster.json("upgrade", "status")["activeVersion"]

        def export(sender):
            receiver = next(node for node in others if node is not sender)
            incarnation = json.loads(Path(receiver.directory, "FLOTILLA").read_text())["incarnation"]
            request = rpc.peer_pb2.OpenExportRequest(
                cluster_id=cluster_id, gid=100, snapshot_for=bytes.fromhex(incarnation), newest_version=version)
            return rpc.unary(sender.address, "Peer/OpenExport", request, rpc.peer_pb2.Export, timeout=60)

        restarted.kill()
        restarted.start()
        require(not export(others[0]).unverified, "a restart made the snapshot unverified")
        restarted.kill()
        leader = cluster.leader(100)
        require(export(leader).unverified, "a snapshot without a second copy counts as verified")
        follower = next(node for node in others if node is not leader)
        try:
            export(follower)
        except rpc.Refused as refusal:
            require("no second replica confirms" in str(refusal), str(refusal))
        else:
            require(False, "a follower sent an unverified snapshot")
        leader.kill()
        require(export(follower).unverified, "a group without a leader sends no snapshot")
