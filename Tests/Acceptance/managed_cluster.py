"""Managed hosts (`flotilla start`) on loopback."""

import os
import random
import signal
import subprocess

from harness import MIXED, PROGRAM, Cluster, Failure, Node, ports_below_the_systems, reserve, wait_for


def free_range():
    """The first of 100 reserved ports. It avoids the first 500 of each thousand, which `free_base` needs."""
    for _ in range(200):
        base = random.randrange(*ports_below_the_systems()) // 100 * 100
        if base % 1000 >= 500 and all(reserve(port) for port in range(base, base + 100)):
            return base
    raise Failure("no free ports")


class Host(Node):
    def __init__(self, cluster, number, engine, flags=()):
        super().__init__(cluster, None, number, engine)
        self.directory = os.path.join(cluster.path, f"host-{number}")
        self.log = self.directory + ".log"
        self.port, self.flags = free_range(), list(flags)
        self.http_port = self.port + 2

    @property
    def address(self):
        return f"127.0.0.1:{self.port}"

    @property
    def resp_port(self):
        return self.port + 1

    def arguments(self, engine=None):
        engine = engine or self.engine
        return ["start", "--data-dir", self.directory, "--listen", self.address, "--join", self.cluster.join,
                "--cache-size", "96", *(["--engine", engine] if engine else []), *self.cluster.node_options,
                *self.flags]

    def children(self):
        found = subprocess.run(["ps", "-o", "pid=", "--ppid", str(self.process.pid)], capture_output=True, check=False)
        return [int(pid) for pid in found.stdout.split()]

    def crash(self):
        """Kills the supervisor and its replicas, like a power cut."""
        if self.process is not None and self.process.poll() is None:
            self.signal(signal.SIGSTOP)
            for pid in self.children():
                os.kill(pid, signal.SIGKILL)
        self.kill()

    def refusal(self, *flags):
        """Starts the host in the foreground, and returns its exit code and log."""
        done = subprocess.run([PROGRAM, *self.arguments(), *flags], capture_output=True, timeout=60, check=False)
        return done.returncode, done.stderr.decode()

    def replicas(self):
        return sorted(os.listdir(os.path.join(self.directory, "replicas")))


class ManagedCluster(Cluster):
    """Use it as `with ManagedCluster() as cluster: cluster.init()`."""

    def __init__(self, engine="mixed", hosts=3, secure=False):
        super().__init__(groups=(), controllers=0, secure=secure)
        self.engine, self.hosts = engine, self.nodes
        for _ in range(hosts):
            self.add_host()
        self.join = self.endpoints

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
            overview = self.overview()
            hosts = {host["address"]: host for host in overview["hosts"]}
            if overview["activities"] or not overview["ready"] or not condition(hosts):
                raise Failure(overview["activities"] or hosts)
            return hosts
        return wait_for("placement", probe, seconds)

    def __exit__(self, kind, value, trace):
        for host in self.hosts:
            host.crash()
        super().__exit__(kind, value, trace)
