"""Managed hosts on loopback, and the data set that the comparisons load into them."""

import argparse
import contextlib
import os
from collections.abc import Iterator
from dataclasses import dataclass

from bench_support import Result, System, generate, harness, wait_until_idle, warm_page_cache
from managed_cluster import Host, ManagedCluster

# One key in so many has a TTL.
TTL_EVERY: int = 100


class DefaultHost(Host):
    """Leaves out the small cache that the acceptance checks use."""

    def arguments(self, engine: str | None = None) -> list[str]:
        return ["start", "--data-dir", self.directory, "--listen", self.address, "--join", self.cluster.endpoints,
                "--engine", self.engine, *self.flags]


@dataclass
class Hosts(System):
    cluster: ManagedCluster

    @property
    def redis_ports(self) -> list[int]:
        return [host.resp_port for host in self.cluster.hosts]


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--baseline", type=lambda path: os.path.abspath(path), metavar="PROGRAM",
                        help="another flotilla program to measure in each round")
    parser.add_argument("--replicas", type=int, choices=range(1, 8), default=3,
                        help="hosts, each with one replica (default: 3)")


def programs(options: argparse.Namespace) -> dict[str, str]:
    return {"Flotilla": harness.PROGRAM} | ({"Baseline": options.baseline} if options.baseline else {})


def processes(cluster: ManagedCluster) -> list[int]:
    hosts = [host for host in cluster.hosts if isinstance(host, Host)]
    return [pid for host in hosts for pid in (host.pid, *sorted(host.children()))]


@contextlib.contextmanager
def start_hosts(name: str, program: str, engine: str, count: int, *flags: str, shards: int = 64) -> Iterator[Hosts]:
    cluster = ManagedCluster(engine, hosts=0, replicas=count, shards=shards)
    cluster.server = program
    cluster.hosts += [DefaultHost(cluster, number, engine, flags) for number in range(count)]
    cluster.endpoints = ",".join(host.address for host in cluster.hosts)
    with cluster.up():
        replicas = [host.replica(100).address for host in cluster.hosts]
        harness.wait_for("the newest cluster version", lambda: all(
            status.versions.active == status.versions.newest
            for status in cluster.probe.statuses(replicas, brief=True)))
        yield Hosts(name, processes(cluster), cluster.endpoints.split(","), cluster.path, cluster)


def run_workload(options: argparse.Namespace, system: System, work: str, *flags: str, keys: int = 0) -> Result:
    """Uses the data set of `load`, and leaves the system idle. `keys` replaces `options.keys`."""
    warm_page_cache(system.directory)
    result = generate(system.target(), work, keys or options.keys, options.value_size, f"--ttl-every={TTL_EVERY}",
                      *flags)
    wait_until_idle(system.pids, 30 if work == "load" else 5)
    return result


def load(options: argparse.Namespace, systems: list[System]) -> None:
    """Writes the data set, and warms the caches with as many gets as a fifth of the keys."""
    for system in systems:
        run_workload(options, system, "load")
    for system in systems:
        run_workload(options, system, "get", "--clients=64", f"--count={max(1, options.keys // 5)}",
                     f"--seed={1 << 20}")
