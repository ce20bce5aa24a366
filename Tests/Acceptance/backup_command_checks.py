"""`flotilla backup now`, `list`, `verify` and `restore`, and faults of the target."""

import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from checks import check
from docs_checks import run_transcript
from gateway_checks import get
from freezing import freeze
from harness import PROGRAM, Unsupported, own_mounts, require, wait_for
from managed_cluster import ManagedCluster, one_host
from redis_checks import Line
from remedy_checks import problems
from scheduled_backup_checks import FIXTURES, wait_schedule


def schedule(cluster, target, keep):
    """Returns the command's warnings, once the first backup is verified and every host has checked the target."""
    code, _, error = cluster.cli("backup", "schedule", "--every", "1h", "--keep", str(keep), "--to", str(target))
    require(code == 0, error)
    wait_schedule(cluster, "a backup", lambda state: state["backups"])
    wait_for("checks", lambda: len(cluster.probe.hosts()["registry"]["backup"]["checks"]) == len(cluster.hosts))
    return error


def statuses(cluster):
    return [row["status"] for row in cluster.json("backup", "list")["backups"]]


def wait_problem(cluster, kind, cause):
    wait_for(kind, lambda: any(cause in each["problem"] for each in problems(cluster, kind)), 90)


def wait_dashboard(cluster, problem, metric):
    """Waits until the hosts page shows the problem, and the metric is 1."""
    wait_for(problem, lambda: problem in json.loads(get(cluster.host, "/api/hosts")[1])["backup"].get("problem", ""))
    wait_for(metric, lambda: re.search(rf"{metric}\S* 1$", get(cluster.host, "/metrics")[1], re.MULTILINE))


def require_failure(cluster, arguments, code, cause):
    actual, output, error = cluster.cli(*arguments)
    require(actual == code and cause in error + output.decode(), f"{arguments}: exit {actual}: {output} {error}")


def mount(*arguments):
    subprocess.run(["mount", *map(str, arguments)], check=True)


@check(["mixed", "rocksdb", "lmdb", "sqlite"])
def backup_restore_undoes_a_flushall(engine):
    with one_host(engine, flags=["--resp-flush"]).up() as cluster, Line(cluster.host.resp_port) as line:
        def restore(*flags):
            report = cluster.json("backup", "restore", *flags)
            return [report[name] for name in ("restored", "kept", "expired")]

        require_failure(cluster, ["backup", "restore"], 1, "no backup schedule")
        schedule(cluster, f"{cluster.path}/backups", keep=5)
        line.pipeline(
            ("SET", "user:1", "x" * 100_000), ("SET", "other", "old"),
            *(("HSET", f"user:hash{number}", "field", "v" * 300) for number in range(500)),
            ("SELECT", "3"), ("SET", "third", "3"), ("SELECT", "0"))
        made = cluster.json("backup", "now")
        require(made["status"] == "ok" and made["bytes"] < 50_000, made)
        line.pipeline(("FLUSHALL",), ("SET", "other", "new"))
        counts = restore("--redis-db", "0", "--dry-run")
        require(counts == [501, 1, 0], counts)
        require(line.ask("DBSIZE") == b":1", "a dry run has written")
        require_failure(cluster, ["backup", "restore", "--only-prefix", "user:"], 1, "--redis-db")
        require(restore("--redis-db", "0", "--only-prefix", "user:") == [501, 0, 0], "the prefix is incomplete")
        require(line.ask("HGET", "user:hash7", "field") == b"$" + b"v" * 300, "a hash differs")
        require(restore() == [1, 502, 0] and line.ask("GET", "other") == b"$new", "a key was overwritten")
        restore("--prefix", "old:")
        replies = line.pipeline(("GET", "old:other"), ("SELECT", "3"), ("MGET", "third", "old:third"), ("SELECT", "0"))
        require(replies[0] == b"$old" and replies[2] == ("*", b"$3", b"$3"), replies)
        cluster.run("kv", "put", "other", "plain")
        elsewhere = cluster.json("backup", "now", "--to", f"{cluster.path}/elsewhere")["location"]
        code, _, error = cluster.cli("backup", "restore", elsewhere, "--only-prefix", "other")
        require(code == 0 and "--redis-db" in error, error)
        require(elsewhere in cluster.run("snapshot", "verify", f"{cluster.path}/elsewhere").decode(), "another backup")
        restore(made["location"], "--existing", "overwrite")
        require(line.ask("GET", "other") == b"$old", "the key was not overwritten")


@check(["lmdb"], waits=True)
def backup_outlasts_its_retention_while_a_restore_reads_it(engine):
    with one_host(engine, mode="proxy").up() as cluster:
        cluster.put_many([(f"key{number}", "value") for number in range(20)])
        schedule(cluster, f"{cluster.path}/backups", keep=1)
        backup = Path(cluster.json("backup", "list")["backups"][0]["location"])
        words = [PROGRAM, "backup", "restore", str(backup), "--prefix", "old/", "--rate", "5", "-w", "json"]
        with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              env=cluster.environment()) as restore:
            try:
                wait_for("the first key", lambda: len(cluster.contents()) > 20)
                freeze(restore.pid)
                cluster.run("backup", "now")
                wait_for("the deletion", lambda: re.search("is being read|deleted the", cluster.host.log_text()))
                require(backup.exists(), "the backup was deleted during its restore")
                restore.send_signal(signal.SIGCONT)
                output, error = restore.communicate(timeout=60)
            finally:
                restore.kill()
        require(restore.returncode == 0 and json.loads(output)["restored"] == 20, error)
        wait_for("the deletion", lambda: not list(backup.parent.glob(f"{backup.name}*")), 30)


@check(["lmdb"])
def backup_target_that_is_full_damaged_or_unmounted_is_reported(engine):
    own_mounts()
    with one_host(engine, mode="proxy").up() as cluster:
        target = Path(cluster.path, "share")
        target.mkdir()
        mount("-t", "tmpfs", "-o", "size=4m,ro", "tmpfs", target)
        try:
            words = ["backup", "schedule", "--every", "1h", "--keep", "9", "--to", str(target)]
            require_failure(cluster, words, 1, "mount it writable")
            mount("-o", "remount,rw", target)
            cluster.run("kv", "put", "key", "-", stdin=os.urandom(1 << 20))
            schedule(cluster, target, keep=9)
            for _ in range(2):
                cluster.run("backup", "now")
            require_failure(cluster, ["backup", "now"], 1, "space")
            first, second, third = (row["location"] for row in cluster.json("backup", "list")["backups"])
            chunk = max(Path(third).glob("group-*/*/*"), key=lambda path: path.stat().st_size)
            with chunk.open("r+b") as file:
                file.write(b"damage")
            lowered = cluster.json("backup", "schedule", "--keep", "1")
            require(lowered["expiring"] == [first, second], lowered)
            wait_for("a backup in the freed space", lambda: statuses(cluster) == ["ok"], 90)
            log = cluster.host.log_text()
            marks = [f"{third} is damaged", f"expired backup {first}", "verified the backup", f"backup {second}\n"]
            positions = [log.rindex(mark) for mark in marks]
            require(positions == sorted(positions), f"the damaged backup has replaced an intact one: {log[-2000:]}")

            [newest] = cluster.json("backup", "list")["backups"]
            Path(newest["location"], "SEAL").write_text("damage")
            require_failure(cluster, ["backup", "verify"], 2, "damaged")
            wait_schedule(cluster, "its replacement", lambda state: not state["lost"] and state["backups"])
        finally:
            subprocess.run(["umount", "--lazy", target], check=True)
        require_failure(cluster, ["backup", "now"], 1, "mount it")
        require_failure(cluster, ["backup", "list"], 1, "mount it")
        wait_problem(cluster, "backupFailing", "mount it")
        require(not list(target.iterdir()), "files were written below the mount point")


@check(["sqlite"])
def backup_restore_records_the_damage_that_it_finds(engine):
    with one_host(engine, mode="proxy").up() as cluster:
        cluster.run("kv", "put", "key", "-", stdin=os.urandom(10_000))
        schedule(cluster, f"{cluster.path}/backups", keep=5)
        cluster.run("backup", "schedule", "pause")
        backup = Path(cluster.json("backup", "now")["location"])
        chunk = max(backup.glob("group-*/*/*"), key=lambda path: path.stat().st_size)
        # A host reads the default backup, and the command itself reads a named one.
        for location in ([], [str(backup)]):
            for path in (chunk, backup / "group-100/header", backup / "MANIFEST.json"):
                intact = path.read_bytes()
                path.write_bytes(intact[::-1])
                require_failure(cluster, ["backup", "restore", *location], 2, "the backup is damaged")
                require(statuses(cluster) == ["ok", "damaged"], f"{path}: {statuses(cluster)}")
                path.write_bytes(intact)
                cluster.run("backup", "verify")
        chunk.unlink()
        require_failure(cluster, ["backup", "restore"], 2, str(chunk))
        wait_dashboard(cluster, "1 of 2 backups", "flotilla_backup_lost")
        newest = Path(cluster.json("backup", "now")["location"])
        (newest / "MANIFEST.json").unlink()
        error = cluster.cli("backup", "restore")[2]
        require("name one of these" in error and str(backup) not in error, error)
        # Another cluster's directory that cannot be listed.
        backup.parent.with_name("cluster-00").symlink_to("cluster-00")
        require(statuses(cluster) == ["ok", "damaged", "missing"], statuses(cluster))
        words = ["snapshot", "restore", "--from", str(backup.parent), "--endpoints", cluster.endpoints, "--in-place"]
        require_failure(cluster, words, 1, "name one of these")


def start_with(host, prelude):
    """Starts the host in a mount namespace of its own, after these shell commands, which end with the start of one."""
    wrapper = Path(f"{host.directory}.sh")
    wrapper.write_text(f"#!/bin/sh\nexec unshare --mount sh -ec '{prelude} \"$@\"' sh {PROGRAM} \"$@\"\n")
    wrapper.chmod(0o755)
    host.program = str(wrapper)


@check(["rocksdb"], waits=True)
def backups_that_are_lost_with_their_host_are_replaced(engine):
    own_mounts()
    with ManagedCluster(engine) as cluster:
        target = Path(cluster.path, "backups")
        target.mkdir()
        for host in cluster.hosts:
            start_with(host, f"mount -t tmpfs tmpfs {target}; exec")
        cluster.up()
        require("do not share" in schedule(cluster, target, keep=3), "the command does not warn")
        wait_problem(cluster, "backupTarget", "do not share")
        [first] = cluster.json("backup", "schedule")["backups"]
        writer = next(host for host in cluster.hosts if host.address == first["host"])
        writer.crash()
        wait_for("the loss to be listed", lambda: statuses(cluster) == ["missing"])
        require_failure(cluster, ["backup", "verify"], 1, "no running host finds")
        shutil.rmtree(writer.directory)
        writer.start()
        wait_for("a new backup", lambda: statuses(cluster) == ["missing", "ok"], 120)
        wait_problem(cluster, "backupLost", "1 of 2")


@check(["sqlite"])
def backup_target_is_shared_by_a_group_and_never_private(engine):
    if os.geteuid() != 0:
        raise Unsupported("changing the user needs root")
    own_mounts()
    # The usual temporary directory is closed to other users.
    mount("-t", "tmpfs", "tmpfs", "/mnt")
    tempfile.tempdir = "/mnt"
    with ManagedCluster(engine, hosts=2, replicas=2) as cluster:
        target, private = Path(cluster.path, "backups"), Path(cluster.path, "systemd-private-1-flotilla.service-a")
        os.chmod(cluster.path, 0o755)
        private.mkdir(mode=0o777)
        # The checkout may be closed to other users.
        program = Path(cluster.path, "flotilla")
        program.touch()
        for user, host in enumerate(cluster.hosts, 61_001):
            os.mkdir(host.directory)
            os.chown(host.directory, user, user)
            start_with(
                host, f"mount --bind {private} /var/tmp; mount --bind $1 {program}; shift; cd /; "
                      f"exec setpriv --reuid={user} --regid={user} --groups=61000 {program}")
        cluster.up()
        words = ["backup", "schedule", "--every", "1h", "--keep", "1", "--to"]
        require_failure(cluster, [*words, "/var/tmp/backups"], 1, "PrivateTmp")
        target.mkdir(mode=0o755)
        os.chown(target, 61_001, 0)
        require_failure(cluster, [*words, str(target)], 1, "mode 2770")
        os.chown(target, 0, 61_000)
        os.chmod(target, 0o770)
        require(not schedule(cluster, target, keep=1), "the target is not recognized as shared")
        for path in target.rglob("*"):
            needed = 0o070 if path.is_dir() else 0o040
            status = path.stat()
            require((status.st_gid, status.st_mode & 0o077) == (61_000, needed), f"{path} has {oct(status.st_mode)}")


@check(["sqlite"])
def schedule_of_release_0_3_continues_after_the_upgrade(engine):
    own_mounts()
    mount("-t", "tmpfs", "tmpfs", "/mnt")
    run_transcript(
        f"$ cd /mnt; tar -xf '{FIXTURES}/host-directory-1-version-4/host.tar.gz'; old=$(echo /mnt/backups/*/*[0-9])\n"
        "$ flotilla start &\n$ flotilla kv delete hello --timeout 60\n"
        "$ flotilla backup schedule --keep-daily 7 2>&1 | grep -c finalize || true\n1\n"
        "$ flotilla backup restore\nrestored 1 of 1 key\n$ flotilla upgrade finalize --timeout 60\n"
        "$ flotilla backup now\n$ flotilla backup list | grep -c ' ok '\n2\n"
        "$ flotilla backup schedule --keep 1\n$ timeout 60 sh -c \"while [ -e $old ]; do sleep 0.1; done\"\n"
        "$ flotilla backup verify")
