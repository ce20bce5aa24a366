from __future__ import annotations

import base64
import os
import re
import ssl
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

from . import _wire
from ._channels import Channels, Security
from ._errors import ConflictError
from ._keeper import TTL_SECONDS_MAX, TTL_SECONDS_MIN, Keeper
from ._lock import Lock
from ._registration import Registration
from ._requests import Requests, backoff, now
from ._values import Entry, Guard, Outcome, Step, encode, seconds, step_result, transaction
from ._watch import Watch

# A session must outlast it, and lasts at most 25 hours.
TIMEOUT_SECONDS_MAX = 86_400


class Client:
    """A connection to a cluster. Share it between threads; it also works in a forked child.

    Keys and values are bytes, and `str` arguments are encoded as UTF-8. Times are in seconds. Each operation tries
    one host after another until `timeout`, and executes a write at most once.

    Args:
        hosts: HOST:PORT addresses, as a list or separated by commas. Each client tries them in its own random order.
        ca_file: the cluster's CA certificate. It enables TLS.
        cert_file, key_file: a client certificate, which logs in as the user that it names.
        user, password: a login without a client certificate.
    """

    def __init__(
        self,
        hosts: str | Iterable[str],
        *,
        timeout: float = 10,
        ca_file: str | os.PathLike[str] | None = None,
        cert_file: str | os.PathLike[str] | None = None,
        key_file: str | os.PathLike[str] | None = None,
        user: str | None = None,
        password: str | None = None,
    ) -> None:
        channels = Channels(_security(ca_file, cert_file, key_file, user, password))
        self._requests = Requests(_addresses(hosts), channels, seconds("timeout", timeout, most=TIMEOUT_SECONDS_MAX))
        self._keepers: set[Keeper] = set()

    def __repr__(self) -> str:
        return f"Client({self._requests.hosts!r})"

    def close(self) -> None:
        """Releases the client's locks, closes its registrations and sessions, ends its watches and disconnects."""
        deadline = now() + self._requests.timeout
        for keeper in list(self._keepers):
            keeper._close(deadline)
        self._requests.close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def get(self, key: str | bytes) -> Entry | None:
        """Returns None if the key is absent."""
        key = encode("key", key)
        result = self._requests.send({"get": {"key": key}}).get
        return Entry(key, result.value, result.version) if result.found else None

    def put(self, key: str | bytes, value: str | bytes, ttl: float | None = None) -> int:
        """Returns the key's new version. Without `ttl`, the key does not expire. With it, this also reads the key."""
        if ttl is None:
            put = {"key": encode("key", key), "value": encode("value", value)}
            return self._requests.send({"put": put}, is_write=True).put.version
        # All writes of a transaction get one version. Reading it from an empty value keeps the response small.
        steps = [Step.put(key, b""), Step.get(key), Step.put(key, value, ttl)]
        entry = self.transact(steps).results[1]
        return entry.version if isinstance(entry, Entry) else 0

    def delete(self, key: str | bytes) -> bool:
        """Returns whether the key existed."""
        return self._requests.send({"delete": {"key": encode("key", key)}}, is_write=True).delete.existed

    def ttl(self, key: str | bytes) -> float | None:
        """Returns the remaining TTL, or None if the key is absent or does not expire."""
        result = self._requests.send(transaction([Step.get(key)], [])).transaction
        end_ms = result.steps[0].record.end_ms
        return (end_ms - result.time_ms) / 1000 if end_ms else None

    def expire(self, key: str | bytes, ttl: float | None) -> bool:
        """Sets the TTL, or removes it with None. Returns whether the key exists."""
        request = transaction([Step.expire(key, ttl)], [Guard.present(key)])
        return self._requests.send(request, is_write=True).transaction.carried_out

    def scan(self, prefix: str | bytes = b"", *, start: str | bytes = b"", end: str | bytes = b"") -> Iterator[Entry]:
        """Iterates in key order over the keys with the prefix, from `start` to before `end`. It is not one snapshot."""
        prefix = encode("prefix", prefix)
        stem = prefix.rstrip(b"\xff")
        ends = (encode("end", end), stem and stem[:-1] + bytes([stem[-1] + 1]))
        return self._pages(max(prefix, encode("start", start)), min(filter(None, ends), default=b""))

    def _pages(self, start: bytes, end: bytes) -> Iterator[Entry]:
        while not end or start < end:
            page = self._requests.send({"scan_range": {"start": start, "end": end}}).scan
            yield from (Entry(pair.key, pair.value, pair.version, pair.type) for pair in page.pairs)
            if not page.more:
                return
            start = page.pairs[-1].key + b"\0"

    def transact(self, steps: Iterable[Step], guards: Iterable[Guard] = ()) -> Outcome:
        """If all guards hold, executes all steps atomically, and otherwise none. The keys must share a `{tag}`."""
        steps = list(steps)
        request = transaction(steps, list(guards), all_or_nothing=True)
        is_write = any("read" not in step._action for step in steps)
        result = self._requests.send(request, is_write=is_write).transaction
        results = tuple(map(step_result, steps, result.steps))
        return Outcome(True, results) if result.carried_out else Outcome(False)

    def update(self, key: str | bytes, change: Callable[[bytes | None], str | bytes | None]) -> bytes | None:
        """Replaces the value with `change(value)` atomically, keeps the TTL, and returns the new value.

        None stands for an absent key. After a conflict `change` runs again, until the timeout raises `ConflictError`.
        """
        deadline, pauses = now() + self._requests.timeout, backoff()
        while True:
            # Unlike Get, it also returns the version on release 0.3.0.
            found = self._requests.send(transaction([Step.get(key)], [])).transaction.steps[0]
            exists = found.HasField("record")
            changed = change(found.record.value if exists else None)
            value = None if changed is None else encode("the result of change", changed)
            step = Step.delete(key) if value is None else Step.put(key, value, keep_ttl=True)
            # The write gets a whole timeout. Cut short, it would end with an unknown outcome.
            if self.transact([step], [Guard.version(key, found.record.version) if exists else Guard.absent(key)]):
                return value
            pause = next(pauses)
            if now() + pause >= deadline:
                raise ConflictError(f"cannot update {key!r}: others kept changing it for {self._requests.timeout} s")
            time.sleep(pause)

    def watch(self, key: str | bytes, *, prefix: bool = False, initial: bool = False, token: str = "") -> Watch:
        """Follows a key or a prefix. The watch has started when this returns, and then outlasts any outage.

        Args:
            initial: list the current keys first.
            token: resume after the update that had this token.
        """
        request = _wire.WatchRequest(key=encode("key", key), prefix=prefix, initial=initial, token=token)
        return Watch(self._requests, request)._start()

    def lock(self, name: str | bytes, ttl: float = 15, *, label: str = "", wait: float | None = None) -> Lock:
        """Waits for the lock with the key `name`. Once it waits, it outlasts outages. Waiters are not served in order.

        Args:
            ttl: how long the lock outlives a dead holder, from 1 s to 24 h.
            label: identifies the holder, in at most 512 bytes.
            wait: raise `ConflictError` after this long. With 0 it tries once.
        """
        ttl = seconds("ttl", ttl, TTL_SECONDS_MIN, TTL_SECONDS_MAX)
        lock = Lock(self._requests, self._keepers, encode("name", name), encode("label", label), ttl)
        return lock._start(None if wait is None else seconds("wait", wait, least=0))

    def register(self, key: str | bytes, value: str | bytes, ttl: float = 15) -> Registration:
        """Writes the key, and renews its TTL (1 s to 24 h). If the key expires or changes, it is written again."""
        ttl = seconds("ttl", ttl, TTL_SECONDS_MIN, TTL_SECONDS_MAX)
        return Registration(self._requests, self._keepers, encode("key", key), encode("value", value), ttl)._start()


def _addresses(hosts: str | Iterable[str]) -> list[str]:
    addresses: list[Any] = hosts.split(",") if isinstance(hosts, str) else list(hosts)
    if not addresses:
        raise ValueError("hosts is empty; give at least one HOST:PORT")
    for number, address in enumerate(addresses, 1):
        if not isinstance(address, str):
            raise TypeError(f"a host must be str, not {type(address).__name__}")
        match = re.fullmatch(r"(?:[\w.-]+|\[[0-9a-fA-F:.]+\]):([0-9]{1,5})", address.strip())
        if not match or not 0 < int(match[1]) < 65_536:
            # A URL may contain a password, which may contain a comma.
            shown = f"number {number}" if any("@" in str(each) for each in addresses) else repr(address)
            raise ValueError(f"host {shown} is not HOST:PORT, such as db1:5000 or [::1]:5000")
    return list(dict.fromkeys(address.strip() for address in addresses))


def _security(
    ca_file: str | os.PathLike[str] | None,
    cert_file: str | os.PathLike[str] | None,
    key_file: str | os.PathLike[str] | None,
    user: str | None,
    password: str | None,
) -> Security | None:
    if (cert_file is None) != (key_file is None):
        raise ValueError("give both cert_file and key_file, or neither")
    if (user is None) != (password is None):
        raise ValueError("give both user and password, or neither")
    if ca_file is None:
        if cert_file is not None or user is not None:
            raise ValueError("a login needs TLS; give ca_file")
        return None
    metadata: tuple[tuple[str, str], ...] = ()
    if user is not None and password is not None:
        try:
            login = encode("user", user) + b":" + encode("password", password)
        except UnicodeError:
            login = b""
        if not login:
            raise ValueError("user or password is not valid Unicode")
        metadata = (("authorization", "Basic " + base64.b64encode(login).decode()),)
    ca, certificate, key = _pem("ca_file", ca_file), _pem("cert_file", cert_file), _pem("key_file", key_file)
    # gRPC would report unusable files only as a failed connection.
    context, problem = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), f"ca_file {ca_file} has no PEM certificate"
    try:
        context.load_verify_locations(ca_file)
        if cert_file is not None:
            problem = f"{cert_file} and {key_file} are not a PEM certificate and its unencrypted key"
            context.load_cert_chain(cert_file, key_file, password="")
    except ssl.SSLError:
        raise ValueError(problem) from None
    return Security(ca or b"", key, certificate, metadata)


def _pem(name: str, path: str | os.PathLike[str] | None) -> bytes | None:
    if path is not None and "-----BEGIN" in str(path):
        raise ValueError(f"{name} takes a path, not the file's contents")
    # gRPC does not skip a byte order mark.
    return None if path is None else Path(path).read_bytes().replace(b"\xef\xbb\xbf", b"")
