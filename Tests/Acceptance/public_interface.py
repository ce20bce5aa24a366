"""Lists the public interface of a build, one entry per line, for comparison with Tests/Compatibility/interface.txt.

Most entries come from a running cluster. JSON fields and metrics that appear only in rare states are also collected
from the sources, by name.
"""

import http.client
import json
import re
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import redis
from google.protobuf import descriptor_pb2

import harness
from harness import Cluster, Node, Writers, free_ports, wait_for

RECORDED = Path(harness.ROOT, "Tests/Compatibility/interface.txt")

# Each runs with `-w json`, in this order. Add new commands here; one that a build lacks contributes no entries.
ONLINE_COMMANDS = [
    "kv put k v", "kv append k w", "kv get k", "kv cas k vw x", "kv delete key0", "kv put t v --ttl 1h", "kv get t",
    "kv ttl t", "kv scan", "kv batch", "kv txn", "kv sessions", "controller status", "group status --exact",
    "group member list --gid 100", "controller plan --leave 101", "controller rebalance --dry-run", "kv locate k",
    "controller pin 0", "controller query", "controller unpin 0", "controller weight 100=1", "controller history",
    "controller moves", "upgrade status", "status", "bench count 10", "bench cluster --count 10 --clients 1",
    "snapshot save --endpoint {node} --out {dir}/snapshot", "kv put k changed",
    "backup create --controllers {controllers} --out {dir}/backup",
    "snapshot restore --from {dir}/backup --into {controllers} --prefix restored/",
]
OFFLINE_COMMANDS = [
    "snapshot inspect {dir}/backup", "snapshot inspect {db}", "snapshot verify {db}", "snapshot keys {dir}/backup",
    "snapshot scan {dir}/backup", "snapshot get {dir}/backup k", "snapshot log {db}", "snapshot histogram {db}",
    "snapshot diff {dir}/snapshot {db}", "snapshot save --from {db} --out {dir}/offline",
    "snapshot usage {db} --since {dir}/snapshot", "snapshot keys {db} --size --ttl",
]
STDIN = {
    "kv batch": b"get k\nget absent\nappend b x\ncas k wrong y\nnonsense\n",
    "kv txn": b"add {a}n 1\nappend {a}s x\nget {a}s\n",
}
DASHBOARD_ROUTES = [
    "GET /", "GET /healthz", "GET /api/dashboard", "GET /api/topology", "GET /api/metrics", "GET /api/stream",
    "GET /api/history?window=60", "GET /api/moves", "GET /api/events?limit=100", "GET /api/plan?leave=101",
    "GET /api/shards/0/content", "GET /api/keys/get?key=k", "GET /api/keys/get?keyBase64=aw%3D%3D",
    "GET /api/keys/scan?prefix=key&limit=2&after=key1", "GET /api/session",
]
NODE_ROUTES = ["GET /metrics", "GET /healthz", "GET /readyz"]
ERAFT_PROGRAMS = ["shardctrlerserver", "shardctrlerclient", "shardkvserver", "shardkvclient", "dashboard-server"]
# Their Codable types are messages between the processes of one build.
PRIVATE_JSON = re.compile(
    r"Server/Host/Backup|Simulator|flotilla-sim|Supervision|ReadProgress")


def recorded() -> set[str]:
    return {line for line in RECORDED.read_text().splitlines() if not line.startswith("#")}


def collect(root: Path) -> set[str]:
    """The interface of harness.PROGRAM, which was built from the sources in `root`."""
    entries = {*command_line(harness.PROGRAM), *eraft_flags(), *protos(root), *names_in_sources(root)}
    return entries | set(running_cluster(has_redis="flag flotilla group serve --resp-port VALUE" in entries))


def missing(expected: set[str], root: Path) -> set[str]:
    """The expected entries that the build lacks. Retries, because some fields depend on timing."""
    for _ in range(3):
        expected = expected - collect(root)
        if not expected:
            break
    return expected


def command_line(program: str) -> Iterator[str]:
    def visit(command: Any, parent: str) -> Iterator[str]:
        for alias in [command["commandName"], *command.get("aliases", [])]:
            name = f"{parent} {alias}".strip()
            yield f"command {name}"
            arguments = command.get("arguments", [])
            for position in range(sum(argument["kind"] == "positional" for argument in arguments)):
                yield f"argument {name} {position + 1}"
            for argument in arguments:
                for flag in argument.get("names", []):
                    spelling = ("--" if flag["kind"] == "long" else "-") + flag["name"]
                    if not parent or spelling not in ("-h", "--help", "--version"):
                        yield f"flag {name} {spelling}" + (" VALUE" if argument["kind"] == "option" else "")
            for subcommand in command.get("subcommands", []):
                yield from visit(subcommand, name)

    return visit(json.loads(subprocess.check_output([program, "--experimental-dump-help"], timeout=60))["command"], "")


def eraft_flags() -> Iterator[str]:
    for name in ERAFT_PROGRAMS:
        usage = subprocess.check_output(
            [name, "-help"], executable=harness.PROGRAM, stderr=subprocess.DEVNULL, text=True, timeout=60)
        for flag in re.findall(r"[ \[](-[a-z-]+)", usage):
            yield f"flag {name} {flag}"


def protos(root: Path) -> Iterator[str]:
    def visit(messages: Any, enums: Any, scope: str) -> Iterator[str]:
        for enum in enums:
            for value in enum.value:
                yield f"proto {scope}.{enum.name}.{value.name} = {value.number}"
        for message in messages:
            for field in message.field:
                kind = field.type_name[1:] or field.Type.Name(field.type).removeprefix("TYPE_").lower()
                label = "repeated " if field.label == field.LABEL_REPEATED else ""
                yield f"proto {scope}.{message.name}.{field.name} = {field.number} {label}{kind}"
            yield from visit(message.nested_type, message.enum_type, f"{scope}.{message.name}")

    with tempfile.TemporaryDirectory() as directory:
        output = Path(directory, "descriptors")
        subprocess.run(["protoc", f"-I{root}/Proto", f"-o{output}", *root.glob("Proto/**/*.proto")], check=True)
        descriptors = descriptor_pb2.FileDescriptorSet.FromString(output.read_bytes())
    for file in descriptors.file:
        yield from visit(file.message_type, file.enum_type, file.package)
        for service in file.service:
            for method in service.method:
                request = "stream " * method.client_streaming + method.input_type[1:]
                response = "stream " * method.server_streaming + method.output_type[1:]
                yield f"rpc {file.package}.{service.name}/{method.name} ({request}) returns ({response})"


def names_in_sources(root: Path) -> Iterator[str]:
    """Relies on the indentation that `swift format` enforces."""
    for path in root.glob("Sources/**/*.swift"):
        if PRIVATE_JSON.search(str(path.relative_to(root))):
            continue
        text = path.read_text()
        for name in re.findall(r'\(\s*"((?:flotilla|process|grpc)_[a-z_]+)",\s*"[A-Z]', text):
            yield f"metric {name}"
        names = re.findall(r'\.set(?:Bytes)?\(\s*"(\w+)"', text)
        for struct in re.finditer(r"^( *)[\w ]*struct [^{\n]*\b(?:Encodable|Codable)\b[^{]*\{\n", text, re.M):
            body = text[struct.end():].split(f"\n{struct[1]}}}")[0]
            stored_property = rf"^{struct[1]}    (?:@\w+ |public |package )*(?:var|let) (\w+)[^{{\n]*$"
            names += re.findall(stored_property, body, re.M)
        for name in names:
            yield f"json-name {name}"


def json_paths(value: Any, path: str = "") -> Iterator[str]:
    if isinstance(value, list):
        for item in value:
            yield from json_paths(item, f"{path}[]")
    elif isinstance(value, dict):
        for key, item in value.items():
            # Group IDs and addresses are data, not field names.
            child = f"{path}.{key if key.isidentifier() else '*'}"
            yield child
            yield from json_paths(item, child)


def command_output(cluster: Cluster, command: str) -> Iterator[str]:
    node = cluster.group(100)[0]
    words = [
        word.format(dir=cluster.path, controllers=cluster.endpoints, node=node.address, db=node.directory)
        for word in command.split()]
    name = " ".join(words[:3 if "member" in words else 2])
    text = cluster.cli(*words, "-w", "json", stdin=STDIN.get(command, b""))[1].decode()
    while text.startswith(("{", "[")):
        value, end = json.JSONDecoder().raw_decode(text)
        yield from (f"json {name} {path}" for path in json_paths(value))
        text = text[end:].lstrip()


def route_output(server: str, port: int, route: str) -> Iterator[str]:
    method, target = route.split()
    headers = {"Content-Type": "application/json", "X-Flotilla-Action": "move", "Origin": f"http://127.0.0.1:{port}"}
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        connection.request(method, target, '{"shardId": 0, "groupId": 100}' if method == "POST" else None, headers)
        response = connection.getresponse()
        if response.status >= 300:
            return
        yield f"route {server} {route}"
        if "json" in response.getheader("Content-Type", ""):
            yield from (f"json {target.split('?')[0]} {path}" for path in json_paths(json.load(response)))
        elif target == "/metrics":
            text = response.read().decode()
            for name, kind in re.findall(r"^# TYPE (\w+) (\w+)", text, re.M):
                # Prometheus stores and queries both alike.
                yield f"metric {name} type {'gauge' if kind == 'untyped' else kind}"
            for name, labels in re.findall(r"^(\w+)\{(.*)\}", text, re.M):
                yield from (f"metric {name} label {label}" for label in re.findall(r'(\w+)="', labels))


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class MonitoredNode(Node):
    def __init__(self, node: Node) -> None:
        super().__init__(node.cluster, node.gid, node.number, node.engine)
        self.http_port: int = free_ports(1)[0]

    def arguments(self, engine: str | None = None) -> list[str]:
        return super().arguments(engine) + ["--http-port", str(self.http_port)]


def running_cluster(has_redis: bool) -> Iterator[str]:
    cluster = Cluster("lmdb", replicas=2, controllers=1, shards=4, resp=has_redis)
    cluster.nodes = [MonitoredNode(node) for node in cluster.nodes]
    port = free_ports(1)[0]
    with cluster.up():
        dashboard = subprocess.Popen(
            [harness.PROGRAM, "dashboard", "--controllers", cluster.endpoints, "--port", str(port),
             "--update-interval", "200ms", "--allow-actions"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            wait_for("the dashboard", lambda: is_listening(port))
            cluster.put_many([(f"key{number}", "value") for number in range(20)])
            if has_redis:
                with redis.Redis("127.0.0.1", cluster.group(100)[0].resp_port, socket_timeout=30) as client:
                    yield from (f"redis {name.upper()}" for name in client.command())
            yield from command_output(cluster, "controller move 0 101")
            cluster.wait_settled()
            for command in ONLINE_COMMANDS:
                yield from command_output(cluster, command)
            for node in cluster.nodes:
                for route in NODE_ROUTES:
                    yield from route_output("group" if node.gid else "controller", node.http_port, route)
            # The dashboard reports rates and latencies only while there is traffic.
            with Writers(cluster, count=4, rest=0.02):
                for _ in range(5):
                    cluster.run("kv", "get", "k")
                    time.sleep(0.2)
                    for route in DASHBOARD_ROUTES:
                        yield from route_output("dashboard", port, route)
            yield from route_output("dashboard", port, "POST /api/actions/move")
        finally:
            dashboard.kill()
            dashboard.wait()
        cluster.wait_settled()
        cluster.group(100)[0].kill(signal.SIGTERM)
        for command in OFFLINE_COMMANDS:
            yield from command_output(cluster, command)
