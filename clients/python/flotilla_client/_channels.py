"""All use of grpcio, and its suspension around a fork.

gRPC's threads and poller do not survive a fork, and its own fork support gives up while a call is running. So every
channel is closed before a fork, which shuts the library down. Parent and child then connect again.
"""

from __future__ import annotations

import os
import threading
import time
import weakref
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc

from . import _wire

RESPONSE_BYTES_MAX = 36 << 20
CONNECT_SECONDS = 3
# How long a fork waits for running calls before it cancels them.
FORK_CALL_SECONDS = 1.0
# How long it then waits for gRPC to shut down. A connection attempt to a silent host delays that.
FORK_SHUTDOWN_SECONDS = CONNECT_SECONDS + 2.0
# The same, if the shutdown cannot be observed, or did not happen last time because another library uses gRPC.
FORK_GRACE_SECONDS = 0.1

_OPTIONS = [
    ("grpc.max_receive_message_length", RESPONSE_BYTES_MAX),
    # Pings detect a silent host during a watch.
    ("grpc.keepalive_time_ms", 2_000),
    ("grpc.keepalive_timeout_ms", 3_000),
    ("grpc.http2.ping_timeout_ms", 3_000),
    ("grpc.http2.max_pings_without_data", 0),
    # Despite its name, this is the timeout of a connection attempt.
    ("grpc.min_reconnect_backoff_ms", CONNECT_SECONDS * 1_000),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    ("grpc.use_local_subchannel_pool", 1),
]
# How grpcio reports a call that got no connection.
_NOT_SENT = ("failed to connect to all addresses", "DNS resolution failed", "errors resolving")
# How the names of its native threads start.
_THREADS = ("grpc_", "event_engine", "timer_manager", "lifeguard", "default-executo", "resolver-execut")

# These releases keep their epoll instance after a shutdown. Parent and child would get each other's events, and crash.
if hasattr(os, "fork") and tuple(map(int, grpc.__version__.split(".")[:2])) < (1, 56):
    os.environ.setdefault("GRPC_POLL_STRATEGY", "poll")


class Failure(Exception):
    """One failed attempt. `status` is gRPC's, and `code` is the ErrorCode, or UNSPECIFIED if no host sent one."""

    def __init__(self, host: str, status: str, text: str, trailer: bytes = b"", was_sent: bool = True) -> None:
        super().__init__(f"{host}: {text} ({status})")
        self.status, self.was_sent, self.error = status, was_sent, _wire.error_in(trailer)
        self.code = _wire.enum_name("ErrorCode", self.error.code).removeprefix("ERROR_CODE_") or "UNSPECIFIED"


def _failure(host: str, error: Any) -> Failure:
    if not isinstance(error, grpc.RpcError):
        return Failure(host, "CANCELLED", "the connection was closed")
    status, text = error.code().name, error.details() or ""
    trailer = dict(error.trailing_metadata() or ()).get("grpc-status-details-bin", b"")
    return Failure(host, status, text, trailer, was_sent=not (status == "UNAVAILABLE" and text.startswith(_NOT_SENT)))


def _has_shut_down() -> bool:
    """grpcio has no API for this. It is always false outside Linux."""
    try:
        tasks = os.listdir("/proc/self/task")
        return not any(Path(f"/proc/self/task/{task}/comm").read_text("latin-1").startswith(_THREADS) for task in tasks)
    except OSError:
        return False


class _Gate:
    """Keeps threads out of gRPC while another one forks."""

    def __init__(self) -> None:
        self.condition = threading.Condition()
        self.forking: int | None = None
        self.waiting = 0
        self.was_used = False
        self.expects_shutdown = os.path.isdir("/proc/self/task")
        # The threads that are inside, each with whether it waits for a stream.
        self.inside: list[tuple[int, bool]] = []

    @contextmanager
    def entered(self, is_stream: bool = False) -> Iterator[None]:
        me = threading.get_ident()
        with self.condition:
            # A signal handler can enter a second time.
            if self.forking not in (None, me) and all(thread != me for thread, _ in self.inside):
                self.waiting += 1
                try:
                    self.condition.wait_for(lambda: self.forking is None)
                finally:
                    self.waiting -= 1
                    self.condition.notify_all()
            self.inside.append((me, is_stream))
        try:
            yield
        finally:
            with self.condition:
                self.inside.remove((me, is_stream))
                self.condition.notify_all()

    def before_fork(self) -> None:
        with self.condition:
            # Those who waited for the last fork go first, so that a series of forks starves no renewal.
            self.condition.wait_for(lambda: self.forking is None and not self.waiting)
            self.forking = threading.get_ident()
            self.condition.wait_for(lambda: all(is_stream for _, is_stream in self.inside), FORK_CALL_SECONDS)
            end = time.monotonic() + (FORK_SHUTDOWN_SECONDS if self.expects_shutdown else FORK_GRACE_SECONDS)
            while self.was_used or self.inside:
                # A thread that has just entered can still open a channel.
                for channels in list(_all_channels):
                    channels.disconnect()
                self.expects_shutdown = not self.inside and _has_shut_down()
                if self.expects_shutdown or time.monotonic() > end:
                    break
                self.condition.wait(0.002)
            self.was_used = False

    def after_fork_in_parent(self) -> None:
        with self.condition:
            self.forking = None
            self.condition.notify_all()

    def after_fork_in_child(self) -> None:
        self.condition, self.forking, self.waiting, self.inside = threading.Condition(), None, 0, []


_gate = _Gate()
_all_channels: weakref.WeakSet[Channels] = weakref.WeakSet()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_gate.before_fork, after_in_parent=_gate.after_fork_in_parent, after_in_child=_gate.after_fork_in_child
    )


@dataclass(frozen=True, repr=False)
class Security:
    ca: bytes
    key: bytes | None
    certificate: bytes | None
    metadata: tuple[tuple[str, str], ...]


@dataclass
class Stream:
    """A watch's call. It starts with the first read, and stays ended after a failure or `cancel`."""

    host: str
    request: bytes
    timeout: float | None
    is_ended: bool = False
    call: Any = None

    def cancel(self) -> None:
        self.is_ended = True
        if call := self.call:
            call.cancel()


class Channels:
    """A client's connections, which open on demand."""

    def __init__(self, security: Security | None) -> None:
        self.is_closed = False
        self._security = security
        self._metadata = security.metadata if security else ()
        self._channels: dict[str, Any] = {}
        with _gate.condition:
            _all_channels.add(self)

    def call(self, host: str, request: bytes, timeout: float) -> bytes:
        with _gate.entered():
            try:
                method = self._channel(host).unary_unary("/flotilla.v1.Kv/Call")
                if threading.current_thread() is not threading.main_thread():
                    return method(request, timeout, self._metadata)
                # If a signal handler raises during a blocking call, grpcio leaks the call and never shuts down.
                return method.future(request, timeout, self._metadata).result()
            except (grpc.RpcError, ValueError) as error:
                raise _failure(host, error) from None

    def read(self, stream: Stream) -> bytes:
        with _gate.entered(is_stream=True):
            try:
                if stream.call is None:
                    method = self._channel(stream.host).unary_stream("/flotilla.v1.Watch/Watch")
                    stream.call = method(stream.request, stream.timeout, self._metadata)
                if stream.is_ended:
                    stream.cancel()
                return next(stream.call)
            except BaseException as error:
                # After an interruption, the call cannot be read again either.
                stream.cancel()
                if isinstance(error, (grpc.RpcError, ValueError, StopIteration)):
                    raise _failure(stream.host, error) from None
                raise

    def close(self) -> None:
        with _gate.entered(), _gate.condition:
            self.is_closed = True
            self.disconnect()

    def disconnect(self) -> None:
        """Cancels all calls."""
        while self._channels:
            self._channels.popitem()[1].close()

    def _channel(self, host: str) -> Any:
        with _gate.condition:
            if self.is_closed:
                raise ValueError("the client is closed")
            if host not in self._channels:
                _gate.was_used = True
                if tls := self._security:
                    credentials = grpc.ssl_channel_credentials(tls.ca, tls.key, tls.certificate)
                    self._channels[host] = grpc.secure_channel(f"dns:///{host}", credentials, _OPTIONS)
                else:
                    self._channels[host] = grpc.insecure_channel(f"dns:///{host}", _OPTIONS)
            return self._channels[host]
