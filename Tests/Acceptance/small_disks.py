"""A shard group whose replicas each have a small file system."""

import contextlib
import os
import subprocess

from harness import Cluster, own_mounts, preloaded, require, wait_for
from redis_checks import Line

MIB = 1 << 20
# The free space, in MiB and without the reserve file, below which a node refuses new data.
FLOOR = {"rocksdb": 116, "lmdb": 32, "sqlite": 64}
BUSY = b"-CLUSTERDOWN disk space is low, and other writes are in flight; retry later"


def is_refused(reply):
    return reply[:4] == b"-OOM" and b"nearly full" in reply


class SmallDisks:
    def __init__(self, cluster):
        self.cluster, self.nodes = cluster, cluster.group(100)
        self.line = self.connect()

    def connect(self):
        return Line(self.cluster.leader(100).resp_port, timeout=60)

    def free(self, node):
        space = os.statvfs(node.directory)
        return space.f_bavail * space.f_frsize

    def leave_free(self, node, above_floor):
        """Fills the node's disk with another file, up to this many MiB above its floor."""
        with open(os.path.join(node.directory, "ballast"), "wb") as file:
            os.posix_fallocate(file.fileno(), 0, self.free(node) - (FLOOR[node.engine] + above_floor) * MIB)

    def offer(self, commands, line=None):
        """Returns whether each command was executed. The only accepted error is a full disk."""
        replies = (line or self.line).pipeline(*commands)
        for index, command in enumerate(commands):
            # On a busy machine, competing writes can outlast the node's own retries.
            for _ in range(3):
                if replies[index] == BUSY and command[0] not in ("DEL", "FLUSHALL"):
                    replies[index] = (line or self.line).ask(*command)
        for command, reply in zip(commands, replies, strict=True):
            require(reply[:1] not in (b"-", b"(") or is_refused(reply), f"{command[:2]}: {reply[:200]}")
        return [not is_refused(reply) for reply in replies]

    def run(self, commands):
        for start in range(0, len(commands), 500):
            require(all(self.offer(commands[start : start + 500])), f"{commands[start][:2]} was refused")

    def fill(self, prefix, value_bytes, *options):
        """Writes until the first refusal, and returns the stored keys."""
        stored = []
        while True:
            keys = [f"{prefix}{len(stored) + number}" for number in range(max(1, 400_000 // value_bytes))]
            executed = self.offer([("SET", key, os.urandom(value_bytes), *options) for key in keys])
            stored += [key for key, done in zip(keys, executed, strict=True) if done]
            if not all(executed):
                return stored

    def require_recovery(self, mebibytes):
        """The group takes this much new data, and no replica has stopped or diverged."""
        for number in range(mebibytes * 4):
            put = [("SET", f"after{number}", os.urandom(MIB // 4))]
            wait_for(f"space for value {number}", lambda put=put: self.offer(put)[0], 90)
        self.cluster.wait_replicas_agree(100, len(self.nodes))


@contextlib.contextmanager
def small_disks(engine, above_floor, shards=1, preload=None):
    """`above_floor` has the usable MiB of each replica. `preload` is C source that overrides system functions."""
    own_mounts()
    options = ["--resp-proxy", "--resp-flush"]
    with Cluster(
        engine, groups=(100,), replicas=len(above_floor), controllers=1, shards=shards, resp=options
    ) as cluster:
        if len(above_floor) > 1:
            # Beside other checks, a large copy can look like a stalled disk.
            cluster.group_options = ["--election-timeout", "3000"]
        try:
            for node, usable in zip(cluster.group(100), above_floor, strict=True):
                os.mkdir(node.directory)
                size = f"size={FLOOR[node.engine] + 16 + usable}m"
                subprocess.run(["mount", "-t", "tmpfs", "-o", size, "tmpfs", node.directory], check=True)
            yield SmallDisks(cluster.up(preload and preloaded(cluster.path, preload)))
        finally:
            for node in cluster.group(100):
                node.kill()
                subprocess.run(["umount", node.directory], check=False, capture_output=True)
