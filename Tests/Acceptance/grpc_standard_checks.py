"""The gRPC guide and reference; health, reflection and HTTP/2 behavior.

The standard services are called with the messages of the gRPC project's own Python packages.
"""

import re
import runpy
import socket
import subprocess
import tempfile
from pathlib import Path

import grpc
import h2.config
import h2.connection
import h2.events
from auth_cluster import PASSWORD, SecureHosts
from checks import check
from docs_checks import code_blocks
from google.protobuf import descriptor_pool
from harness import ROOT, Cluster, require
from rpc import kv_pb2

SERVING, NOT_SERVING, SERVICE_UNKNOWN = 1, 2, 3


def messages(module):
    return runpy.run_path(f"{ROOT}/.build-grpcio_reflection/grpc_{module}_pb2.py")


@check(["rocksdb"])
def grpc_standard_descriptors_are_current(engine):
    with tempfile.TemporaryDirectory() as path:
        subprocess.run([f"{ROOT}/scripts/generate", "descriptors", path], check=True)
        committed = Path(ROOT, "Sources/Network/Wire/Generated/Descriptors.swift").read_text()
        require(Path(path, "Descriptors.swift").read_text() == committed, "run scripts/generate descriptors")


def check_reflection(channel, version):
    # Both versions have the same messages.
    types = messages("reflection/v1alpha/reflection")
    call = channel.stream_stream(
        f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo",
        lambda fields: types["ServerReflectionRequest"](**fields).SerializeToString(),
        types["ServerReflectionResponse"].FromString,
    )
    missing, listed = call(iter([{"file_by_filename": "none"}, {"list_services": ""}]), timeout=30)
    require(missing.error_response.error_code == 5 and missing.original_request.file_by_filename == "none", missing)
    names = [service.name for service in listed.list_services_response.service]
    require("flotilla.v1.Kv" in names and "flotilla.v1.Controller" not in names, names)
    for name, response in zip(
        names, call(({"file_containing_symbol": name} for name in names), timeout=30), strict=True
    ):
        pool = descriptor_pool.DescriptorPool()
        for file in reversed(response.file_descriptor_response.file_descriptor_proto):
            pool.AddSerializedFile(file)
        require(pool.FindServiceByName(name).methods, f"{name} has no methods")


@check(["rocksdb"])
def grpc_standard_health_and_reflection(engine):
    types = messages("health/v1/health")
    coding = (
        lambda name: types["HealthCheckRequest"](service=name).SerializeToString(),
        types["HealthCheckResponse"].FromString,
    )
    with Cluster(engine, groups=(100,), replicas=2, controllers=1, shards=2).up() as cluster:
        node, other = cluster.group(100)
        with grpc.insecure_channel(node.address) as channel:
            for version in ("v1", "v1alpha"):
                check_reflection(channel, version)
            probe = channel.unary_unary("/grpc.health.v1.Health/Check", *coding)
            watch = channel.unary_stream("/grpc.health.v1.Health/Watch", *coding)
            require(probe.future("none", timeout=30).code() == grpc.StatusCode.NOT_FOUND, "Check of an unknown service")
            require(next(watch("none", timeout=30)).status == SERVICE_UNKNOWN, "Watch of an unknown service")
            changes = (response.status for response in watch("", timeout=60))
            require(SERVING in changes, "the node never became ready")
            other.kill()
            require(next(changes) == NOT_SERVING, "the group has no quorum")
            require(probe("flotilla.v1.Kv", timeout=30).status == NOT_SERVING, "Check differs from Watch")


class FrameClient:
    """Unlike a gRPC library, it enforces no deadline or limit by itself."""

    def __init__(self, address):
        self.socket = socket.create_connection(tuple(address.split(":")), 20)
        self.http = h2.connection.H2Connection(h2.config.H2Configuration(header_encoding="ascii"))
        self.http.initiate_connection()
        self.events = []
        self.wait(lambda event: isinstance(event, h2.events.RemoteSettingsChanged))

    def wait(self, matches):
        while not (found := list(filter(matches, self.events))):
            self.socket.sendall(self.http.data_to_send())
            data = self.socket.recv(1 << 16)
            require(data, f"the connection closed after {self.events[-2:]}")
            self.events += self.http.receive_data(data)
        return found[0]

    def open(self, method, *metadata):
        stream = self.http.get_next_available_stream_id()
        self.http.send_headers(
            stream,
            [
                (":method", "POST"),
                (":scheme", "http"),
                (":authority", "localhost"),
                (":path", f"/flotilla.v1.{method}"),
                ("content-type", "application/grpc"),
                *metadata,
            ],
        )
        return stream

    def status(self, stream):
        event = self.wait(
            lambda event: "grpc-status" in dict(getattr(event, "headers", [])) and event.stream_id == stream
        )
        return int(dict(event.headers)["grpc-status"])


@check(["rocksdb"])
def grpc_standard_deadlines_metadata_and_goaway(engine):
    with Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=2).up() as cluster:
        for node in cluster.nodes:
            client = FrameClient(node.address)
            bystander = client.open("Status/Node", ("grpc-timeout", "99999999H"))
            timeouts = {"Kv/Session": "150m", "Kv/Call": "1n", "Status/Node": "50000u", "Peer/Raft": "100m"}
            streams = [client.open(method, ("grpc-timeout", value)) for method, value in timeouts.items()]
            require([client.status(stream) for stream in streams] == [4] * 4, "expected DEADLINE_EXCEEDED")
            require(client.status(client.open("Kv/Call", ("grpc-timeout", "soon"))) == 13, "expected INTERNAL")
            last = client.open("Kv/Call", ("large", "a" * 40_000))
            require(client.status(last) == 8, "expected RESOURCE_EXHAUSTED")
            client.http.send_data(bystander, bytes(5), end_stream=True)
            require(client.status(bystander) == 0, "another call on the connection failed")
            node.process.terminate()
            goaway = client.wait(lambda event: isinstance(event, h2.events.ConnectionTerminated))
            require((goaway.error_code, goaway.last_stream_id) == (0, last), goaway)


@check(["rocksdb"])
def docs_grpc_reference_names_the_whole_api(engine):
    """A type's members must be under its own heading or in its own table row."""
    page = Path(ROOT, "docs/reference/grpc.md").read_text()
    entries = dict(re.findall(r"(?m)^\| `(\w+)` \|(.*)", page) + re.findall(r"(?ms)^### (\w+)$(.*?)(?=^#|\Z)", page))
    protos = "".join(path.read_text() for path in Path(ROOT, "Proto").rglob("*.proto"))
    members = dict.fromkeys(re.findall(r"(?m)^service (\w+)", protos), ())
    file = kv_pb2.DESCRIPTOR
    members |= {name: service.methods_by_name for name, service in file.services_by_name.items()}
    members |= {name: message.fields_by_name for name, message in file.message_types_by_name.items()}
    missing = [name for name in members if name not in entries]
    for name, own in members.items():
        missing += [f"{name}.{member}" for member in own if f"`{member}`" not in entries.get(name, "")]
    for name, enum in file.enum_types_by_name.items():
        prefix = enum.values[0].name.removesuffix("UNSPECIFIED")
        rows = {prefix + value for value in re.findall(r"(?m)^\| `(\w+)`", entries.get(name, ""))}
        missing += sorted(set(enum.values_by_name) - rows)
    require(not missing, f"docs/reference/grpc.md lacks {', '.join(missing)}")


def check_guide_snippets(cluster):
    program, names = code_blocks("docs/guides/grpc.md", "python"), {}
    program = program.replace('"certs"', repr(cluster.certs)).replace("db1:5000", cluster.endpoints)
    exec(program.replace('"admin.password"', repr(f"{cluster.certs}/admin.password")), names)
    names["channel"].close()
    require(names["users"] == {b"user:1": b"Ann"}, names["users"])
    require(60_000 < names["remaining_ms"] < 91_000, names["remaining_ms"])
    require(cluster.get("visits") == "x", "the retried append did not execute once")
    require(cluster.run("kv", "ttl", "token") == b"no expiry\n", "the TTL was not removed")


@check(["rocksdb"])
def docs_grpc_guide_runs_with_tls(engine):
    with SecureHosts(engine, shards=4).up() as cluster:
        password_file = f"{cluster.certs}/admin.password"
        Path(password_file).write_text(PASSWORD + "\n")
        cluster.run("user", "add", "admin", "--role", "admin", "--new-password-file", password_file)
        cluster.run("auth", "enable")
        check_guide_snippets(cluster)
