"""The scenarios of scripts/check upgrade: release_upgrade.py rolling|full-stop OLD_BINARY"""

import contextlib
import json
import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from cluster_fixtures import format_in, has_hosts, has_users
from harness import PROGRAM, Cluster, Writers, require, wait_for
from managed_cluster import ManagedCluster
from stored_rows import directory_format
from upgrade_checks import KEYS, controller_maps, upgrade_state, wait_for_one_map
from version_features import PROXY, require_version_3_features, require_version_4_features


def run_old(old, *arguments):
    done = subprocess.run([old, *arguments], capture_output=True, text=True, timeout=120, check=False)
    return done.returncode, done.stdout + done.stderr


def node_status(node):
    return node.cluster.json("group", "status", "--node", node.address)[0]


def restart(node, binary, how=signal.SIGTERM):
    node.kill(how)
    node.cluster.server = binary
    node.start()


def has_caught_up(node):
    """Reads the commit index anew each time: a node that has only reached an earlier one may still need a snapshot."""
    if not node_status(node)["healthy"]:
        return False
    commit = max(node_status(peer)["commitIndex"] for peer in node.cluster.group(node.gid) if peer is not node)
    return node_status(node)["lastApplied"] >= commit


def roll(nodes, binary):
    """Restarts one node at a time, every second one with kill -9, and waits until it has caught up."""
    for position, node in enumerate(nodes):
        restart(node, binary, signal.SIGKILL if position % 2 else signal.SIGTERM)
        wait_for(f"{node.address} to catch up", partial(has_caught_up, node))


@contextlib.contextmanager
def workload(cluster, migrates=True):
    """Appends, transactions with TTLs, and migrations. Any client error or lost write fails the run."""
    stop = threading.Event()

    def repeat(step):
        for count in range(100_000):
            if stop.wait(0.02):
                return count
            step(count)
        return require(False, "the workload was never stopped")

    def transact(number):
        steps = f"add {{t}}count 1\nput-for 1h {{t}}long{number} x\nput-for 1s {{t}}short{number} x\n"
        cluster.run("kv", "txn", "--timeout", "50", stdin=steps.encode())

    def migrate(number):
        shard = number % cluster.shards
        cluster.run("controller", "move", str(shard), str(201 - cluster.query()["shards"][shard]), "--timeout", "50")
        cluster.wait_settled()

    with Writers(cluster, count=8, rest=0.01) as writers, ThreadPoolExecutor() as pool:
        tasks = [pool.submit(repeat, step) for step in ((transact, migrate) if migrates else (transact,))]
        try:
            yield
        finally:
            stop.set()
    transactions, *migrations = (task.result() for task in tasks)
    writers.verify()
    expected = {"{t}count": str(transactions), **{f"{{t}}long{number}": "x" for number in range(transactions)}}
    wait_for("exactly the keys with a long TTL", lambda: expected == {
        pair["key"]: pair["value"] for pair in cluster.json("kv", "scan", "--prefix", "{t}", "--limit", "1000000")})
    require(0 < float(cluster.run("kv", "ttl", "{t}long0")) <= 3600, "a TTL was lost")
    for gid in cluster.query()["groups"]:
        cluster.wait_replicas_agree(int(gid))
    print(f"{writers.total()} appends, {transactions} transactions, {sum(migrations)} manual migrations: none lost")


def require_refusal(cluster, arguments, text):
    code, _, error = cluster.cli(*arguments)
    require(code == 1 and text in error, f"{arguments}: exit {code}: {error}")


def require_no_alarm(cluster):
    alarms = [line for line in cluster.warnings() if "alarm" in line]
    require(not alarms, f"a healthy upgrade raised an alarm: {alarms}")


def old_build_reads_backup(cluster, old, name):
    path = f"{cluster.path}/{name}"
    cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", path, timeout=120)
    return run_old(old, "snapshot", "verify", path)[0] == 0


def rolling(old):
    with Cluster("mixed", server=old, retain=100).up() as cluster:
        nodes = sorted(cluster.nodes, key=lambda node: node.number)
        last = nodes[-1]
        with workload(cluster):
            print("roll forward")
            roll(nodes[:-1], PROGRAM)
            require_refusal(cluster, ["upgrade", "finalize"], last.address)
            if not has_hosts(old):
                require_refusal(cluster, ["kv", "watch", "--prefix", "k"], "upgrade finalize")
            roll([last], PROGRAM)
            require(upgrade_state(cluster) == "ready", "finalization is not pending")
            require(old_build_reads_backup(cluster, old, "before"), "the old build cannot read the backup")
            print("roll back")
            roll(cluster.nodes, old)
            print("roll forward")
            roll(cluster.nodes[::-1], PROGRAM)
            print("finalize")
            cluster.run("upgrade", "finalize", "--timeout", "50")
            roll(nodes[:3], PROGRAM)
        wait_for_one_map(cluster, 0)
        require(not old_build_reads_backup(cluster, old, "after"), "the old build accepts a finalized backup")
        require_no_alarm(cluster)
        last.kill()
        code, output = run_old(old, *last.arguments())
        require(code == 1 and "format" in output, f"the old build opened a finalized directory: {output}")
        shutil.rmtree(last.directory)
        restart(last, old)
        wait_for("the old node", lambda: node_status(last)["conditionReason"] == "awaitsMembership")
        cluster.leader(last.gid)
        replace = ["group", "member", "replace", str(last.number), "--gid", str(last.gid)]
        require_refusal(cluster, replace, "upgrade it")
        restart(last, PROGRAM)
        wait_for("the replacement", lambda: cluster.run(*replace))
        require(directory_format(last) == directory_format(nodes[0]), "the new member has an old directory format")
        print("the old build can neither open a directory nor join")


def roll_hosts(hosts, binary):
    """The manual's rolling restart, except that every second host crashes."""
    for position, host in enumerate(hosts):
        cluster = host.cluster
        wait_for(f"a quorum without {host.address}", partial(cluster.run, "health", "--can-stop", host.address))
        if position % 2:
            host.crash()
        restart(host, binary)
        wait_for("a healthy cluster", partial(cluster.run, "health"))
        require_version_4_features(host)


@contextlib.contextmanager
def watching_transactions(cluster, old):
    """A watcher of the old release must see each of the workload's transactions once, and in order."""
    cluster.run("kv", "put", "{t}count", "0")
    output = Path(cluster.path, "watch.out")

    def counts():
        return [int(line.split("\t")[2]) for line in output.read_text().splitlines()]

    command = [old, "kv", "watch", "{t}count", "--initial", "--timeout", "60"]
    with output.open("w") as file, subprocess.Popen(command, stdout=file, env=cluster.environment()) as watcher:
        try:
            wait_for("the watch", counts)
            yield
            wait_for("every change", lambda: counts() == list(range(int(cluster.get("{t}count")) + 1)))
        finally:
            watcher.kill()


def wait_for_scheduled_backup(cluster):
    """Waits for a verified backup that starts after this call."""
    now = time.time() * 1000

    def probe():
        schedule = json.loads(Path(cluster.hosts[0].directory, "HOST").read_text())["registry"]["backup"]
        return schedule["backups"][-1]["startedAt"] > now
    wait_for("a scheduled backup", probe, 120)


def managed_hosts(old):
    if not has_hosts(old):
        print("the old build has no managed hosts")
        return
    with ManagedCluster("mixed", hosts=3) as cluster:
        def formats():
            return {format_in(path) for path in Path(cluster.path).glob("host-*/replicas/*/FLOTILLA")}

        cluster.server, hosts = old, cluster.hosts
        cluster.init()
        cluster.run("backup", "schedule", "--every", "10s", "--keep", "2", "--to", f"{cluster.path}/scheduled")
        old_format = max(formats())
        with watching_transactions(cluster, old), workload(cluster, migrates=False):
            print("hosts: roll forward")
            roll_hosts(hosts[:-1], PROGRAM)
            require_refusal(cluster, ["upgrade", "finalize"], "upgrade or remove")
            roll_hosts(hosts[-1:], PROGRAM)
            print("hosts: add one, so that the old build must take over new groups and migrated shards")
            cluster.add_host().start()
            cluster.wait_placed(lambda _: len(set(cluster.query()["shards"])) == 4, seconds=300)
            require(upgrade_state(cluster) == "ready" and formats() == {old_format}, "rollback has ended")
            if cluster.json("upgrade", "status")["activeVersion"] < 5:
                require_refusal(cluster, ["host", "set", "--replace-after", "30"], "upgrade finalize")
            require(old_build_reads_backup(cluster, old, "before"), "the old build cannot read the backup")
            wait_for_scheduled_backup(cluster)
            require_refusal(cluster, ["host", "set", "--groups", "2"], "upgrade finalize")
            print("hosts: roll back")
            roll_hosts(hosts, old)
            wait_for_scheduled_backup(cluster)
            print("hosts: roll forward")
            roll_hosts(hosts[::-1], PROGRAM)
            print("hosts: finalize")
            cluster.run("upgrade", "finalize", "--timeout", "50")
            cluster.run("host", "set", "--replace-after", "300")
            roll_hosts(hosts[:2], PROGRAM)
            wait_for_scheduled_backup(cluster)
        require(min(formats()) > old_format, "a replica's directory still admits the old build")
        require(not old_build_reads_backup(cluster, old, "after"), "the old build accepts a finalized backup")
        require_no_alarm(cluster)
        restart(hosts[0], old)
        wait_for("the old build's refusal", lambda: "use the newer program" in hosts[0].log_text())
        restart(hosts[0], PROGRAM)
        wait_for("a healthy cluster", partial(cluster.run, "health"))
        print("hosts: the old build cannot open a finalized replica")


def enable_authentication(cluster):
    wait_for("version 3", lambda: all(node_status(node)["clusterVersion"] >= 3 for node in cluster.nodes))
    cluster.run("user", "add", "admin", "--role", "admin", "--no-password")
    cluster.run("auth", "enable")


def version_3_features(old):
    if not has_users(old):
        print("the old build has no version 3 features")
        return
    with Cluster("mixed", groups=(100,), server=old, resp=PROXY, secure=True).up() as cluster:
        def verify(stage, leader):
            if cluster.leader(100).number != leader:
                cluster.run("group", "transfer-leader", "--gid", "100", "--to", str(leader))
            cluster.wait_replicas_agree(100)
            require_version_3_features(cluster)
            print(f"version 3 features work {stage}")

        enable_authentication(cluster)
        roll([node for node in cluster.nodes if node.number == 0], PROGRAM)
        verify("with a new leader and old followers", leader=0)
        verify("with an old leader and a new follower", leader=1)
        roll([node for node in cluster.nodes if node.number != 0], PROGRAM)
        verify("before finalization", leader=2)
        roll(cluster.nodes, old)
        verify("after a rollback", leader=0)
        roll(cluster.nodes, PROGRAM)
        cluster.run("upgrade", "finalize", "--timeout", "50")
        verify("after finalization", leader=1)


def mixed_bootstrap(old):
    with Cluster("mixed", groups=(100,), resp=PROXY, secure=has_users(old)) as cluster:
        restart(cluster.nodes[2], old)
        cluster.server = PROGRAM
        cluster.up()
        require(upgrade_state(cluster) == "blocked", "a cluster with an old initial member started finalizing")
        if has_users(old):
            enable_authentication(cluster)
            require_version_3_features(cluster)
        print("a new cluster with an old initial member starts at the old version")


def old_group(old):
    with Cluster(groups=(100,), replicas=1, controllers=1) as cluster:
        controller, node = cluster.nodes
        controller.start()
        restart(node, old)
        wait_for("the old group", lambda: node_status(node)["healthy"])
        for force in ([], ["--force"]) * 30:
            require_refusal(cluster, ["controller", "join", f"100={node.address}", *force], "upgrade it")
        print("an old group cannot join a finalized cluster")


def change_map(cluster, old, *arguments):
    code, output = run_old(old, "controller", *arguments, "--endpoints", cluster.endpoints, "--timeout", "50")
    require(code == 0, output)
    cluster.wait_settled()


def full_stop(old):
    """One controller misses all changes of the map and replays them under the new build."""
    with Cluster("mixed", groups=(1, 2, 3), shards=16, server=old) as cluster:
        cluster.start()
        wait_for("the first map", lambda: controller_maps(cluster))
        cluster.nodes[2].kill()
        for gid in (1, 2, 3):
            change_map(cluster, old, "join", f"{gid}={','.join(cluster.addresses[gid])}")
        cluster.put_many(list(KEYS.items()))
        change_map(cluster, old, "leave", "2")
        before = cluster.query()
        for node in cluster.nodes:
            node.kill(signal.SIGTERM)
        for node in cluster.nodes:
            if node.gid != 2:
                restart(node, PROGRAM)
        wait_for("the repair", lambda: any("repaired the controller" in line for line in cluster.warnings()))
        wait_for_one_map(cluster, before["config"])
        require(cluster.query()["shards"] == before["shards"], "the shard map changed")
        cluster.run("upgrade", "finalize", "--timeout", "50")
        change_map(cluster, PROGRAM, "leave", "3")
        require(cluster.contents() == KEYS, "keys were lost")
        cluster.wait_replicas_agree(1)
        print("full stop: the controllers agree and no key is lost")


def replayed_join(old):
    """The only controller replays its log after kill -9, and a group leaves at once."""
    with Cluster("sqlite", replicas=1, controllers=1, shards=2, server=old).up() as cluster:
        cluster.put_many(list(KEYS.items()))
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            restart(node, PROGRAM)
        change_map(cluster, PROGRAM, "leave", "100")
        require(cluster.contents() == KEYS, "keys were lost")
        print("replayed join: no key is lost")


def old_backup_tool(old):
    with Cluster("lmdb", groups=(100,), replicas=1, controllers=1, server=old).up() as cluster:
        for node in cluster.nodes:
            restart(node, PROGRAM)
        cluster.put_many(list(KEYS.items()))
        code, _ = run_old(old, "snapshot", "save", "--endpoint", cluster.nodes[1].address, "--out", f"{cluster.path}/s")
        require(code != 0, "the old build saved records that it would misread")
        print("the old build cannot take a snapshot")


def mixed_group(old):
    with Cluster("mixed", groups=(100,), controllers=1, server=old).up() as cluster:
        with Writers(cluster, count=4, rest=0.01) as writers:
            for node in [*cluster.group(100), *cluster.group(0)]:
                restart(node, PROGRAM)
                if node.gid and node.number < 2:
                    wait_for("the alarm", lambda node=node: "cada8d8" in node_status(node)["condition"])
                    require_refusal(cluster, ["upgrade", "finalize"], "cada8d8")
                goal = writers.total() + 200
                wait_for("more writes", lambda goal=goal: writers.total() > goal)
        writers.verify()
        cluster.wait_replicas_agree(100)
        print(f"mixed group: {writers.total()} appends, none lost, hashes equal")


if __name__ == "__main__":
    scenarios = {
        "rolling": [managed_hosts, rolling, version_3_features, mixed_bootstrap, old_group],
        "full-stop": [full_stop, replayed_join, old_backup_tool, mixed_group],
    }
    for scenario in scenarios[sys.argv[1]]:
        scenario(sys.argv[2])
