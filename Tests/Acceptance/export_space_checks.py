"""Backups and rebuilds on disks that have no space for a second copy of the data."""

import contextlib
import os
import shutil
import subprocess
import time
from pathlib import Path

from checks import check
from harness import MIXED, PROGRAM, own_mounts, require, wait_for
from managed_cluster import ManagedCluster
from small_disks import small_disks

SLOW = "it fills a disk"


def backup_command(cluster):
    return ["backup", "create", "--controllers", cluster.endpoints, "--out", f"{cluster.path}/backup"]


@check(["rocksdb"], slow=SLOW)
def small_disk_streams_compressed_rows_when_their_files_outgrow_it(engine):
    with small_disks(engine, [600]) as disks:
        cluster, node = disks.cluster, disks.nodes[0]
        for number in range(200):
            disks.run([("SET", f"key{number}", bytes(1_000_000))])
        cluster.run("group", "compact", "--force")
        disks.leave_free(node, 60)
        # With a rate limit, the node writes files first.
        cluster.run(*backup_command(cluster), "--rate=1GiB")
        cluster.run("snapshot", "verify", f"{cluster.path}/backup")
        node.wait_for_log("exporting without files")
        require("nearly full" not in node.log_text(), "the export filled the disk")


@contextlib.contextmanager
def slow_streamed_backup(disks):
    """Stores 120 MiB, leaves 80 MiB usable, and yields a backup process that has opened its stream."""
    cluster, node = disks.cluster, disks.nodes[0]
    for number in range(500):
        disks.run([("SET", f"key{number}", os.urandom(250_000))])
    cluster.run("group", "compact", "--force")
    disks.leave_free(node, 80)
    command = [PROGRAM, *backup_command(cluster), "--rate=512KiB"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as backup:
        try:
            wait_for("the scan", lambda: "exporting without files" in node.log_text())
            wait_for("the open stream", lambda: 'request="backup" result="ok"' in node.log_text())
            yield backup
        finally:
            backup.terminate()


@check(["lmdb", "sqlite"], slow=SLOW)
def small_disk_ends_a_slow_backup_before_it_refuses_writes(engine):
    with small_disks(engine, [400]) as disks, slow_streamed_backup(disks) as backup:
        for number in range(2_000):
            if backup.poll() is not None:
                break
            disks.run([("SET", f"key{number % 500}", os.urandom(250_000))])
            time.sleep(0.03)
        backup.terminate()
        errors = backup.stderr.read()
        require("would fill the disk" in errors, errors)


@check(["sqlite"], slow=SLOW)
def small_disk_keeps_space_for_the_checkpoint_after_a_stream(engine):
    with small_disks(engine, [400]) as disks, slow_streamed_backup(disks):
        node = disks.nodes[0]
        # The stream keeps its low threshold, so the new rows in the WAL can exceed the space that is left.
        Path(node.directory, "ballast").unlink()
        for number in range(2_000):
            if "closed a streamed export" in node.log_text():
                break
            disks.offer([("SET", f"new{number}", os.urandom(250_000))])
            time.sleep(0.005)
        node.wait_for_log("closed a streamed export")
        disks.require_recovery(20)
        disks.run([("DEL", "key0")])


@check([*MIXED, "mixed"], slow=SLOW)
def small_disk_takes_a_rebuilt_replica_that_fills_more_than_half(engine):
    with small_disks(engine, [400, 400, 400], shards=16) as disks:
        cluster, lost = disks.cluster, disks.nodes[2]
        for number in range(1_000):
            disks.run([("SET", f"key{number}", os.urandom(100_000))])
        lost.kill()
        for path in Path(lost.directory).iterdir():
            shutil.rmtree(path) if path.is_dir() else path.unlink()
        lost.start()
        wait_for("the wiped node", lambda: "member replace" in lost.log_text())
        for node, free in zip(disks.nodes, (30, 30, 140), strict=True):
            disks.leave_free(node, free)
        cluster.run("group", "member", "replace", "2", "--gid", "100", timeout=120)
        cluster.wait_replicas_agree(100)


@check(["rocksdb"], slow=SLOW)
def small_disk_of_a_host_delays_its_rebuild_until_it_grows(engine):
    own_mounts()
    with ManagedCluster(engine, flags=["--log-level", "info"]) as cluster:
        cluster.init("--shards", "16")
        # The files fit, but each value takes a whole page in LMDB. The 195 MiB exceed the disk with its reserve files.
        for batch in range(5):
            cluster.put_many([(f"key{batch}-{number}", "x" * 2_100) for number in range(10_000)])
        cluster.run("group", "compact", "--force", timeout=240)
        host = cluster.hosts[2]
        host.crash()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=190m", "tmpfs", host.directory], check=True)
        try:
            host.engine = "lmdb"
            host.start()
            wait_for("the refusal", lambda: any("rows do not fit" in each.log_text() for each in cluster.hosts), 120)
            wait_for("the reason", lambda: "too little space" in str(cluster.overview()))
            subprocess.run(["mount", "-o", "remount,size=400m", host.directory], check=True)
            cluster.wait_placed(seconds=180)
            health = str(cluster.cli("health"))
            require("nearly full" not in health, health)
        finally:
            host.crash()
            subprocess.run(["umount", "--lazy", host.directory], check=False)
