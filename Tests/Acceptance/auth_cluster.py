"""A cluster with authentication enabled, and clients that act as its users."""

import base64
import http.client
import socket
import ssl
import subprocess
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path

import grpc
import redis

from harness import PROGRAM, Cluster, require
from managed_cluster import ManagedCluster
from public_interface import MonitoredNode
from rpc import kv_pb2

PASSWORD = "correct:horse é"


def basic(user, password=PASSWORD):
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


class RawErrors(redis.connection.DefaultParser):
    def parse_error(self, response):
        return redis.ResponseError(response)


class Redis:
    """One connection that never reconnects. Errors are returned as strings."""

    def __init__(self, cluster, identity, node=None):
        certificate, key = cluster.files(identity) or (None, None)
        self.connection = redis.SSLConnection(
            host="127.0.0.1",
            port=(node or cluster.group(100)[0]).resp_port,
            ssl_ca_certs=cluster.ca,
            ssl_certfile=certificate,
            ssl_keyfile=key,
            socket_timeout=30,
            parser_class=RawErrors,
        )

    def __call__(self, *words):
        return self.pipeline(words)[0]

    def pipeline(self, *commands):
        self.connection.send_packed_command(self.connection.pack_commands(commands))
        return [self.reply() for _ in commands]

    def reply(self):
        try:
            return self.connection.read_response()
        except redis.ResponseError as error:
            return str(error)


class AuthClients:
    """An identity is "anonymous", "node", or the user that a client certificate names."""

    @property
    def ca(self):
        return f"{self.certs}/ca.crt"

    @cached_property
    def channels(self):
        return {}

    def enable(self):
        self.run("user", "add", "admin", "--role", "admin", "--no-password")
        self.run("auth", "enable")

    def add_user(self, name, *permissions, password=None):
        self.run("role", "add", f"{name}-role", *permissions)
        source = ["--new-password-file", "/dev/stdin"] if password else ["--no-password"]
        self.run("user", "add", name, "--role", f"{name}-role", *source, "--timeout", "60",
                 stdin=f"\ufeff{password}\r\n".encode())

    def refuses(self, cause, *words, env=None):
        code, _, error = self.cli(*words, env=env)
        require(code == 1 and cause in error, f"{words}: exit {code}: {error}")

    def files(self, identity):
        if identity == "node":
            return f"{self.certs}/node.crt", f"{self.certs}/node.key"
        return () if identity == "anonymous" else self.client_certificate(identity)

    def context(self, identity):
        context = ssl.create_default_context(cafile=self.ca)
        if self.files(identity):
            context.load_cert_chain(*self.files(identity))
        return context

    def connect(self, identity, port):
        context = self.context(identity)
        context.set_alpn_protocols(["h2"])
        return context.wrap_socket(socket.create_connection(("127.0.0.1", int(port)), 30), server_hostname="127.0.0.1")

    def channel(self, identity, node):
        key = (identity, node.pid)
        if key not in self.channels:
            pems = [Path(path).read_bytes() for path in (self.ca, *reversed(self.files(identity)))]
            self.channels[key] = grpc.secure_channel(
                node.address, grpc.ssl_channel_credentials(*pems), [("grpc.initial_reconnect_backoff_ms", 100)]
            )
        return self.channels[key]

    def call(self, identity, node, method, request=b"", login=None):
        """Returns the status code's name, and the response or the error message."""
        call = self.channel(identity, node).unary_stream(method if "." in method else f"/flotilla.v1.{method}")
        try:
            return "OK", b"".join(
                call(request, timeout=30, wait_for_ready=True, metadata=login and [("authorization", login)])
            )
        except grpc.RpcError as error:
            return error.code().name, error.details()

    def kv(self, identity, node=None, login=None, **fields):
        request = kv_pb2.Request(**fields).SerializeToString()
        code, response = self.call(identity, node or self.group(100)[0], "Kv/Call", request, login)
        return code, kv_pb2.Response.FromString(response) if code == "OK" else response

    def https(self, identity, port, path, login=None, body=None):
        headers = {"Authorization": login} if login else {}
        if body:
            headers |= {
                "Origin": f"https://127.0.0.1:{port}",
                "X-Flotilla-Action": "move",
                "Content-Type": "application/json",
            }
        connection = http.client.HTTPSConnection("127.0.0.1", port, context=self.context(identity), timeout=30)
        connection.request("POST" if body else "GET", path, body, headers)
        return connection.getresponse()

    @contextmanager
    def dashboard(self):
        """Yields its port."""
        words = [
            PROGRAM,
            "dashboard",
            "--controllers",
            self.endpoints,
            "--port",
            "0",
            "--certs-dir",
            self.certs,
            "--update-interval",
            "300ms",
            "--allow-actions",
        ]
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as process:
            try:
                yield int(process.stdout.readline().rsplit(":", 1)[1])
            finally:
                process.kill()


class SecureHosts(AuthClients, ManagedCluster):
    def __init__(self, engine, hosts=1, **options):
        super().__init__(engine, hosts, secure=True, **options)


class AuthCluster(AuthClients, Cluster):
    """Hand-run nodes."""

    def __init__(self, engine, **options):
        super().__init__(
            engine, secure=True, **{"groups": (100,), "replicas": 1, "controllers": 1, "shards": 1, **options}
        )
        self.nodes = [MonitoredNode(node) for node in self.nodes]
