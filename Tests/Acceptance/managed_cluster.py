"""Managed hosts (`flotilla start`) on loopback."""

import contextlib
import os
import random
import signal
import subprocess
from pathlib import Path

import harness
from freezing import freeze
from harness import MIXED, PROGRAM, Cluster, Failure, Node, ports_below_the_systems, reserve, wait_for


def free_range():
    """The first of 100 reserved ports. It avoids the first 500 of each thousand, which `free_base` needs."""
    for _ in range(200):
        base = random.randrange(*ports_below_the_systems()) // 100 * 100
        if base % 1000 >= 500 and all(reserve(port) for port in range(base, base + 100)):
            return base
    raise Failure("no free ports")


class Replica:
    """A running child process of a host."""

    def __init__(self, pid, flags):
        self.pid, self.address, self.directory = pid, flags["--listen"], flags["--db"]
        self.flags = flags
        self.gid, self.number = int(flags.get("--gid", 0)), int(flags["--id"])

    def signal(self, number):
        if number == signal.SIGSTOP:
            freeze(self.pid)
        else:
            os.kill(self.pid, number)


class Host(Node):
    def __init__(self, cluster, number, engine, flags=()):
        super().__init__(cluster, None, number, engine)
        self.directory = os.path.join(cluster.path, f"host-{number}")
        self.log = self.directory + ".log"
        self.port, self.flags = free_range(), list(flags)
        self.http_port = self.port + 2
        self.ip, self.has_own_disk = "127.0.0.1", False

    def use_disk(self, mebibytes):
        """Gives the host a file system of this size. Call `own_mounts` first."""
        os.mkdir(self.directory)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "tmpfs", self.directory], check=True)
        self.has_own_disk = True
        return self

    @property
    def address(self):
        return f"{self.ip}:{self.port}"

    @property
    def resp_port(self):
        return self.port + 1

    def arguments(self, engine=None):
        engine = engine or self.engine
        join = ["--join", self.cluster.join] if self.cluster.join else []
        return ["start", "--data-dir", self.directory, "--listen", self.address, *join,
                "--cache-size", "128", *(["--engine", engine] if engine else []), *self.cluster.node_options,
                *([] if self.cluster.server else harness.node_flags), *self.flags]

    def children(self):
        found = subprocess.run(["ps", "-o", "pid=", "--ppid", str(self.process.pid)], capture_output=True, check=False)
        return [int(pid) for pid in found.stdout.split()]

    def replica(self, gid):
        """The host's running replica of this group, or None."""
        for pid in self.children() if self.process else []:
            try:
                words = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
            except OSError:
                continue
            if "serve" in words:
                replica = Replica(pid, dict(word.split("=", 1) for word in words if "=" in word))
                if replica.gid == gid:
                    return replica
        return None

    def crash(self):
        """Kills the supervisor, its replicas and its backup jobs, like a power cut."""
        if self.process is not None and self.process.poll() is None:
            self.signal(signal.SIGSTOP)
            for pid in self.children():
                os.kill(pid, signal.SIGKILL)
                # A backup worker leads a process group, which also holds `backup create` and rclone.
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(pid, signal.SIGKILL)
        self.kill()

    def stop(self):
        """Stops the host gracefully. Returns the directories of its replicas, with the controller's first."""
        self.kill(signal.SIGTERM)
        return [os.path.join(self.directory, "replicas", name) for name in self.replicas()]

    def refusal(self, *flags):
        """Starts the host in the foreground, and returns its exit code and log."""
        done = subprocess.run([PROGRAM, *self.arguments(), *flags], capture_output=True, timeout=60, check=False)
        return done.returncode, done.stderr.decode()

    def replicas(self):
        return sorted(os.listdir(os.path.join(self.directory, "replicas")))


class ManagedCluster(Cluster):
    """Use it as `with ManagedCluster().up() as cluster`, or call `init` inside the block.

    There is one shard group, 100, unless there are more hosts than replicas. Then there is one for each host, up to the
    number of shards."""

    def __init__(self, engine="mixed", hosts=3, secure=False, replicas=None, shards=8, mode="standalone", flags=()):
        super().__init__(groups=(), controllers=0, shards=shards, secure=secure)
        self.node_options += flags
        self.settings = ["--replicas", str(replicas or min(hosts, 3)), "--resp-mode", mode]
        self.engine, self.hosts = engine, self.nodes
        for _ in range(hosts):
            self.add_host()
        self.join = self.endpoints

    @property
    def host(self):
        return self.hosts[0]

    def group(self, gid):
        """The running hosts with a replica of this group."""
        return [host for host in self.hosts if host.replica(gid)]

    def kill_leader(self, gid):
        """Kills only the leading replica. Its host keeps its clients, and restarts the replica."""
        self.leader(gid).replica(gid).signal(signal.SIGKILL)

    def up(self, environment=None, backup=None):
        """Creates the cluster, empty or from a backup, and waits until every host serves."""
        try:
            self.init(*self.settings, *(["--from", backup] if backup else []), environment=environment)
            self.wait_placed()
            self.ready()
        except BaseException as error:
            self.__exit__(type(error), error, None)
            raise
        return self

    def ready(self):
        self.wait_settled()
        wait_for("ready hosts", lambda: all(self.probe.is_ready(host.address) for host in self.hosts if host.process))

    def add_host(self, *flags):
        number = len(self.hosts)
        self.hosts.append(Host(self, number, MIXED[number % 3] if self.engine == "mixed" else self.engine, flags))
        self.endpoints = ",".join(host.address for host in self.hosts)
        return self.hosts[-1]

    def init(self, *flags, environment=None):
        self.start(environment)
        shards = [] if {"--from", "--adopt", "--shards"} & set(flags) else ["--shards", str(self.shards)]
        self.run("init", "--timeout", "60", *shards, *flags, timeout=240)

    def overview(self):
        return self.json("host", "list")

    def wait_placed(self, condition=lambda hosts: True, seconds=120):
        """Waits until placement is complete and the condition holds for the hosts, which it returns by address."""
        def probe():
            overview = self.probe.hosts()["overview"]
            hosts = {host["address"]: host for host in overview["hosts"]}
            if overview["activities"] or not overview["ready"] or not condition(hosts):
                raise Failure(overview["activities"] or hosts)
            return hosts
        return wait_for("placement", probe, seconds)

    def __exit__(self, kind, value, trace):
        for host in self.hosts:
            host.crash()
            if host.has_own_disk:
                subprocess.run(["umount", "--lazy", host.directory], check=False)
        super().__exit__(kind, value, trace)


def one_host(engine, **options):
    """The fixture for checks whose subject is not replication."""
    return ManagedCluster(engine, hosts=1, **options)


def two_groups(engine, replicas=1, shards=2, **options):
    """The groups 100 and 101, on as few hosts as the planner needs for them."""
    return ManagedCluster(engine, hosts=replicas + 1, replicas=replicas, shards=shards, **options)
