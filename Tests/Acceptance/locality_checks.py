"""Migrations and rebuilds copy from the nearest replica."""

import os
import re
import shutil
import tempfile
from pathlib import Path

from checks import check
from growth_checks import fill, require_values
from harness import own_mounts, require, wait_for
from managed_cluster import ManagedCluster, two_groups


def senders(host):
    """The addresses from which the host's replicas have copied shards."""
    return set(re.findall(r"sender=(\S+) .*copied shard", host.log_text()))


@check(["rocksdb", "mixed"])
def migration_and_rebuild_use_the_nearest_replica(engine):
    with ManagedCluster(engine, shards=4, mode="proxy", flags=["--log-level", "info"]) as cluster, \
            tempfile.TemporaryDirectory(dir="/dev/shm" if cluster.path[:4] != "/dev" else "/var/tmp") as other_disk:
        for number, host in enumerate(cluster.hosts):
            host.flags += ["--zone", f"z{number}"]
        # More than the retained log, so that a new replica needs a snapshot.
        values = fill(cluster.up().host, 80)
        staging = Path(cluster.host.replica(100).directory, "staging")
        shutil.rmtree(staging)
        staging.symlink_to(other_disk)
        own = {host: host.replica(100).address for host in cluster.hosts}

        drained = next(host for host in cluster.hosts[1:] if host is not cluster.leader(100))
        cluster.run("host", "pause")
        added = cluster.add_host("--zone", f"z{drained.number}")
        added.start()
        wait_for("four hosts", lambda: len(cluster.overview()["hosts"]) == 4)
        cluster.run("host", "drain", drained.address)
        cluster.run("host", "resume")
        cluster.wait_placed(lambda hosts: not hosts[drained.address]["replicas"])
        added.wait_for_log(f"from {own.pop(drained)} ")
        own[added] = added.replica(100).address

        cluster.run("host", "set", "--groups", "2", "--wait", timeout=120)
        require(all(senders(host) == {own[host]} for host in own), f"{own}: {[senders(host) for host in own]}")
        crosses_disks = os.stat(other_disk).st_dev != os.stat(cluster.path).st_dev
        fell_back = [host for host in own if "without shared files" in host.log_text()]
        require(fell_back == [cluster.host] * crosses_disks, f"{len(fell_back)} hosts used no files")
        require_values(added, values)


@check(["lmdb"])
def migration_within_hosts_needs_space_for_only_one_copy(engine):
    own_mounts()
    with ManagedCluster(engine, shards=2) as cluster:
        for host in cluster.hosts:
            host.use_disk(1000)
        cluster.up().run("host", "set", "--groups", "2", "--wait", timeout=120)
        cluster.run("host", "pause")
        values = fill(cluster.host, 192)
        place = cluster.json("kv", "locate", "big0", "--redis-db", "0")
        cluster.wait_replicas_agree(place["gid"])
        for host in cluster.hosts:
            # About 330 MiB remain above the floor: enough for an export's files, or for the copy, but not for both.
            with open(Path(host.directory, "ballast"), "wb") as file:
                os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(host.directory).free - (355 << 20))
        cluster.run("controller", "move", str(place["shard"]), str(201 - place["gid"]), "--wait", timeout=40)
        cluster.wait_replicas_agree(201 - place["gid"])
        require_values(cluster.host, values)


@check(["rocksdb"])
def abort_stops_the_copy_and_deletes_its_files(engine):
    with two_groups(engine, flags=["--move-rate", "1MiB"]).up() as cluster:
        cluster.run("host", "pause")
        values = fill(cluster.host, 32)
        place = cluster.json("kv", "locate", "big0", "--redis-db", "0")
        target = 201 - place["gid"]
        cluster.move(place["shard"], target)
        # An earlier abort would already fail the export at its source.
        wait_for("3 MiB to arrive", lambda: cluster.status(target)[0]["arriving"][0]["copiedBytes"] > 3 << 20)
        cluster.run("controller", "move", str(place["shard"]), "--abort")
        # The rest of the copy would take 30 s.
        wait_for("the copy to stop", lambda: not cluster.status(target)[0]["arriving"]
                 and not list(Path(cluster.path).glob("*/replicas/*/staging/out-*")), 15)
        require_values(cluster.host, values)
