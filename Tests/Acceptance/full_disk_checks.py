"""Deleting keys frees a disk that Flotilla has filled, without a restart."""

import os
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from checks import check
from harness import MIXED, Cluster, Node, free_ports, own_mounts, require, wait_for
from small_disks import SmallDisks, small_disks

SLOW = "it fills a disk"
# The kernel removes a file's name before it frees the blocks. This extends that interval over several measurements.
SLOW_UNLINK = """
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

int unlink(const char *path) {
    int held = strstr(path, "/RESERVE") ? open(path, O_RDONLY) : -1;
    /* Let the cluster finish starting. */
    if (held >= 0) usleep(900000);
    int result = unlinkat(AT_FDCWD, path, 0);
    if (held >= 0) {
        usleep(900000);
        close(held);
    }
    return result;
}
"""


def copy_until_refused(disks):
    """Four clients at once copy a list of 30 MB. Then all copies are deleted."""
    for _ in range(30):
        disks.run([("RPUSH", "{l}", *(os.urandom(10_000) for _ in range(100)))])
    lines = [disks.connect() for _ in range(4)]
    with ThreadPoolExecutor(len(lines)) as pool:
        results = pool.map(
            lambda n: disks.offer([("COPY", "{l}", f"{{l}}{n}.{m}") for m in range(4)], lines[n]), range(4)
        )
        copies = sum(map(sum, results))
    require(0 < copies < 16, f"{copies} of 16 copies were executed")
    require(disks.line.ask("DBSIZE") == b":%d" % (copies + 1), "a refused copy exists")
    disks.run([("RPUSH", "{l}small", "x"), ("COPY", "{l}small", "{l}copy")])
    disks.fill("rest", 100_000)
    require(disks.line.ask("LLEN", "{l}") == b":3000", "the list cannot be read")
    disks.run([("DEL", "{l}", *(f"{{l}}{n}.{m}" for n in range(4) for m in range(4)))])
    disks.require_recovery(20)


@check(MIXED, slow=SLOW)
def full_disk_refuses_copies_that_do_not_fit(engine):
    with small_disks(engine, [280]) as disks:
        copy_until_refused(disks)


@check(["mixed"], slow=SLOW)
def full_disk_of_a_follower_limits_its_leader(engine):
    with small_disks(engine, [4000, 280, 4000]) as disks:
        disks.cluster.run("group", "transfer-leader", "--gid", "100", "--to", "0")
        copy_until_refused(disks)


def write_until_refused_for_follower(disks):
    """Returns the write that was refused for the last node's disk."""
    wait_for("a leader with space", lambda: disks.cluster.leader(100) is not disks.nodes[2])
    disks.line, put = disks.connect(), [("SET", "key", "x")]
    wait_for("a refusal", lambda: not disks.offer(put)[0])
    return put


@check(["mixed"], slow=SLOW)
def full_disk_of_a_follower_counts_while_its_reserve_is_released(engine):
    with small_disks(engine, [4000, 4000, -4], preload=SLOW_UNLINK) as disks:
        put = write_until_refused_for_follower(disks)
        wait_for("the reserve's release", lambda: "RESERVE" not in os.listdir(disks.nodes[2].directory))
        for _ in range(20):
            require(not disks.offer(put)[0], "the leader ignored the full disk")
            time.sleep(0.05)


@check(["mixed"], slow=SLOW)
def full_disk_of_a_follower_counts_after_a_missed_probe(engine):
    with small_disks(engine, [4000, 4000, -4]) as disks:
        put = write_until_refused_for_follower(disks)
        # Longer than a probe's timeout, and shorter than the election timeout.
        end = time.monotonic() + 2.5
        disks.nodes[2].signal(signal.SIGSTOP)
        wait_for("writes without the stopped follower", lambda: disks.offer(put)[0])
        require(time.monotonic() > end, "the leader ignored the full disk before the election timeout")


@check(["lmdb"], slow=SLOW)
def full_disk_with_scattered_free_pages_takes_deletes(engine):
    with small_disks(engine, [130]) as disks:
        keys = disks.fill("key", 7_000)
        disks.run([("DEL", key) for key in keys[::2]])
        wait_for("space for a small value", lambda: disks.offer([("SET", "small", "x")])[0])
        large = disks.fill("large", 500_000)
        require(disks.line.ask("STRLEN", keys[1]) == b":7000", "a value cannot be read")
        disks.run([("DEL", key) for key in keys[1::2] + large])
        wait_for("space for the largest value", lambda: disks.offer([("SET", "largest", bytes(8 << 20))])[0])
        disks.require_recovery(40)


@check(MIXED, slow=SLOW)
def full_disk_is_freed_by_flushall(engine):
    with small_disks(engine, [400]) as disks:
        # Long keys make the deletes as large as the data.
        disks.run([("SET", os.urandom(400), "x") for _ in range(100_000)])
        # Otherwise, releasing the WAL would free enough space.
        disks.cluster.run("group", "compact", "--force")
        disks.leave_free(disks.nodes[0], 2)
        disks.fill("more", 400)
        disks.run([("FLUSHALL",)])
        require(disks.line.ask("DBSIZE") == b":0", "keys are left")
        disks.require_recovery(20)


@check(["mixed"], slow=SLOW, waits=True)
def full_disk_is_freed_by_expiry(engine):
    with small_disks(engine, [60, 60, 60]) as disks:
        disks.fill("key", 20_000, "PX", 8_000)
        disks.require_recovery(25)


@check(MIXED, slow=SLOW)
def full_disk_still_exports_backups_snapshots_and_shards(engine):
    own_mounts()
    with Cluster(engine, replicas=1, controllers=1, shards=1, retain=2, resp=["--resp-proxy"]) as cluster:
        source = cluster.group(100)[0]
        os.mkdir(source.directory)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", source.directory], check=True)
        try:
            disks = SmallDisks(cluster.up())
            disks.run([("SET", f"key{number}", os.urandom(100_000)) for number in range(500)])
            cluster.run("group", "compact", "--gid", "100", "--force")
            (hashes,) = cluster.hashes(100)

            disks.leave_free(source, 0)
            cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", f"{cluster.path}/backup")
            cluster.run("snapshot", "verify", f"{cluster.path}/backup")

            cluster.addresses[100].append(f"127.0.0.1:{free_ports(1)[0]}")
            cluster.resp_ports = {}
            cluster.nodes.append(member := Node(cluster, 100, 1, engine))
            member.start()
            wait_for("the new node", lambda: "not a member" in member.log_text())
            disks.leave_free(source, 0)
            cluster.run("group", "member", "add", "1", member.address, "--gid", "100")
            require(source.log_text().count("exporting without files") >= 2, "the disk had space for the exports")
            cluster.wait_replicas_agree(100, 2)

            # Otherwise the member with space would export the shard.
            wait_for("its removal", lambda: cluster.cli("group", "member", "remove", "1", "--gid", "100")[0] == 0)
            member.kill()
            disks.leave_free(source, 0)
            cluster.run("controller", "move", "0", "101", "--wait")
            require(cluster.hashes(101) == [hashes], "the migrated shard differs")
        finally:
            source.kill()
            subprocess.run(["umount", source.directory], check=False)
