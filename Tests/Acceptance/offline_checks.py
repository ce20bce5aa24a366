"""Offline commands with URLs, with another user's directory, and with a quarantined shard."""

import os
import subprocess
from pathlib import Path

from checks import check
from harness import PROGRAM, Cluster, Unsupported, require
from restore_checks import restore, stop
from stored_rows import StoredRows

OWNER = (4321, 4322)


def stop_with_keys(cluster):
    cluster.put_many([(key, "v") for key in "abcd"])
    cluster.wait_replicas_agree(100)
    stop(cluster.nodes)


def require_owner(directory, after):
    for path in [Path(directory), *Path(directory).rglob("*")]:
        require((path.lstat().st_uid, path.lstat().st_gid) == OWNER, f"after {after}, {path} has another owner")


@check(["rocksdb"])
def offline_paths_refuse_urls(engine):
    with Cluster(engine) as cluster:
        outputs = ("backup create --from node --out", "snapshot save --from node --out",
                   "snapshot convert --from node --engine lmdb --to")
        others = ("cert create-ca --certs-dir", "snapshot restore --out new --from", "snapshot verify",
                  "group recover --db")
        cases = [(command, "gs://b/x", "URL") for command in outputs + others]
        cases += [(command, "-", "standard output") for command in outputs]
        cases += [(outputs[0], "s3://b/x", "local --out"), (outputs[0], "s3:/b/x", "begins with s3://"),
                  (outputs[1], "s3://b/x", "URL")]
        for command, path, cause in cases:
            done = subprocess.run(
                [PROGRAM, *command.split(), path], cwd=cluster.path, capture_output=True, text=True, timeout=60)
            require(done.returncode == 64 and cause in done.stderr, f"{command}: exit {done.returncode}: {done.stderr}")
        require(not os.listdir(cluster.path), "a directory was created")


@check(["mixed"])
def offline_commands_keep_the_owner(engine):
    if os.geteuid() != 0:
        raise Unsupported("changing a file's owner needs root")
    with Cluster(engine, groups=(100,), controllers=1, shards=2, secure=True).up() as cluster:
        stop_with_keys(cluster)
        backup = f"{cluster.path}/backup"
        os.mkdir(backup)
        subprocess.run(["chown", "-R", "%d:%d" % OWNER, cluster.path], check=True)
        commands = []
        for node, other in zip(cluster.group(100), ["lmdb", "sqlite", "rocksdb"], strict=True):
            converted = f"{node.directory}-new/data"
            commands += [
                ["snapshot", "verify", node.directory],
                ["group", "recover", "--db", node.directory, "--force-new-membership"],
                ["snapshot", "checkpoint", "--from", node.directory, "--to", f"{node.directory}-copy"],
                ["snapshot", "convert", "--from", node.directory, "--to", converted, "--engine", other]]
        commands += [
            ["backup", "create", "--from", cluster.group(0)[0].directory, "--from", converted, "--out", backup],
            ["cert", "create-node", "127.0.0.1", "--overwrite"]]
        for command in commands:
            cluster.run(*command)
            require_owner(cluster.path, command[:2])
        require(restore(backup, f"{cluster.path}/restored", cluster, engine)[0] == 0, "the restore failed")
        require_owner(cluster.path, "restore")


@check(["sqlite"])
def offline_commands_report_a_quarantine(engine):
    with Cluster(engine, groups=(100,), controllers=1, shards=2).up() as cluster:
        stop_with_keys(cluster)
        controller, node = cluster.nodes[:2]
        with StoredRows(node) as rows:
            rows.put(rows.meta, b"\x04quarantine/shard/0", bytes(16))
        path, out = node.directory, f"{cluster.path}/out"
        for expected, command in [
            (2, f"backup create --from {controller.directory} --from {path} --out {out}"),
            (2, f"snapshot verify {path}"),
            (2, f"snapshot dump {path}"),
            (0, f"snapshot dump {path} --shard 1"),
            (0, f"snapshot dump {path} --accept-damage"),
            (0, f"snapshot get {path} b"),
            (0, f"snapshot diff {path} {path}"),
            *((0, f"snapshot {name} {path}") for name in ("inspect", "keys", "scan", "histogram", "log")),
            (0, f"snapshot checkpoint --from {path} --to {out}"),
            (1, f"group recover --db {path}"),
            (2, f"group recover --db {path} --force-new-membership"),
            (0, f"group recover --db {path} --force-new-membership --accept-damage"),
        ]:
            code, output, err = cluster.cli(*command.split())
            require(code == expected and "quarantined" in output.decode() + err, f"{command}: exit {code}: {err}")
        controller.start()
        node.start()
        cluster.ready()
        require(cluster.contents() == dict.fromkeys("abcd", "v"), "the recovered node does not serve its copy")
