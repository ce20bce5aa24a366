"""The consistent cut of a backup, and the fallback without one."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from auth_cluster import Redis, SecureHosts
from backup_command_checks import schedule, statuses, wait_dashboard, wait_problem
from checks import check
from faulty_disk import faulty_disk, stalled
from harness import require, wait_for
from live_backup_checks import values
from managed_cluster import two_groups
from remedy_checks import problems

SET_BOTH = "redis.call('SET', KEYS[1], ARGV[1]); return redis.call('SET', KEYS[2], ARGV[1])"


@check(["mixed"])
def backup_shows_one_instant_across_groups(engine):
    with SecureHosts(engine, 2, replicas=1, shards=2, mode="proxy").up() as cluster, ThreadPoolExecutor() as pool:
        cluster.add_user("app", "--read-write", "")
        cluster.enable()
        client, is_done = Redis(cluster, "app", cluster.host), threading.Event()
        # The tags are in different halves of the slots, and of different parity.
        slots = [client("CLUSTER", "KEYSLOT", tag) for tag in "ba"]
        require(slots[0] < 8192 <= slots[1] and slots[0] % 2 != slots[1] % 2 and len(set(cluster.owners())) == 2, slots)

        def write():
            for number in range(10**7):
                client.pipeline(("MULTI",), ("INCR", "{b}1"), ("INCR", "{b}2"))
                replies = [
                    client("EXEC"), client("EVAL", SET_BOTH, 2, "{a}1", "{a}2", number + 1),
                    client("SET", "b", number + 1), client("SET", f"expiring{number}", "", "PX", 20)]
                require(replies == [[number + 1] * 2, b"OK", b"OK", b"OK"], replies)
                if is_done.is_set():
                    return

        writer = pool.submit(write)
        try:
            wait_for("a write", lambda: writer.done() or cluster.get("b"))
            for number in range(6):
                out = f"{cluster.path}/backup{number}"
                words = ["now", "--to"] if number % 2 else ["create", "--controllers", cluster.endpoints, "--out"]
                report = cluster.json("backup", *words, out)
                found = values(cluster, out)
                b1, b2, a1, a2, last = (int(found[key]) for key in ("{b}1", "{b}2", "{a}1", "{a}2", "b"))
                require(report["consistent"] and last + 1 >= b1 == b2 >= a1 == a2 >= last, f"{report} {found}")
        finally:
            is_done.set()
            writer.result()


@check(["mixed"], waits=True)
def backup_without_a_cut_is_taken_and_marked(engine):
    cluster = two_groups(engine, mode="proxy")
    with cluster.up(faulty_disk(cluster)), ThreadPoolExecutor() as pool:
        keys, target = {"a": "1", "b": "2"}, Path(cluster.path, "backups")
        schedule(cluster, target, keep=5)
        cluster.put_many(list(keys.items()))
        with stalled(cluster, cluster.leader(101).replica(101)):
            backup = pool.submit(cluster.cli, "backup", "now", "-w", "json", timeout=150)
            wait_for("the other group's copy", lambda: len(list(target.rglob("group-100"))) == 2, 100)
        code, output, error = backup.result()
        require(code == 0 and "not a consistent cut: group 101" in error, f"exit {code}: {error}")
        require(statuses(cluster) == ["ok", "inconsistent"], statuses(cluster))
        require(cluster.json("backup", "verify")["consistent"] is False, "the archive is not marked")
        require(values(cluster, json.loads(output)["location"]) == keys, "the keys differ")
        wait_problem(cluster, "backupInconsistent", "group 101")
        wait_dashboard(cluster, "not a consistent cut", 'kind="backupInconsistent"')

        cluster.run("kv", "delete", "a")
        code, _, error = cluster.cli("backup", "restore")
        require(code == 0 and "inconsistent" in error and cluster.contents() == keys, f"exit {code}: {error}")
        cluster.run("backup", "now")
        require(not problems(cluster, "backupInconsistent"), "the remedy has not ended the warning")
