"""Configuration files, server variables, and the settings that have no other check."""

import json
import re
import shutil
import socket
import subprocess
import tempfile
from pathlib import Path

from checks import check
from harness import PROGRAM, Cluster, own_mounts, require, wait_for
from host_network import HostNetwork, shell
from managed_cluster import ManagedCluster, one_host
from workstation import own_network

BASE = "gid: 100\nid: 0\ncluster:\n  - localhost:1\n  - localhost:2\ndb: data\n"


def check_config(content, *flags, command=("group", "serve"), **variables):
    """Returns the exit code, and the output with single spaces."""
    with tempfile.TemporaryDirectory() as path:
        Path(path, "a.yaml").write_bytes(content if isinstance(content, bytes) else content.encode())
        done = subprocess.run(
            [PROGRAM, *command, "--config", "a.yaml", "--check-config", *flags],
            cwd=path,
            capture_output=True,
            text=True,
            env={f"FLOTILLA_SERVER_{name}": value for name, value in variables.items()},
            timeout=60,
            check=False,
        )
        require(not Path(path, "data").exists(), "--check-config created the data directory")
    return done.returncode, " ".join((done.stdout + done.stderr).split())


@check(["rocksdb"])
def config_sources_are_merged_and_mistakes_are_named(engine):
    own_mounts()
    own_network()
    clean = check_config(BASE)
    for saved in (
        BASE.encode("utf-8-sig"),
        BASE.encode("utf-16"),
        BASE.replace("\n", " \r\n"),
        BASE.replace("gid", "GID"),
    ):
        require(check_config(saved) == clean, f"{saved!r} is read differently")
    for (code, output), expected_code, expected in [
        (clean, 0, "cluster localhost:1,localhost:2 a.yaml:3"),
        (check_config(BASE, ID="1", SHARDS="4"), 0, "id 1 FLOTILLA_SERVER_ID"),
        (check_config(BASE, "--id=1", ID="9"), 0, "is valid"),
        (check_config(BASE + "leader_balancing: no", "--leader-balancing"), 0, "a.yaml:6 the configuration is valid"),
        (check_config("port: 0\nlisten: '::1'\nallow-host: [a, b]", command=["dashboard"]), 0, "is valid"),
        (check_config(BASE + "listen: 0.0.0.0:1\ninsecure: true", INSECURE="false"), 64, "others could"),
        (
            check_config(BASE + "htp-port: 1"),
            64,
            'a.yaml:7: unknown key "htp-port"; the nearest valid key is "http-port"',
        ),
        (check_config(BASE, CERT_DIR="x"), 64, "FLOTILLA_SERVER_CERTS_DIR"),
        (check_config(BASE + "shards: 1"), 64, "controller serve"),
        (check_config(BASE + "id: 1"), 64, "already set by a.yaml:2"),
        (check_config(BASE + "certs-dir:"), 64, "has no value"),
        (check_config(BASE + "tls:\n  ca: x"), 64, "not a section"),
        (check_config(BASE + "forward: maybe"), 64, "true or false"),
        (check_config(BASE + "retain: many"), 64, "--retain is set by a.yaml:7"),
        (check_config(BASE + "heartbeat-interval: 500"), 64, "--election-timeout takes 2500"),
        (check_config(BASE + "listen: [::]:1"), 64, "a.yaml:7"),
        (check_config("id = 0"), 64, "key: value"),
        (check_config(BASE + "certs-dir: missing"), 1, "missing/"),
    ]:
        require(code == expected_code and expected in output, f"expected {expected!r}, got exit {code}: {output}")


@check(["rocksdb"])
def config_ipv6_json_logs_advertised_address_and_memory_limit(engine):
    with HostNetwork(), Cluster(engine, groups=(100,), replicas=2, controllers=1, shards=2, resp=True) as cluster:
        # Only this process and its children see these files.
        shell("""mount -t tmpfs tmpfs /sys/fs/cgroup; cd /sys/fs/cgroup; mkdir memory
                 echo $((3 << 30)) | tee memory.high >memory/memory.limit_in_bytes""")
        cluster.addresses, cluster.endpoints = {0: ["[::1]:5000"], 100: ["[::1]:5001", "[::1]:5002"]}, "[::1]:5000"
        cluster.client_environment = {"FLOTILLA_CERTS_DIR": cluster.certs}
        for arguments in (["create-ca"], ["create-node", "::1"], ["create-client", "admin"]):
            cluster.run("cert", *arguments)
        for number, node in enumerate(cluster.nodes):
            settings = {
                "LISTEN": f"[::]:500{number}",
                "HTTP_PORT": f"900{number}",
                "LOG_FORMAT": "json",
                "CERTS_DIR": cluster.certs,
                "TLS_MODE": "prefer",
                "INSECURE": "true",
                "RESP_ADVERTISE": f"redis.example:700{number}",
                "HEARTBEAT_INTERVAL": "200",
                "ELECTION_TIMEOUT": "1000",
            }
            node.start({f"FLOTILLA_SERVER_{name}": value for name, value in settings.items()})
        cluster.up()
        cluster.run("kv", "put", "k", "v")
        node = cluster.nodes[1]

        def advertised():
            with socket.create_connection(("::1", node.resp_port), 10) as client:
                client.sendall(b"CLUSTER NODES\r\n")
                return set(re.findall(rb"redis.example:(\d+)", client.recv(4096))) == {b"7001", b"7002"}

        wait_for("the advertised addresses", advertised)
        metrics = subprocess.check_output(
            ["curl", "-fsS", "--noproxy", "*", "http://127.0.0.1:9001/metrics"], text=True
        )
        require(f"flotilla_memory_budget_bytes {384 << 20}\n" in metrics, "the budget is not an eighth of the limit")

        node.kill(15)
        events = [json.loads(line) for line in node.log_text().splitlines()]
        require(all(re.fullmatch(r"[\d-]+T[\d:]+\.\d{3}Z", event["time"]) for event in events), events[0])
        version = cluster.run("--version").decode().splitlines()[0]
        require({f"{version} started", "shutdown complete"} <= {event["message"] for event in events}, events)


@check(["rocksdb"])
def config_check_and_can_stop_refuse_exactly_what_a_start_refuses(engine):
    with ManagedCluster(engine, shards=1) as cluster, one_host("lmdb", shards=1).up() as other:
        host, file = cluster.host, Path(cluster.path, "host.yaml")
        settings = {"data-dir": host.directory, "listen": host.address, "join": cluster.join, "cache-size": 128}
        host.arguments = lambda engine=None: ["start", "--config", str(file)]

        def configure(changes):
            file.write_text("".join(f"{key}: {value}\n" for key, value in (settings | changes).items()))

        def can_stop():
            return cluster.cli("health", "--can-stop", host.address)[1].decode()

        Path(cluster.path, "notes").mkdir()
        Path(cluster.path, "notes/todo.txt").touch()
        mistakes = [
            ({"engine": "lmdb"}, "add --convert"),
            ({"advertise": "localhost"}, "add --moved"),
            ({"data-dir": f"{cluster.path}/notes"}, "no HOST file"),
            ({"data-dir": f"{file}/data"}, "cannot write to"),
            ({"listen": f"0.0.0.0:{host.port}", "advertise": "127.0.0.1"}, "others could"),
            ({"resp-port": other.host.resp_port}, "the port is in use"),
            ({"resp-password-file": f"{cluster.path}/missing"}, "can't read the password"),
            ({"log-level": "warn"}, "no log level"),
            ({"log-format": "jsonl"}, "jsonl"),
            ({"join": other.host.address}, "belongs to another cluster"),
        ]
        configure({})
        cluster.up()
        # The host's own ports must be found in a table of many pages.
        listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(500)]
        for changes, cause in mistakes:
            configure(changes)
            code, error = host.refusal("--check-config")
            require(code != 0 and cause in error, f"--check-config with {changes}: exit {code}: {error}")
            wait_for(f"a refusal of {changes}", lambda cause=cause: cause in can_stop(), 20)
        configure({"engine": "lmdb", "convert": "true"})
        before = Path(host.directory, "HOST").read_bytes()
        require(host.refusal("--check-config")[0] == 0, "a valid file is refused beside its running host")
        wait_for("permission to stop", lambda: cluster.run("health", "--can-stop", host.address))
        require(Path(host.directory, "HOST").read_bytes() == before, "a check has changed the directory")
        for listener in listeners:
            listener.close()

        # With a running controller, a wrong `join` is only a warning.
        for node in cluster.hosts:
            node.crash()
        for changes, cause in mistakes:
            configure(changes)
            started, checked = host.refusal(), host.refusal("--check-config")
            require(started[0] == checked[0] != 0 and cause in started[1], f"{changes}: {started}, but {checked}")


@check(["lmdb"])
def config_check_of_can_stop_runs_the_installed_program(engine):
    with ManagedCluster(engine, shards=1) as cluster:
        program = Path(shutil.copy(PROGRAM, cluster.path))
        cluster.server = str(program)
        cluster.up()
        can_stop = ["health", "--can-stop", cluster.host.address]
        wait_for("permission to stop", lambda: cluster.run(*can_stop))
        upgrade = Path(cluster.path, "upgrade")
        upgrade.write_text("#!/bin/sh\necho the next release refuses >&2\nexit 64\n")
        upgrade.chmod(0o755)
        upgrade.replace(program)
        wait_for("a refusal", lambda: b"next release" in cluster.cli(*can_stop)[1], 20)


@check(["lmdb"])
def config_check_compares_a_hand_run_node_with_its_directory(engine):
    with Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=1).up() as cluster:
        for node in cluster.nodes:
            cluster.run(*node.arguments(), "--check-config")
            code, _, error = cluster.cli(*node.arguments("sqlite"), "--check-config")
            require(code == 1 and "start it with the options that made it" in error, f"exit {code}: {error}")


@check(["sqlite"])
def init_if_needed_can_be_repeated(engine):
    with one_host(engine) as cluster:
        cluster.init("--replicas", "1", "--if-needed")
        cluster.run("kv", "put", "k", "v")
        code, _, error = cluster.cli("init", "--if-needed")
        require(code == 0 and "already initialized" in error, f"exit {code}: {error}")
        require(cluster.cli("init")[0] == 1 and cluster.run("kv", "get", "k") == b"v\n", "init has changed")
