"""`flotilla backup schedule` and `flotilla init --from`."""

import glob
import json
import os
import re
import shutil
import socket
import subprocess
import threading
from pathlib import Path

from checks import check
from harness import PROGRAM, ROOT, own_mounts, require, wait_for
from managed_cluster import ManagedCluster
from s3_server import SECRET, s3_environment, s3_request, strict_s3_server

FIXTURES = Path(ROOT, "Tests/Fixtures")
KEYS = {f"key{number}": f"value{number}" for number in range(200)}


def wait_schedule(cluster, what, condition):
    def probe():
        state = cluster.json("backup", "schedule")
        require(condition(state), state)
        return state

    return wait_for(what, probe, 120)


def pause(cluster):
    """Returns the backups that remain."""
    cluster.run("backup", "schedule", "pause")
    state = wait_schedule(cluster, "retention", lambda state: "running" not in state and not state["pendingDeletions"])
    return state["backups"]


def stall_uploads(bucket):
    """Returns two events: an upload has started, and its client has closed the connection."""
    started, ended = threading.Event(), threading.Event()

    def stall(connection):
        started.set()
        connection.settimeout(100)
        connection.recv(1)
        ended.set()

    bucket.before_chunk = stall
    return started, ended


def require_refusal(cluster, source, reason):
    code, _, error = cluster.cli("init", "--from", str(source), "--timeout", "50")
    require(code == 1 and reason in error, f"--from {source}: exit {code}: {error}")


@check(["mixed"])
def scheduled_backups_fail_over_expire_and_restore_onto_one_host(engine):
    with ManagedCluster(engine) as old, ManagedCluster("lmdb", hosts=1) as new:
        old.shards = 4
        old.init("--resp-mode", "proxy")
        target = Path(old.path, "backups")
        foreign = target / "cluster-00/20200101T000000Z-1"
        shutil.copytree(FIXTURES / "archive-1/backup", foreign)
        foreign.with_suffix(".verified").touch()
        old.run("backup", "schedule", "--every", "1h", "--keep", "2", "--to", str(target))
        [first] = wait_schedule(old, "a backup", lambda state: state["backups"])["backups"]
        manual = Path(first["location"]).with_name("20200101T000000Z-1")
        manual.mkdir()

        old.put_many(list(KEYS.items()))
        next(host for host in old.hosts if host.address == first["host"]).crash()
        old.run("backup", "schedule", "--every", "1s", "--timeout", "50")
        wait_schedule(old, "two backups by another host", lambda state: first not in state["backups"])
        kept = [backup["location"] for backup in pause(old)]
        expected = {str(manual), *kept, *(f"{path}.verified" for path in kept)}
        require(len(kept) == 2 and set(map(str, manual.parent.iterdir())) == expected, os.listdir(manual.parent))
        for host in old.hosts:
            host.crash()

        new.start()
        require_refusal(new, target / "absent", "no host finds a backup")
        require_refusal(new, target, "2 clusters")
        require_refusal(new, FIXTURES / "archive-2-users/backup", "needs TLS")
        chunk = max(Path(kept[0]).glob("group-*/*/*"), key=lambda path: path.stat().st_size)
        chunk.write_bytes(chunk.read_bytes()[::-1])
        require_refusal(new, kept[0], "checksum")
        Path(kept[1]).rename(f"{kept[1]}.away")
        require_refusal(new, manual.parent, f"one of these: {kept[0]}")
        Path(f"{kept[1]}.away").rename(kept[1])
        new.init("--from", str(manual.parent))
        require(new.contents() == KEYS, "the restored keys differ")
        overview, schedule = new.overview(), new.json("backup", "schedule")
        require(len(overview["hosts"]) == 1 and overview["settings"]["redisMode"] == "proxy", overview)
        code, _, error = new.cli("backup", "restore")
        require(code == 1 and "this cluster has no backup" in error, error)
        require(schedule["paused"] and schedule["schedule"]["keep"] == 2 and not schedule["backups"], schedule)


def use_without_keys(cluster, location):
    """The host reads the bucket for a command that has no S3 keys."""
    def run(*arguments):
        unset = dict.fromkeys(s3_environment(0), "")
        return cluster.cli("backup", *arguments, "-w", "json", env=unset)

    [row] = json.loads(run("list")[1])["backups"]
    require((row["location"], row["status"], row["consistent"]) == (location, "ok", True), row)
    require(run("verify", location)[0] == 0, "the backup does not verify")
    cluster.run("kv", "delete", "key7")
    code, output, error = run("restore")
    require(code == 0 and json.loads(output)["restored"] == 1 and cluster.contents() == KEYS, f"{output} {error}")
    cluster.run("user", "add", "monitor", "--no-password")
    cluster.client_certificate("monitor")
    require(run("restore", location, "--user", "monitor")[0] != 0, "a user without a role may restore")


def interrupt_restore(cluster, port):
    """A restore on a host takes a lease, and ends with its command."""
    def workers():
        command = ["ps", "-ww", "-o", "args=", "--ppid", str(cluster.host.pid)]
        return b"restoreKeys" in subprocess.run(command, capture_output=True, check=False).stdout

    def staged():
        return list(Path(cluster.host.directory).glob("flotilla-staging-*"))

    with subprocess.Popen([PROGRAM, "backup", "restore", "--rate", "0.5"], stderr=subprocess.PIPE,
                          env=cluster.environment()) as restore:
        try:
            wait_for("the download", lambda: workers() and staged())
            wait_for("the lease", lambda: ".lease-" in s3_request(port, "GET", "/backups"), 30)
            restore.terminate()
            error = restore.communicate(timeout=30)[1]
        finally:
            restore.kill()
    require(restore.returncode == 143 and b"with the location s3://" in error, error)
    wait_for("the worker and its files to go", lambda: not workers() and not staged(), 30)


@check(["rocksdb"])
def scheduled_backups_to_s3_restore_keys_and_users_onto_more_hosts(engine):
    with (
        strict_s3_server() as bucket,
        ManagedCluster(engine, hosts=1, secure=True) as old,
        ManagedCluster(secure=True) as new,
    ):
        old.shards, port = 2, bucket.server_port
        old.init("--replicas", "1", "--enable-auth", environment=s3_environment(port))
        old.put_many(list(KEYS.items()))
        code, _, error = old.cli("backup", "schedule", "--to", f"s3://id:{SECRET}@backups")
        require(code == 64 and "AWS_SECRET_ACCESS_KEY" in error and SECRET not in error, error)
        code, _, error = old.cli("backup", "schedule", "--every", "1h", "--keep", "1", "--to", "s3://typo/a")
        require(code == 1 and "schedule is unchanged" in error, error)
        old.run("backup", "schedule", "--every", "1s", "--keep", "1", "--to", "s3://backups/a b")
        first = wait_schedule(old, "a backup", lambda state: state["backups"])["backups"]
        wait_schedule(old, "another backup", lambda state: state["backups"] != first)
        location = pause(old)[0]["location"]
        objects = [part.partition("<")[0] for part in s3_request(bucket.origin, "GET", "/backups").split("<Key>")[1:]]
        require(objects and all(Path(location).name in key for key in objects), objects)
        use_without_keys(old, location)
        require(".lease-" not in s3_request(bucket.origin, "GET", "/backups"), "a lease was left")
        interrupt_restore(old, bucket.origin)
        old.hosts[0].crash()
        for command in (["backup", "list"], ["backup", "verify"], ["snapshot", "verify"], ["snapshot", "inspect"]):
            output = old.run(*command, "s3://backups/a b", env=s3_environment(port) | {"TMPDIR": old.path}).decode()
            require(location in output and "staging" not in output, output)
        for path in Path(old.path).rglob("*"):
            require("flotilla-staging" not in path.name, f"{path} was left")
            require(not path.is_file() or SECRET.encode() not in path.read_bytes(), f"{path} holds the secret")

        secret = Path(new.path, "secret")
        secret.write_text(SECRET + "\r\n", "utf-8-sig")
        without_secret = s3_environment(port) | {"AWS_SECRET_ACCESS_KEY": ""}
        new.hosts[0].start(without_secret)
        # The server checks no signature, so only the endpoint shows whether a byte order mark is dropped.
        endpoint = secret.with_name("endpoint")
        endpoint.write_text(without_secret["AWS_ENDPOINT_URL"] + "\r\n", "utf-8-sig")
        new.start(without_secret | {"AWS_SECRET_ACCESS_KEY_FILE": str(secret), "AWS_ENDPOINT_URL_FILE": str(endpoint)})
        new.init("--from", "s3://backups/a b", "--replicas", "3")
        require(new.contents() == KEYS, "the restored keys differ")
        new.wait_replicas_agree(100)
        new.client_certificate("stranger")
        require(new.cli("kv", "get", "key1", "--user", "stranger")[0] == 1, "authentication is off")


@check(["lmdb"])
def backups_in_s3_need_their_seal_and_a_failed_upload_spares_other_files(engine):
    with strict_s3_server() as bucket, ManagedCluster(engine, hosts=1, shards=2) as cluster:
        environment = s3_environment(bucket.server_port)
        cluster.init("--replicas", "1", environment=environment)
        cluster.run("kv", "put", "key", "value")
        cluster.run("backup", "schedule", "--every", "5s", "--keep", "99", "--to", "s3://backups/a")
        wait_schedule(cluster, "a backup", lambda state: state["backups"])
        location = pause(cluster)[0]["location"]
        s3_request(bucket.origin, "DELETE", f"{location.removeprefix('s3:/')}/SEAL")
        wait_schedule(cluster, "the loss", lambda state: [row["location"] for row in state["lost"]] == [location])

        def fail_after_another_write(connection):
            s3_request(bucket.origin, "PUT", "/backups/b/other")
            connection.shutdown(socket.SHUT_RDWR)

        bucket.before_chunk = fail_after_another_write
        words = ["backup", "create", "--controllers", cluster.endpoints, "--out", "s3://backups/b"]
        code, _, error = cluster.cli(*words, env=environment, timeout=120)
        objects = re.findall("<Key>(.*?)<", s3_request(bucket.origin, "GET", "/backups?prefix=b/"))
        require(code == 1 and objects == ["b/other"], f"exit {code}: {objects}: {error}")


@check(["sqlite"])
def scheduled_backups_spare_the_data_disk_and_end_with_their_host(engine):
    own_mounts()
    with ManagedCluster(engine, hosts=1) as cluster, strict_s3_server() as bucket:
        environment = s3_environment(bucket.server_port)
        [host] = cluster.hosts
        os.mkdir(host.directory)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=500m", "tmpfs", host.directory], check=True)
        try:
            cluster.init("--replicas", "1", environment=environment)
            cluster.run("kv", "put", "key", "value")
            cluster.run("backup", "schedule", "--every", "1s", "--keep", "1", "--to", f"{host.directory}/backups")
            wait_schedule(cluster, "two failures", lambda state: "on the data disk" in state.get("problem", ""))
            require(b"backups failed" in cluster.cli("health")[1], "health omits the failures")
            require(not pause(cluster) and not list(Path(host.directory).glob("backups/*/*")), "files were left")

            subprocess.run(["mount", "-o", "remount,size=2g", host.directory], check=True)
            started, ended = stall_uploads(bucket)
            cluster.run("backup", "schedule", "--to", "s3://backups")
            require(started.wait(60), "no upload has started")
            require(list(Path(host.directory).glob("flotilla-staging-*")), "nothing was staged")
            host.kill()
            require(ended.wait(20), "rclone outlives its host")
            # The worker may have removed its own files before it ended.
            Path(host.directory, "flotilla-staging-killed/upload").mkdir(parents=True)
            host.start(environment)
            cluster.run("backup", "schedule", "--to", f"{host.directory}/backups", "--timeout", "50")
            wait_schedule(cluster, "a backup after the restart", lambda state: state["backups"])
            require(not Path(host.directory, "flotilla-staging-killed").exists(), "the staged files were left")
            # The new location may have cancelled another upload. A later worker deletes its files once they are
            # unlocked, and keeps an empty directory, which could be a new worker's.
            wait_for("the staged files to be deleted", lambda: not glob.glob(f"{host.directory}/flotilla-staging-*/*"))
        finally:
            host.crash()
            subprocess.run(["umount", "--lazy", host.directory], check=True)


@check(["sqlite"])
def a_simulated_power_cut_ends_a_running_backup(engine):
    """Any check that schedules a backup may end while it runs, and must leave no process."""
    with ManagedCluster(engine, hosts=1, shards=2) as cluster, strict_s3_server() as bucket:
        started, ended = stall_uploads(bucket)
        cluster.init("--replicas", "1", environment=s3_environment(bucket.server_port))
        cluster.run("backup", "schedule", "--every", "1h", "--keep", "1", "--to", "s3://backups")
        require(started.wait(60), "no upload has started")
        cluster.hosts[0].crash()
        require(ended.wait(20), "the upload continues after the power cut")


@check(["mixed"])
def scheduled_backups_work_after_restoring_an_earlier_release(engine):
    fixture = FIXTURES / "archive-1-ttl"
    with ManagedCluster(engine, hosts=2) as cluster:
        cluster.init("--from", str(fixture / "backup"))
        require(cluster.contents() == json.loads((fixture / "keys.json").read_text())["values"], "the keys differ")
        cluster.run("backup", "schedule", "--every", "1h", "--keep", "1", "--to", f"{cluster.path}/backups")
        wait_schedule(cluster, "a backup", lambda state: state["backups"])


@check(["rocksdb"], waits=True)
def restore_names_a_host_that_has_stopped(engine):
    stop_host_during_restore(engine, "group-100-0", "the host is down")


@check(["lmdb"], waits=True)
def restore_names_the_controllers_host_that_has_stopped(engine):
    stop_host_during_restore(engine, "controller-0", "no node answers")


def stop_host_during_restore(engine, replica, cause):
    with ManagedCluster(engine, hosts=2) as cluster:
        # The only replica of the group cannot be restored before its host is killed.
        obstacles = [Path(host.directory, f"restoring-{replica}") for host in cluster.hosts]
        cluster.start()
        for path in obstacles:
            wait_for("the host's directory", path.with_name("HOST").exists)
            path.touch()
        command = [PROGRAM, "init", "--from", f"{FIXTURES}/archive-1-ttl/backup", "--replicas", "1", "--timeout", "30"]
        with subprocess.Popen(command, env=cluster.environment(), stderr=subprocess.PIPE, text=True) as init:
            try:
                [host] = wait_for("the restore", lambda: [
                    host for host in cluster.hosts if f"restoring replica {replica}" in host.log_text()])
                if replica.startswith("group"):
                    wait_for("the controller", lambda: cluster.overview()["activities"])
                else:
                    # The second line is a progress message, so the hosts have accepted the request.
                    require(init.stderr.readline() and init.stderr.readline(), "init has ended")
                    words = ["health", "--endpoints", host.address, "--timeout", "2"]
                    wait_for("the cause", lambda: b"Not a directory" in cluster.cli(*words)[1])
                host.crash()
                error = init.communicate(timeout=90)[1].splitlines()[-1]
            finally:
                init.kill()
        require(init.returncode == 69 and host.address in error and cause in error, error)
        for path in obstacles:
            path.unlink()
        host.start()
        cluster.wait_placed()
