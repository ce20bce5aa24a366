"""An S3 server on loopback, behind a proxy with the restrictions of real buckets."""

import contextlib
import hashlib
import http.client
import http.server
import shutil
import subprocess
import sys
import threading
from pathlib import Path

from harness import ROOT, Unsupported, free_ports, wait_for

MOTO = Path(ROOT, ".build-moto")
SECRET = "secret-of-the-test-bucket"


def s3_environment(port):
    """The _FILE variables are cleared because a developer's own would take precedence."""
    values = {
        "AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}",
        "AWS_ACCESS_KEY_ID": "test-key-id",
        "AWS_SECRET_ACCESS_KEY": SECRET,
        "AWS_SESSION_TOKEN": "",
    }
    return values | {f"{name}_FILE": "" for name in values}


def s3_request(port, method, path):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        try:
            # moto checks no signature, but refuses anonymous access to an existing object.
            connection.request(method, path, headers={"Authorization": "AWS test-key-id:unchecked"})
        except ConnectionRefusedError:
            return None
        return connection.getresponse().read().decode()


@contextlib.contextmanager
def s3_server():
    """Yields the port of a server with the bucket `backups`."""
    if not MOTO.exists() or not shutil.which("rclone"):
        raise Unsupported("moto or rclone isn't installed; run scripts/bootstrap --test")
    [port] = free_ports(1)
    command = [sys.executable, "-m", "moto.server", "--host", "127.0.0.1", "--port", str(port)]
    environment = {"PYTHONPATH": str(MOTO), "AWS_EC2_METADATA_DISABLED": "true"}
    with subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            wait_for("the S3 server", lambda: s3_request(port, "PUT", "/backups") is not None)
            yield port
        finally:
            server.kill()


class StrictHandler(http.server.BaseHTTPRequestHandler):
    """A versioned bucket with KMS encryption, for a user without GetObjectVersion."""

    protocol_version = "HTTP/1.1"

    def relay(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.command == "PUT" and "chunk" in self.path:
            self.server.before_chunk(self.connection)
        if "versionId=" in self.path:
            status, headers, data = 403, [("Content-Length", "0")], b""
        else:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.origin, timeout=60)) as origin:
                origin.request(self.command, self.path, body, {k: v for k, v in self.headers.items() if k != "Expect"})
                response = origin.getresponse()
                status, headers, data = response.status, response.getheaders(), response.read()
        self.send_response_only(status)
        for name, value in [*headers, ("x-amz-version-id", "1")]:
            other = f'"{hashlib.sha256(value.encode()).hexdigest()[:32]}"'
            self.send_header(name, other if name.lower() == "etag" else value)
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_PUT = do_HEAD = do_POST = do_DELETE = relay  # noqa: N815

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def strict_s3_server():
    """Yields the proxy. Its `before_chunk` runs when a chunk is uploaded, and `origin` is the port behind it."""
    with s3_server() as port, http.server.ThreadingHTTPServer(("127.0.0.1", 0), StrictHandler) as proxy:
        proxy.origin, proxy.before_chunk, proxy.handle_error = port, lambda connection: None, lambda *_: None
        proxy.socket.listen(64)
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
