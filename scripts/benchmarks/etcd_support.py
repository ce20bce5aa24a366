"""Three etcd members on loopback, for comparisons."""

import argparse
import contextlib
import json
import subprocess
import tempfile
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass

from bench_support import System, harness


@dataclass
class Etcd(System):
    leader_only: bool

    def target(self) -> str:
        leader = harness.wait_for("etcd's leader", lambda: next(filter(self.leads, self.addresses), None))
        return f"--etcd={leader if self.leader_only else ','.join(self.addresses)}"

    @staticmethod
    def leads(address: str) -> bool:
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                    f"http://{address}/v3/maintenance/status", b"{}", timeout=5) as response:
                status = json.load(response)
        except OSError:
            return False
        return status.get("leader") == status["header"]["member_id"]


@contextlib.contextmanager
def start_etcd(options: argparse.Namespace, leader_only: bool = False) -> Iterator[System]:
    addresses: list[str] = [f"127.0.0.1:{port}" for port in harness.free_ports(3)]
    peers: list[str] = [f"http://127.0.0.1:{port}" for port in harness.free_ports(3)]
    members: str = ",".join(f"n{number}={url}" for number, url in enumerate(peers))
    version: str = subprocess.check_output([options.etcd, "--version"], text=True).split()[2]
    pids: list[int] = []
    with (tempfile.TemporaryDirectory() as directory, open(options.output / "etcd.log", "w") as log,
          contextlib.ExitStack() as stack):
        for number, (address, peer) in enumerate(zip(addresses, peers, strict=True)):
            process: subprocess.Popen[bytes] = stack.enter_context(subprocess.Popen([
                options.etcd, f"--name=n{number}", f"--data-dir={directory}/{number}", f"--initial-cluster={members}",
                f"--listen-client-urls=http://{address}", f"--advertise-client-urls=http://{address}",
                f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                f"--quota-backend-bytes={8 << 30}", "--log-level=error"], stdout=log, stderr=log))
            stack.callback(process.kill)
            pids.append(process.pid)
        yield Etcd(f"etcd {version}", pids, addresses, directory, leader_only)
