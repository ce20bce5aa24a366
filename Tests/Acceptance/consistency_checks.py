"""One replica silently lacks a key. The key survives migrations, snapshots and backups, and the replica is repaired."""

import base64
import json
import shutil
import signal
from contextlib import contextmanager
from pathlib import Path

from checks import check
from harness import Cluster, Writers, free_ports, require, wait_for
from lost_rows import delete_key

DATA = {f"k{number}": f"v{number}" * 100 for number in range(400)}


@contextmanager
def filled_cluster(engine, interval=0, groups=(100,), shards=1, **options):
    with Cluster(engine, groups=groups, controllers=1, shards=shards, **options) as cluster:
        cluster.group_options = ["--check-interval", str(interval)]
        cluster.up().put_many(list(DATA.items()))
        cluster.wait_replicas_agree(100)
        wait_for("the newest version", lambda: cluster.json("upgrade", "status")["state"] == "finalized")
        yield cluster


def lose_key(node, key):
    node.kill(signal.SIGTERM)
    delete_key(node, key)
    node.start()
    wait_for("the restarted node", lambda: status(node)["healthy"])


def status(node):
    return node.cluster.status(node.gid)[node.number]


def alarms(cluster):
    return {alarm["kind"] for row in cluster.status() for alarm in row.get("alarms", [])}


def make_leader(node):
    for _ in range(30):
        leader = node.cluster.leader(node.gid)
        if leader is node:
            return
        leader.kill(signal.SIGTERM)
        leader.start()
        wait_for("the restarted node", lambda leader=leader: status(leader)["healthy"])
    require(False, f"{node.address} never became the leader")


def damage_leader(cluster):
    node = cluster.group(100)[0]
    lose_key(node, "k7")
    make_leader(node)
    require(cluster.get("k7") is None, "the damage was not applied")
    return node


def run_check(cluster, *arguments):
    code, out, _ = cluster.cli("group", "check", "-w", "json", *arguments)
    return code, [mismatch for group in json.loads(out)["groups"] for mismatch in group["mismatches"]]


def require_healed(cluster):
    cluster.wait_replicas_agree(100)
    require(DATA.items() <= cluster.contents().items(), "a key is lost")
    wait_for("a clean check", lambda: run_check(cluster) == (0, []) and not alarms(cluster), pause=0.5)


@check()
def consistency_migration_keeps_a_key_that_the_leader_lost(engine):
    with filled_cluster(engine, groups=(100, 101)) as cluster:
        damage_leader(cluster)
        cluster.move(0, 101)
        cluster.wait_settled()
        require(cluster.owners() == [101], "the migration was aborted")
        require_healed(cluster)


@check(engines=["mixed"])
def consistency_check_repairs_a_different_shard_on_every_replica(engine):
    with filled_cluster(engine, shards=4) as cluster:
        require(run_check(cluster) == (0, []), "healthy replicas differ")
        nodes = cluster.group(100)
        for node, key in zip(nodes, ["k1", "k2", "k3"]):
            lose_key(node, key)
        with Writers(cluster, 2, rest=0.01) as writers:
            code, found = run_check(cluster)
            named = sorted(mismatch["damaged"] for mismatch in found)
            require(code == 2 and named == sorted([node.address] for node in nodes), f"exit {code}: {found}")
            require(all(cluster.get(key) == DATA[key] for key in ["k1", "k2", "k3"]), "a damaged copy was served")
            wait_for("repairs", lambda: all(row["consistency"]["repairs"] == 1 for row in cluster.status()))
        writers.verify()
        require_healed(cluster)
        require(not any(row["snapshotsInstalled"] for row in cluster.status()), "a replica lost its log")


@check(engines=["mixed"], waits=True)
def consistency_damaged_replicas_leave_leadership_to_the_healthy_one(engine):
    with filled_cluster(engine, shards=4) as cluster:
        *damaged, healthy = cluster.group(100)
        # These files delay the repairs, which need a directory of that name.
        blockers = [Path(node.directory, "set-aside") for node in damaged]
        for node, key in zip(damaged, ["k1", "k2"]):
            lose_key(node, key)
        make_leader(damaged[0])
        for blocker in blockers:
            blocker.touch()
        require(len(run_check(cluster)[1]) == 2, "the check must find both damaged replicas")
        wait_for("the healthy replica to lead", lambda: cluster.leader(100) is healthy, 30)
        for blocker in blockers:
            blocker.unlink()
        wait_for("repairs", lambda: all(status(node)["consistency"]["repairs"] == 1 for node in damaged))
        require_healed(cluster)


@check(engines=["sqlite"])
def consistency_background_check_sets_the_old_rows_aside(engine):
    with filled_cluster(engine, interval=1) as cluster:
        node = cluster.group(100)[1]
        lose_key(node, "k99")
        wait_for("a repair", lambda: status(node)["consistency"]["repairs"] == 1)
        node.wait_for_log("alarm damagedShard")
        (file,) = Path(node.directory, "set-aside").iterdir()
        rows = [row for row in map(json.loads, file.read_text().splitlines()) if row["kind"] == "key"]
        saved = {base64.b64decode(row["key"]).decode(): base64.b64decode(row["value"]).decode() for row in rows}
        require(saved == {key: value for key, value in DATA.items() if key != "k99"}, "the old rows were not saved")
        node.kill()
        cluster.run("snapshot", "verify", node.directory)
        node.start()
        require_healed(cluster)


@check(engines=["lmdb"])
def consistency_backup_holds_a_key_that_the_leader_lost(engine):
    with filled_cluster(engine) as cluster:
        damage_leader(cluster)
        backup = str(Path(cluster.path, "backup"))
        cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", backup)
        require(DATA["k7"].encode() in cluster.run("snapshot", "get", backup, "k7"), "the backup lacks the key")


def snapshot_from_damaged_leader(engine, healthy_is_up, healthy_is_lost=False):
    with filled_cluster(engine, retain=20) as cluster:
        _, healthy, behind = cluster.group(100)
        damage_leader(cluster)
        behind.kill()
        cluster.put_many([(f"more{number}", "x") for number in range(200)])
        if not healthy_is_up:
            healthy.kill()
        behind.start()
        if not healthy_is_up:
            cluster.run("kv", "put", "available", "yes", "--timeout", "50")
            cluster.put_many([(f"later{number}", "x") for number in range(200)])
            healthy.start()
        wait_for("an alarm", lambda: "shardMismatch" in alarms(cluster), seconds=30, pause=0.3)
        require(status(behind)["snapshotsInstalled"] == (0 if healthy_is_up else 1), "the damage was copied")
        require(run_check(cluster) == (2, [{"shard": 0, "damaged": []}]), "a copy of the damage counts as a vote")
        if healthy_is_lost:
            healthy.kill()
            return trust_remaining_copies(cluster, [node for node in cluster.group(100) if node is not healthy])
        run_check(cluster, "--gid", "100", "--trust", str(healthy.number))
        require_healed(cluster)


def trust_remaining_copies(cluster, nodes):
    def has_alarm(node):
        return "shardMismatch" in str(status(node))

    require(any(map(has_alarm, nodes)), "no remaining replica has the alarm")
    for node in filter(has_alarm, nodes):
        cluster.cli("group", "check", "--gid", "100", "--trust", str(node.number))
        require(not has_alarm(node), f"the alarm of {node.address} remains")


@check(engines=["lmdb"])
def consistency_check_on_a_follower_reaches_a_replacement_at_its_new_address(engine):
    with filled_cluster(engine) as cluster:
        leader, follower, replaced = cluster.group(100)
        for node in (follower, replaced, leader):
            transfer = ("group", "transfer-leader", "--gid", "100", "--to", str(node.number))
            wait_for("the transfer", lambda transfer=transfer: cluster.cli(*transfer)[0] == 0)
        replaced.kill()
        shutil.rmtree(replaced.directory)
        cluster.addresses[100][2] = f"127.0.0.1:{free_ports(1)[0]}"
        replaced.start()
        wait_for("the new node", lambda: "member replace" in replaced.log_text())
        cluster.run("group", "member", "replace", "2", replaced.address, "--gid", "100")
        wait_for("a complete check", lambda: run_check(cluster, "--gid", "100", "--trust", "1") == (0, []), pause=0.5)


@check(engines=["lmdb"], waits=True)
def consistency_trust_ends_a_dispute_with_a_lost_replica(engine):
    snapshot_from_damaged_leader(engine, healthy_is_up=False, healthy_is_lost=True)


@check(engines=["rocksdb"], waits=True)
def consistency_disputed_snapshot_is_not_sent(engine):
    snapshot_from_damaged_leader(engine, healthy_is_up=True)


@check(engines=["sqlite"], waits=True)
def consistency_unconfirmed_snapshot_outvotes_nobody(engine):
    snapshot_from_damaged_leader(engine, healthy_is_up=False)


@check(engines=["rocksdb"])
def consistency_check_names_members_that_it_could_not_compare(engine):
    with filled_cluster(engine) as cluster:
        node = cluster.group(100)[2]
        node.kill(signal.SIGTERM)
        code, out, _ = cluster.cli("group", "check")
        require(code == 69 and f"not checked: {node.address}" in out.decode(), f"exit {code}: {out}")
        for arguments, expected in [(["--trust", "0"], 64), (["--gid", "7"], 1), (["--gid", "100", "--trust", "9"], 1)]:
            require(cluster.cli("group", "check", *arguments)[0] == expected, f"{arguments} is not refused")
