"""A small Flotilla client: TLS, login, exactly-once retries, TTLs and scans.

Run it to write and read a few keys under `example/`. docs/guides/grpc.md shows how to generate the messages.
"""

import argparse
import base64
import os
import sys
import time
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

import grpc
from flotilla.v1 import kv_pb2 as kv
from google.protobuf.any_pb2 import Any as AnyMessage
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet

# gRPC's default of 4 MiB is less than the largest value.
RESPONSE_BYTES_MAX = 36 << 20
ATTEMPT_SECONDS = 3.0
SESSION_SECONDS = 600
# The number of the field `details` in google.rpc.Status.
STATUS_DETAILS = 3

RETRYABLE = {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.ABORTED, grpc.StatusCode.DEADLINE_EXCEEDED}
DENIED = {grpc.StatusCode.UNAUTHENTICATED, grpc.StatusCode.PERMISSION_DENIED}
# UNSPECIFIED stands for a failure without a response from a node.
MAYBE_EXECUTED = {
    kv.ERROR_CODE_UNSPECIFIED,
    kv.ERROR_CODE_OUTCOME_UNKNOWN,
    kv.ERROR_CODE_SESSION_EXPIRED,
    kv.ERROR_CODE_ANSWER_FORGOTTEN,
    kv.ERROR_CODE_INTERNAL,
}


class RequestFailed(Exception):
    """The last attempt's failure. If `maybe_executed` is set, a write may have taken effect nevertheless."""

    def __init__(self, failure: grpc.RpcError, maybe_executed: bool) -> None:
        super().__init__(f"{failure.code().name}: {failure.details()}")
        self.error = error_detail(failure)
        self.maybe_executed = maybe_executed


def error_detail(failure: grpc.RpcError) -> kv.Error:
    """The Error of a failed call, or an empty one. The package grpcio-status can decode the trailer too."""
    status = dict(failure.trailing_metadata() or ()).get("grpc-status-details-bin", b"")
    error = kv.Error()
    for field in UnknownFieldSet(Empty.FromString(status)):
        if field.field_number == STATUS_DETAILS:
            AnyMessage.FromString(field.data).Unpack(error)
    return error


def credentials(certs: Path, user: str, password: str | None = None) -> grpc.ChannelCredentials:
    """Trusts ca.crt, and logs in with the password or else with the user's certificate."""
    ca = (certs / "ca.crt").read_bytes()
    if password is None:
        key, chain = ((certs / f"client.{user}.{suffix}").read_bytes() for suffix in ("key", "crt"))
        return grpc.ssl_channel_credentials(ca, key, chain)
    header = ("authorization", "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode())
    login = grpc.metadata_call_credentials(lambda _, send: send((header,), None))
    return grpc.composite_channel_credentials(grpc.ssl_channel_credentials(ca), login)


def prefix_end(prefix: bytes) -> bytes:
    """The first key after all keys with the prefix; empty if there is none."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else b""


class Client:
    """Sends one request at a time to a controller node, which forwards it. Not thread-safe."""

    def __init__(self, controllers: Sequence[str], tls: grpc.ChannelCredentials, timeout: float = 10.0) -> None:
        options = [("grpc.max_receive_message_length", RESPONSE_BYTES_MAX)]
        self._channels = deque(grpc.secure_channel(address, tls, options) for address in controllers)
        self._timeout = timeout
        self._open_session()

    def close(self) -> None:
        for channel in self._channels:
            channel.close()

    def get(self, key: bytes) -> bytes | None:
        result = self._send(kv.Request(get=kv.Get(key=key))).get
        return result.value if result.found else None

    def put(self, key: bytes, value: bytes, ttl_ms: int | None = None) -> None:
        # Put has no TTL field, so this is a transaction of one step.
        step = kv.KeyStep(key=key, set=kv.SetKey(value=value, lifetime=kv.KeyLifetime(milliseconds=ttl_ms)))
        self._write(kv.Request(transaction=kv.Transaction(steps=[step])))

    def append(self, key: bytes, value: bytes) -> int:
        """Returns the new length in bytes."""
        return self._write(kv.Request(append=kv.Append(key=key, value=value))).append.length

    def ttl_ms(self, key: bytes) -> int | None:
        """None if the key is absent or has no TTL."""
        step = kv.KeyStep(key=key, read=kv.ReadKey())
        result = self._send(kv.Request(transaction=kv.Transaction(steps=[step]))).transaction
        expiry = result.steps[0].record.end_ms
        return expiry - result.time_ms if expiry else None

    def scan(self, prefix: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Keys and values in key order. The scan is not one snapshot."""
        scan = kv.ScanRange(start=prefix, end=prefix_end(prefix))
        while True:
            page = self._send(kv.Request(scan_range=scan)).scan
            yield from ((pair.key, pair.value) for pair in page.pairs)
            if not page.more:
                return
            scan.start = page.pairs[-1].key + b"\0"

    def _open_session(self) -> None:
        self._session = os.urandom(16)
        self._session_end = time.time() + self._timeout + SESSION_SECONDS
        self._sequence = 0

    def _write(self, request: kv.Request) -> kv.Response:
        """Numbers the write, so that the shard recognizes its retries."""
        # Renewing early leaves a margin for clock skew.
        if time.time() + self._timeout + SESSION_SECONDS / 2 > self._session_end:
            self._open_session()
        self._sequence += 1
        request.session = self._session
        request.session_end_ms = int(self._session_end * 1000)
        request.sequence = request.lowest_unanswered = self._sequence
        return self._send(request)

    def _send(self, request: kv.Request) -> kv.Response:
        request.forward = True
        return self._call("Kv/Call", request, kv.Response)

    def _call(self, method: str, request: Any, response_type: Any) -> Any:
        """Sends the unchanged request to one node after another until the timeout."""
        deadline = time.monotonic() + self._timeout
        backoff, maybe_executed = 0.02, False
        while True:
            call = self._channels[0].unary_unary(f"/flotilla.v1.{method}")
            try:
                timeout = min(ATTEMPT_SECONDS, deadline - time.monotonic())
                return response_type.FromString(call(request.SerializeToString(), timeout=timeout))
            except grpc.RpcError as failure:
                error = error_detail(failure)
                maybe_executed |= error.code in MAYBE_EXECUTED and failure.code() not in DENIED
                pause = max(backoff, error.retry_after_ms / 1000)
                retryable = failure.code() in RETRYABLE or error.code == kv.ERROR_CODE_BUSY
                if not retryable or time.monotonic() + pause >= deadline:
                    raise RequestFailed(failure, maybe_executed) from failure
            self._channels.rotate(-1)
            time.sleep(pause)
            backoff = min(2 * backoff, 1.0)


def tour(client: Client) -> None:
    client.put(b"example/city", b"Lisbon")
    client.append(b"example/city", b", Portugal")
    client.put(b"example/token", b"abc123", ttl_ms=90_000)
    for key, value in client.scan(b"example/"):
        ttl = client.ttl_ms(key)
        suffix = "" if ttl is None else f" (expires in {ttl / 1000:.0f} s)"
        print((key + b" = " + value).decode(errors="backslashreplace") + suffix)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("controllers", help="the controllers' addresses, HOST:PORT,…")
    parser.add_argument("--certs-dir", type=Path, required=True, help="holds ca.crt and the client certificates")
    parser.add_argument("--user", default="admin", help="the user (default: admin)")
    parser.add_argument("--password-file", type=Path, help="log in with this file's first line, not a certificate")
    options = parser.parse_args()
    try:
        password = options.password_file.read_text("utf-8-sig").partition("\n")[0] if options.password_file else None
        tls = credentials(options.certs_dir, options.user, password)
        with closing(Client(options.controllers.split(","), tls)) as client:
            tour(client)
    except (OSError, RequestFailed) as error:
        sys.exit(f"{parser.prog}: {error}")


if __name__ == "__main__":
    main()
