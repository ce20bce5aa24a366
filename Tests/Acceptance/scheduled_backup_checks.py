"""`flotilla backup schedule` and `flotilla init --from`."""

import contextlib
import glob
import http.client
import json
import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

from checks import check
from harness import ROOT, Unsupported, free_ports, own_mounts, require, wait_for
from managed_cluster import ManagedCluster

FIXTURES = Path(ROOT, "Tests/Fixtures")
MOTO = Path(ROOT, ".build-moto")
KEYS = {f"key{number}": f"value{number}" for number in range(200)}
SECRET = "secret-of-the-test-bucket"


def s3_environment(port):
    """The _FILE variables are cleared because a developer's own would take precedence."""
    values = {
        "AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}",
        "AWS_ACCESS_KEY_ID": "test-key-id",
        "AWS_SECRET_ACCESS_KEY": SECRET,
        "AWS_SESSION_TOKEN": "",
    }
    return values | {f"{name}_FILE": "" for name in values}


def s3_request(port, method, path):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        try:
            connection.request(method, path)
        except ConnectionRefusedError:
            return None
        return connection.getresponse().read().decode()


@contextlib.contextmanager
def s3_server():
    """Yields the port of a server with the bucket `backups`."""
    if not MOTO.exists() or not shutil.which("rclone"):
        raise Unsupported("moto or rclone isn't installed; run scripts/bootstrap --test")
    [port] = free_ports(1)
    command = [sys.executable, "-m", "moto.server", "--host", "127.0.0.1", "--port", str(port)]
    environment = {"PYTHONPATH": str(MOTO), "AWS_EC2_METADATA_DISABLED": "true"}
    with subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            wait_for("the S3 server", lambda: s3_request(port, "PUT", "/backups") is not None)
            yield port
        finally:
            server.kill()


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
        new.init("--from", str(manual.parent))
        require(new.contents() == KEYS, "the restored keys differ")
        overview, schedule = new.overview(), new.json("backup", "schedule")
        require(len(overview["hosts"]) == 1 and overview["settings"]["redisMode"] == "proxy", overview)
        require(schedule["paused"] and schedule["schedule"]["keep"] == 2 and not schedule["backups"], schedule)


@check(["rocksdb"])
def scheduled_backups_to_s3_restore_keys_and_users_onto_more_hosts(engine):
    with (
        s3_server() as port,
        ManagedCluster(engine, hosts=1, secure=True) as old,
        ManagedCluster(secure=True) as new,
    ):
        old.shards = 2
        old.init("--replicas", "1", "--enable-auth", environment=s3_environment(port))
        old.put_many(list(KEYS.items()))
        code, _, error = old.cli("backup", "schedule", "--to", f"s3://id:{SECRET}@backups")
        require(code == 64 and "AWS_SECRET_ACCESS_KEY" in error and SECRET not in error, error)
        old.run("backup", "schedule", "--every", "1s", "--keep", "1", "--to", "s3://backups/a b")
        first = wait_schedule(old, "a backup", lambda state: state["backups"])["backups"]
        wait_schedule(old, "another backup", lambda state: state["backups"] != first)
        name = Path(pause(old)[0]["location"]).name
        objects = [part.partition("<")[0] for part in s3_request(port, "GET", "/backups").split("<Key>")[1:]]
        require(objects and all(name in key for key in objects), objects)
        old.hosts[0].crash()
        for path in Path(old.path).rglob("*"):
            require("flotilla-staging" not in path.name, f"{path} was left")
            require(not path.is_file() or SECRET.encode() not in path.read_bytes(), f"{path} holds the secret")

        secret = Path(new.path, "secret")
        secret.write_text(SECRET + "\n")
        without_secret = s3_environment(port) | {"AWS_SECRET_ACCESS_KEY": ""}
        new.hosts[0].start(without_secret)
        new.start(without_secret | {"AWS_SECRET_ACCESS_KEY_FILE": str(secret)})
        new.init("--from", "s3://backups/a b", "--replicas", "3")
        require(new.contents() == KEYS, "the restored keys differ")
        new.wait_replicas_agree(100)
        new.client_certificate("stranger")
        require(new.cli("kv", "get", "key1", "--user", "stranger")[0] == 1, "authentication is off")


@check(["sqlite"])
def scheduled_backups_spare_the_data_disk_and_end_with_their_host(engine):
    if not shutil.which("rclone"):
        raise Unsupported("rclone isn't installed")
    own_mounts()
    with ManagedCluster(engine, hosts=1) as cluster, socket.create_server(("127.0.0.1", 0)) as stalled:
        [host] = cluster.hosts
        os.mkdir(host.directory)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=500m", "tmpfs", host.directory], check=True)
        try:
            cluster.init("--replicas", "1", environment=s3_environment(stalled.getsockname()[1]))
            cluster.run("backup", "schedule", "--every", "1s", "--keep", "1", "--to", f"{host.directory}/backups")
            wait_schedule(cluster, "two failures", lambda state: "on the data disk" in state.get("problem", ""))
            require(b"backups failed" in cluster.cli("health")[1], "health omits the failures")
            require(not pause(cluster) and not list(Path(host.directory).glob("backups/*/*")), "files were left")

            subprocess.run(["mount", "-o", "remount,size=2g", host.directory], check=True)
            cluster.run("backup", "schedule", "--to", "s3://backups")
            stalled.settimeout(60)
            with stalled.accept()[0] as upload:
                require(list(Path(host.directory).glob("flotilla-staging-*")), "nothing was staged")
                host.kill()
                # It times out unless rclone ends.
                upload.settimeout(20)
                upload.makefile("rb").read()
            # The worker may have removed its own files before it ended.
            Path(host.directory, "flotilla-staging-killed/upload").mkdir(parents=True)
            host.start(s3_environment(stalled.getsockname()[1]))
            cluster.run("backup", "schedule", "--to", f"{host.directory}/backups", "--timeout", "50")
            wait_schedule(cluster, "a backup after the restart", lambda state: state["backups"])
            require(not Path(host.directory, "flotilla-staging-killed").exists(), "the staged files were left")
            # The new location may have cancelled another upload. A later worker deletes its files once they are
            # unlocked, and keeps an empty directory, which could be a new worker's.
            wait_for("the staged files to be deleted", lambda: not glob.glob(f"{host.directory}/flotilla-staging-*/*"))
        finally:
            host.crash()
            subprocess.run(["umount", "--lazy", host.directory], check=True)


@check(["mixed"])
def scheduled_backups_work_after_restoring_an_earlier_release(engine):
    fixture = FIXTURES / "archive-1-ttl"
    with ManagedCluster(engine, hosts=2) as cluster:
        cluster.init("--from", str(fixture / "backup"))
        require(cluster.contents() == json.loads((fixture / "keys.json").read_text())["values"], "the keys differ")
        cluster.run("backup", "schedule", "--every", "1h", "--keep", "1", "--to", f"{cluster.path}/backups")
        wait_schedule(cluster, "a backup", lambda state: state["backups"])
