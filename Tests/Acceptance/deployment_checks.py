"""Follows docs/operations/deploy.md from the .deb, with host failures, and the pages that build on it."""

import json
import re
import select
import subprocess
import time
from pathlib import Path

from checks import check
from docs_checks import FENCED_BLOCK
from harness import ROOT, Writers, require, wait_for
from host_network import HostNetwork, shell
from managed_cluster import ManagedCluster

PAIRS = [(f"user:{number}", f"name {number}") for number in range(1000)]


def sections(page, languages=("bash",)):
    """The title and the commands of each section that has any."""
    found = []
    for section in Path(ROOT, "docs/operations", page).read_text().split("\n## "):
        if commands := "".join(body for kind, body in FENCED_BLOCK.findall(section) if kind in languages):
            found.append((section.partition("\n")[0], re.sub(r"(?m)^\$ ", "", commands)))
    return found


class Operator:
    """One shell that runs the guide's `bash` blocks in order."""

    def __init__(self, network):
        self.path = network.path
        shell(f"""
            cd {self.path}
            mv "$('{ROOT}/scripts/package' --out . deb)" flotilla.deb
            dpkg-deb -x flotilla.deb package""")
        self.sections = sections("deploy.md") + sections("backup.md")
        self.shell = subprocess.Popen(
            ["bash", "-eu"],
            cwd=self.path,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            env=network.environment | {"PATH": f"{self.path}/package/usr/bin:{network.environment['PATH']}"},
        )
        self.run("trap 'kill $(jobs -p) 2>/dev/null' EXIT")

    def close(self):
        self.shell.terminate()
        self.shell.wait()

    def follow(self, *titles):
        for expected in titles:
            title, commands = self.sections.pop(0)
            require(title == expected, f"the guide's next section is {title}")
            self.run(commands.replace("init --enable-auth", "init --enable-auth --replace-after 30"))

    def run(self, commands):
        self.shell.stdin.write(f"{{\n{commands}\n}} </dev/null >transcript 2>&1\necho\n".encode())
        finished = select.select([self.shell.stdout], [], [], 400)[0] and self.shell.stdout.read(1)
        require(finished, f"{commands[:60]}…: {(self.path / 'transcript').read_text()[-900:]}")
        return (self.path / "transcript").read_text()


class DeployedCluster(ManagedCluster):
    """The client half of `ManagedCluster`."""

    def __init__(self, path):
        self.endpoints = "db1:5000,db2:5000,db3:5000"
        self.client_environment = {"FLOTILLA_CERTS_DIR": str(path / "certs")}


def wait_for_writes(writers):
    before = list(writers.acknowledged)
    wait_for(
        "new writes", lambda: all(now > then + 1 for now, then in zip(writers.acknowledged, before, strict=True)), 30
    )


def power_cycle_first_host(network, operator, cluster, writers):
    network.disconnect("db1")
    network.ssh("db1", "systemctl stop flotilla")
    wait_for_writes(writers)
    # Each attempt is a new client that starts with db1. Retries only allow for a busy machine.
    wait_for("a read with a short timeout", lambda: cluster.run("kv", "get", "user:7", "--timeout", "2"), 15)
    network.ssh("db1", "systemctl start flotilla")
    network.connect("db1")
    began = time.monotonic()
    operator.run("until curl -fs --cacert certs/ca.crt https://db1:8080/readyz; do sleep 0.1; done")
    print(f"        ready {time.monotonic() - began:.1f} s after returning with a new IP", flush=True)
    operator.run("until flotilla health; do sleep 0.5; done")


def wait_for_engine(cluster, name):
    cluster.wait_placed(
        lambda hosts: {replica.get("engine") for replica in hosts["db1:5000"]["replicas"]} == {name}, 300)


def create_hosts(network, *names):
    """All hosts share the directory for backups."""
    for name in names:
        network.create(name)
        network.ssh(name, f"mkdir -pm 777 {network.path}/backups /var/backups/flotilla && "
                          f"mount --bind {network.path}/backups /var/backups/flotilla")


@check(["rocksdb"], slow="it installs the package on eight hosts", alone="its hosts need both cores")
def deployment_guide_runs_on_three_hosts(engine):
    with HostNetwork() as network:
        create_hosts(network, "db1", "db2", "db3", "db4", "db5")
        operator, cluster = Operator(network), DeployedCluster(network.path)
        try:
            operator.follow("Install", "Start")
            cluster.put_many(PAIRS)
            require(set(network.ssh("db1", "ps -C flotilla -o user=").split()) == {"flotilla"}, "it runs as root")
            with Writers(cluster, count=4, rest=0.1) as writers:
                wait_for_writes(writers)
                operator.follow("Rolling restart")
                cluster.wait_placed()
                power_cycle_first_host(network, operator, cluster, writers)
                operator.follow("Add or replace hosts")
                cluster.wait_placed(lambda hosts: sum(len(host["replicas"]) >= 3 for host in hosts.values()) == 5, 300)

                # Lookups of db3 now time out.
                network.destroy("db3")
                del network.records["db3"]
                wait_for("degraded health", lambda: cluster.cli("health")[0] == 1)
                network.ssh("db2", "systemctl restart flotilla")
                wait_for_writes(writers)
                cluster.wait_placed(lambda hosts: not hosts["db3:5000"]["replicas"], 300)

                operator.follow("Retire a host", "Change the engine")
                wait_for_engine(cluster, "lmdb")
                operator.run(dict(sections("deploy.md"))["Change the engine"].replace("lmdb", "rocksdb"))
                wait_for_engine(cluster, "rocksdb")
                wait_for_writes(writers)
            writers.verify()
            contents = cluster.contents()
            require(contents.items() >= dict(PAIRS).items(), "keys were lost")
            operator.follow("Back up")
            wait_for("a verified backup", lambda: cluster.json("backup", "schedule")["backups"], 120)
            for host in list(network.hosts):
                network.destroy(host)
            create_hosts(network, "db1", "db2", "db3")
            operator.follow("Restore after total loss")
            require(cluster.contents() == contents, "the restored keys differ")
            require(cluster.json("auth", "status")["enabled"], "authentication was not restored")
            require(not operator.sections, "the guide has untested sections")
        finally:
            operator.close()


def follow_page(operator, page):
    """Runs every shell block, and returns the output by section."""
    return {title: operator.run(commands) for title, commands in sections(page, ("bash", "sh", "console"))}


def check_dashboard(operator, login=""):
    def fetch(path):
        operator.run(f"curl -sS --cacert certs/ca.crt {login} -o response 'https://localhost:8080/api/{path}'")
        return json.loads((operator.path / "response").read_text())

    follow_page(operator, "monitoring.md")
    wait_for("six healthy nodes on the dashboard", lambda: fetch("metrics")["healthyNodes"] == 6)
    response = fetch("keys/get?key=user:7")
    require(response.get("value") == "name 7", f"the dashboard cannot read keys: {response}")
    operator.run("kill $!; wait $!")


@check(["rocksdb"], slow="it installs the package on three hosts", alone="nodes must hash a password within 5 s")
def deployment_guide_supports_security_and_dashboard_pages(engine):
    with HostNetwork() as network:
        for host in ("db1", "db2", "db3"):
            network.create(host)
        operator, cluster = Operator(network), DeployedCluster(network.path)
        try:
            operator.follow("Install", "Start")
            cluster.put_many(PAIRS)
            old_ca = (network.path / "certs/ca.crt").read_text()
            output = follow_page(operator, "security.md")
            # redis-cli exits with 0 after an error reply.
            for expected in ("world", "PONG", "flotilla_server_has_leader"):
                require(expected in output["Connect"], f"no {expected} in {output['Connect'][:300]}")
            require(old_ca not in network.ssh("db3", "cat /etc/flotilla/certs/ca.crt"), "the old CA is still trusted")
            alice = ["--user", "alice", "--password-file", str(network.path / "alice.password")]
            cluster.run("kv", "put", "orders/1", "tea", *alice)
            require("permission denied" in cluster.cli("kv", "get", "user:7", *alice)[2], "roles are not enforced")
            operator.run(dict(sections("security.md"))["Connect"])
            check_dashboard(operator, login='-u "admin:$(<admin.password)"')
        finally:
            operator.close()
