"""Every view of a cluster shows the same problems, and their remedies clear them."""

import json
import os
import re
import shlex
import shutil
import subprocess
import time
from collections import Counter
from pathlib import Path

from checks import check
from gateway_checks import PlainRedis, expect, get
from harness import PROGRAM, own_mounts, require, wait_for
from managed_cluster import ManagedCluster, one_host, two_groups
from readiness_checks import frozen, wait_ready


def problems(cluster, kind=None):
    report = json.loads(cluster.cli("health", "-w", "json", "--timeout", "2")[1])
    return [each for each in report["problems"] + report["warnings"] if kind in (None, each["kind"])]


def remedy(cluster, kind, **values):
    """Waits for a problem. Returns the command in its remedy, with values for the placeholders."""
    problem = wait_for(kind, lambda: problems(cluster, kind), 60, 0.5)[0]
    words = shlex.split(re.search("`flotilla (.*?)`", problem["remedy"])[1])
    return [values.get(word, word) for word in words]


def wait_healthy(cluster):
    wait_for("a healthy cluster", lambda: cluster.run("health"), 60, 0.5)


def offline(*words):
    done = subprocess.run([PROGRAM, *words], capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stdout + done.stderr


def wait_same_list(cluster, host, kind):
    def agree():
        views = [problems(cluster), cluster.overview()["problems"],
                 json.loads(get(host, "/api/dashboard")[1])["problems"]]
        lists = [[(each["kind"], each["severity"], each["subject"]) for each in view] for view in views]
        expect(lists[1:], [lists[0]] * 2)
        gauges = re.findall(r'health_problems{kind="(\w+)",severity="(\w+)"} ([1-9]\d*)', get(host, "/metrics")[1])
        expect({gauge[:2]: int(gauge[2]) for gauge in gauges}, Counter(each[:2] for each in lists[0]))
        return kind in [each[0] for each in lists[0]]

    wait_for(f"{kind} in every view", agree, 60, 1)


@check(["rocksdb"], waits=True)
def failing_backups_appear_in_every_view(engine):
    with one_host(engine).up() as cluster:
        target = Path(cluster.path, "share")
        cluster.run("backup", "schedule", "--every", "1s", "--keep", "1", "--to", str(target))
        wait_for("a check of the target", lambda: cluster.probe.hosts()["registry"]["backup"]["checks"])
        target.rename(f"{target}.unmounted")
        wait_same_list(cluster, cluster.host, "backupFailing")
        cluster.run(*remedy(cluster, "backupFailing", DIR=f"{cluster.path}/backups"))
        wait_for("a backup", lambda: re.search(r"(?m)^flotilla_backup_retained 1", get(cluster.host, "/metrics")[1]))
        wait_healthy(cluster)


@check(waits=True)
def forced_recovery_keeps_the_writes_that_the_survivor_missed(engine):
    with ManagedCluster(engine).up() as cluster:
        survivor, *lost = cluster.hosts
        cluster.run("kv", "put", "before", "1")
        cluster.wait_replicas_agree(100)
        survivor.stop()
        cluster.put_many([(f"missed{number}", "1") for number in range(300)])
        code, text = offline("host", "recover", "--data-dir", survivor.directory, "--force-new-membership",
                             "--lost", ",".join(host.address for host in lost))
        require(code == 1 and text.count("is not lost") == 2 and "nothing was changed" in text, text)
        old = [host.replica(gid).directory for host in lost for gid in (0, 100)]
        for host in lost:
            host.crash()
        survivor.start()
        wait_for("the survivor", lambda: get(survivor, "/healthz")[0] == 200)
        recover = remedy(cluster, "noLeader", DIR=survivor.directory, HOSTS=",".join(host.address for host in lost))
        require("stop it first" in offline(*recover, "--force-new-membership")[1], "a running host was recovered")
        survivor.stop()
        expect(offline(*recover[:-1], "typo")[0], 64)
        expect(offline(*recover[:-1], lost[0].address, "--force-new-membership")[1].count("has a quorum"), 2)
        code, text = offline(*recover)
        require(code == 1 and text.count("Possible effects") == 2 and "nothing was changed" in text, text)
        expect([offline(*recover, "--force-new-membership")[0] for _ in range(2)], [0, 0])

        survivor.start()
        wait_for("the controller", cluster.overview)
        wait_same_list(cluster, survivor, "emptyHostDown")
        expect([each["problem"] for each in problems(cluster, "underReplicated")], ["it has 1 of 3 replicas"] * 2)
        expect(cluster.cli("health")[0], 1)
        for host in lost:
            words = remedy(cluster, "underReplicated", **{"DIR": host.directory, "HOST:PORT": host.address})
            host.arguments = lambda words=words: words
        for host in lost:
            host.start()
        cluster.wait_placed(lambda hosts: all(len(host["replicas"]) == 2 for host in hosts.values()))
        wait_healthy(cluster)
        expect(cluster.contents(), {"before": "1"})

        dumps = [offline(*shlex.split(command)) for each in problems(cluster, "directorySetAside")
                 for command in re.findall("`flotilla (.*?)`", each["remedy"])]
        expect([code for code, _ in dumps], [0] * 4)
        require("Remove the directories" not in str(dumps), "the advice for hand-run nodes names a live replica")
        expect(max(len(re.findall(r"missed\d", text)) for _, text in dumps), 300)
        for directory in old:
            shutil.rmtree(directory)
        wait_for("no warning", lambda: not problems(cluster, "directorySetAside"), 30, 0.5)


@check(waits=True)
def follower_from_an_older_copy_is_rebuilt(engine):
    with ManagedCluster(engine).up() as cluster:
        # Keeps the leader, which alone knows the follower's progress.
        cluster.run("host", "pause")
        leaders = [cluster.leader(gid) for gid in (0, 100)]
        host = next(each for each in cluster.hosts if each not in leaders)
        replica = host.replica(100)
        with frozen([host]):
            subprocess.run(["cp", "-a", host.directory, host.directory + ".copy"], check=True)
        keys = {f"key{number}": "1" for number in range(50)}
        cluster.put_many(list(keys.items()))
        cluster.wait_replicas_agree(100)
        host.crash()
        shutil.rmtree(host.directory)
        os.rename(host.directory + ".copy", host.directory)
        host.start()
        wait_for("the detection", lambda: b"outdated copy" in cluster.cli("health")[1], 30, 0.5)
        expect(get(host, "/readyz")[0], 503)

        host.crash()
        successor = next(each for each in cluster.hosts if each not in (host, leaders[1])).replica(100)
        cluster.run("group", "transfer-leader", "--gid", "100", "--to", successor.address)
        host.start()
        problem = wait_for("the refusal", lambda: [each for each in problems(cluster) if "is a copy" in str(each)])[0]
        cluster.run(*re.search("`flotilla (.*?)`", problem["remedy"])[1].split(), timeout=120)
        wait_ready(host)
        wait_healthy(cluster)
        require(host.replica(100).number > replica.number, "the replica has kept its ID")
        leaders[1].crash()
        cluster.run("kv", "put", "key0", "1", "--timeout", "30")
        expect(cluster.contents(), keys)


def lose_writes_to_an_older_copy(cluster, restart_after_copy):
    """Stops all hosts. Returns the only one with the 200 lost keys, the one with an older disk, and the third."""
    absent = cluster.leader(100)
    witness, copied = (host for host in cluster.hosts if host is not absent)
    cluster.run("kv", "put", "before", "1")
    with frozen([copied]):
        subprocess.run(["cp", "-a", copied.directory, copied.directory + ".copy"], check=True)
    if restart_after_copy:
        copied.stop()
        copied.start()

        def known_starts():
            hosts = json.loads(Path(absent.directory, "HOST").read_text())["registry"]["hosts"]
            return next(host["starts"] for host in hosts if host["address"] == copied.address)

        wait_for("the second start in the registry", lambda: known_starts() == 2)
    absent.crash()
    cluster.put_many([(f"lost{number}", "1") for number in range(200)])
    # A follower applies entries late, and LMDB and SQLite persist the results a second later.
    cluster.wait_replicas_agree(100, count=2)
    time.sleep(2)
    for host in (witness, copied):
        host.crash()
    shutil.rmtree(copied.directory)
    os.rename(copied.directory + ".copy", copied.directory)
    return witness, copied, absent


@check(["mixed"], waits=True)
def only_copy_of_lost_writes_is_set_aside_and_reported(engine):
    with ManagedCluster(engine).up() as cluster:
        witness, copied, absent = lose_writes_to_an_older_copy(cluster, restart_after_copy=False)
        for host in (copied, absent):
            host.start()
        cluster.run("kv", "put", "after", "1", "--timeout", "30")
        witness.start()
        problem = wait_for(
            "the report", lambda: [each for each in problems(cluster, "writesMayBeLost") if "group-100" in str(each)],
            60, 0.5)[0]
        cluster.run("host", "resume", "--wait", timeout=120)
        expect(cluster.contents(), {"before": "1", "after": "1"})
        require(cluster.cli("health")[0] != 0, "the cluster is reported healthy")

        dumps = [offline(*shlex.split(command)) for command in re.findall("`flotilla (.*?)`", problem["remedy"])]
        expect([code for code, _ in dumps], [0, 0])
        expect(len(re.findall(r"lost\d", dumps[1][1])), 200)
        for directory in Path(witness.directory, "replicas").glob("*.diverged"):
            shutil.rmtree(directory)
        wait_healthy(cluster)


@check(["lmdb"], waits=True)
def lost_writes_of_a_replaced_replica_are_set_aside(engine):
    with ManagedCluster(engine).up() as cluster:
        witness, copied, absent = lose_writes_to_an_older_copy(cluster, restart_after_copy=False)
        for host in (copied, absent):
            host.start()
        cluster.run("host", "set", "--replicas", "2", "--replace-after", "1", "--force", "--timeout", "60")
        wait_for("the removal", lambda: not next(
            host["replicas"] for host in cluster.overview()["hosts"] if host["address"] == witness.address), 90, 0.5)
        cluster.run("host", "set", "--replace-after", "600")
        witness.start()
        wait_for("the deletion", lambda: not any(name[-1].isdigit() for name in witness.replicas()), 60)
        kept = [name for name in witness.replicas() if name.startswith("group")]
        expect(len(kept), 1)
        path = f"{witness.directory}/replicas/{kept[0]}"
        _, dump = offline("snapshot", "dump", path)
        expect(len(re.findall(r"lost\d", dump)), 200)

        def is_recorded():
            hosts = json.loads(Path(absent.directory, "HOST").read_text())["registry"]["hosts"]
            return kept[0] in str(hosts)

        wait_for("the record", is_recorded)
        witness.crash()
        wait_for("the outage", lambda: problems(cluster, "emptyHostDown"), 30, 0.5)
        require(problems(cluster, "writesMayBeLost"), "the report has ended with its host")


@check(["lmdb"], waits=True)
def copy_from_an_earlier_start_is_refused_without_a_controller(engine):
    with ManagedCluster(engine).up() as cluster:
        witness, copied, absent = lose_writes_to_an_older_copy(cluster, restart_after_copy=True)
        copied.start()
        wait_for("its replicas", lambda: copied.replica(100))
        absent.start()
        expect(copied.process.wait(30), 64)
        code, log = copied.refusal()
        require(code == 64 and "outdated copy" in log, f"a second start ends with {code}: {log}")
        witness.start()
        cluster.run("kv", "get", "lost199", "--timeout", "30")


@check(["rocksdb"], waits=True)
def health_reports_a_write_refused_for_space(engine):
    own_mounts()
    with one_host(engine) as cluster:
        host = cluster.host.use_disk(400)
        cluster.up()
        client = PlainRedis(host.resp_port)

        def is_refused():
            with open(f"{host.directory}/filler", "ab") as filler:
                filler.write(bytes(12 << 20))
            return "does not fit" in str(client("SET", "k", "x" * (8 << 20), "XX"))

        wait_for("a refusal", is_refused, 60, 0.3)
        require(problems(cluster, "writesRefused"), problems(cluster))
        subprocess.run(["mount", "-o", "remount,size=2g", host.directory], check=True)
        wait_for("a healthy cluster", lambda: cluster.run("health"), 20, 0.5)


@check(["mixed"], waits=True)
def hosts_record_events_and_rates_without_a_viewer(engine):
    with ManagedCluster(engine).up() as cluster:
        leader = cluster.leader(100)
        host = next(each for each in cluster.hosts if each is not leader)

        def wait_unready(count):
            gauge = f'kind="replicaUnready",severity="degraded"}} {count}'
            wait_for(gauge, lambda: PlainRedis(host.resp_port)("GET", "k") or gauge in get(host, "/metrics")[1], 60, 1)

        wait_unready(0)
        leader.crash()
        wait_unready(2)
        kinds = {each["kind"] for each in json.loads(get(host, "/api/events")[1])["events"] if each["groupId"] == 100}
        require({"leader", "node-lost"} <= kinds, kinds)
        history = json.loads(get(host, "/api/history")[1])
        require(len(history["times"]) >= 3 and any(history["series"]["operations.get"]), history)


@check(["mixed"], waits=True)
def lost_group_of_managed_hosts_is_reloaded_from_a_backup(engine):
    with two_groups(engine, shards=4).up() as cluster:
        keys = dict.fromkeys("abcd", "value")
        cluster.put_many(list(keys.items()))
        backup = os.path.join(cluster.path, "backup")
        cluster.run("backup", "create", "--out", backup)
        [lost] = [host for host in cluster.overview()["hosts"] if len(host["replicas"]) == 1]
        next(host for host in cluster.hosts if host.address == lost["address"]).crash()
        gid = str(lost["replicas"][0]["groupId"])

        command = remedy(cluster, "noLeader")
        expect(command, ["controller", "give-up", gid, "--lose-data"])
        cluster.run(*command)
        expect(remedy(cluster, "noLeader"), ["host", "list"])
        restored = cluster.json("backup", "restore", backup, "--only-group", gid, timeout=180)
        require(0 < restored["keys"] == restored["restored"] < len(keys), restored)

        expect(cluster.contents(), keys)
        cluster.run("host", "remove", lost["id"])
        wait_for("health", lambda: cluster.cli("health")[0] == 0)
