"""Failover between hosts, and the sessions that make a retried write execute once."""

from __future__ import annotations

import os
import random
import time
from collections import deque
from collections.abc import Iterator, MutableSequence
from dataclasses import dataclass, field
from typing import Any

from . import _wire
from ._channels import Channels, Failure
from ._errors import AccessDeniedError, FlotillaError, OutcomeUnknownError, RefusedError, UnavailableError

# A host refuses more with a status that would leave the outcome unknown.
REQUEST_BYTES_MAX = 17 << 20
ATTEMPT_SECONDS = 2.0
BACKOFF_SECONDS_MIN = 0.01
BACKOFF_SECONDS_MAX = 0.5
# A shard keeps a limited number of sessions, and short-lived processes leave theirs behind.
SESSION_SECONDS = 60.0
# Sessions that are not closed within this time are left to expire.
CLOSE_SECONDS = 1.0
RETIRED_SESSIONS_MAX = 256

# It leaves the application's generator alone, and differs between forked processes.
_random = random.SystemRandom()


def now() -> float:
    """A monotonic time. On Linux it includes suspension, during which a lock expires."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else time.monotonic()


def backoff() -> Iterator[float]:
    pause = BACKOFF_SECONDS_MIN
    while True:
        yield _random.uniform(pause / 2, pause)
        pause = min(2 * pause, BACKOFF_SECONDS_MAX)


def refusal(failure: Failure) -> FlotillaError | None:
    """The error to raise, unless another attempt may succeed."""
    if failure.status in ("UNAUTHENTICATED", "PERMISSION_DENIED"):
        return AccessDeniedError(str(failure))
    if failure.code == "BUSY" or failure.status in ("UNAVAILABLE", "ABORTED", "DEADLINE_EXCEEDED", "CANCELLED"):
        return None
    # gRPC reports some broken connections like this.
    if failure.code == "UNSPECIFIED" and failure.status in ("INTERNAL", "UNKNOWN"):
        return None
    return RefusedError(str(failure))


def _may_have_executed(failure: Failure) -> bool:
    if failure.code == "UNSPECIFIED":
        return failure.was_sent and failure.status not in ("UNAUTHENTICATED", "PERMISSION_DENIED", "INVALID_ARGUMENT")
    return failure.code in ("OUTCOME_UNKNOWN", "ANSWER_FORGOTTEN", "INTERNAL")


@dataclass
class _Session:
    """It has one write at a time, so a stuck write delays no other thread."""

    end_ms: int
    usable_until: float
    sequence: int = 0
    token: bytes = field(default_factory=lambda: os.urandom(16))
    pid: int = field(default_factory=os.getpid)
    shards: set[int] = field(default_factory=set)


class Requests:
    _order: list[str]
    _current: str
    _pid: int

    def __init__(self, hosts: list[str], channels: Channels, timeout: float) -> None:
        self.hosts, self.channels, self.timeout = hosts, channels, timeout
        self._shuffle()
        self._idle_sessions: list[_Session] = []
        # They take no more writes, but the shards still keep them.
        self._retired_sessions: deque[_Session] = deque(maxlen=RETIRED_SESSIONS_MAX)
        self._clock_offset = 0.0

    def host(self) -> str:
        """The host to ask next."""
        if self.channels.is_closed:
            raise RefusedError("the client is closed")
        if self._pid != os.getpid():
            self._shuffle()
        return self._current

    def leave(self, host: str) -> None:
        if self._current == host:
            self._current = self._order[(self._order.index(host) + 1) % len(self._order)]

    def _shuffle(self) -> None:
        """Clients with the same list, and forked workers, spread over the hosts. So do those of a failed host."""
        self._order = _random.sample(self.hosts, len(self.hosts))
        self._current, self._pid = self._order[0], os.getpid()

    def send(self, operation: dict[str, Any], deadline: float | None = None, *, is_write: bool = False) -> Any:
        """Returns the Response. The deadline is a time of `now`, and is at most the client's timeout away."""
        deadline = min(now() + self.timeout, float("inf") if deadline is None else deadline)
        request = _wire.Request(forward=True, **operation)
        if not is_write:
            return self._attempts(request, deadline, None)
        session = self._take_session()
        try:
            response = self._attempts(request, deadline, session)
            if response.HasField("shard"):
                session.shards.add(response.shard)
            return response
        finally:
            self._idle_sessions.append(session)

    def close(self) -> None:
        """Closes the sessions that have no write in flight, and disconnects."""
        deadline = now() + min(CLOSE_SECONDS, self.timeout)
        try:
            for sessions in (self._idle_sessions, self._retired_sessions):
                while session := _pop(sessions):
                    if session.pid == os.getpid() and (time.time() + self._clock_offset) * 1000 < session.end_ms:
                        for shard in session.shards:
                            self.send({"session": session.token, "close_session": {"shard": shard}}, deadline)
        except FlotillaError:
            pass
        finally:
            self.channels.close()

    def _take_session(self) -> _Session:
        while session := _pop(self._idle_sessions):
            # With its parent's session, a forked child would get the results of the parent's writes.
            if session.pid == os.getpid() and now() < session.usable_until:
                return session
            self._retired_sessions.append(session)
        return self._new_session()

    def _new_session(self) -> _Session:
        end = time.time() + self._clock_offset + SESSION_SECONDS + self.timeout
        return _Session(end_ms=int(end * 1000), usable_until=now() + SESSION_SECONDS / 2)

    def _attempts(self, request: Any, deadline: float, session: _Session | None) -> Any:
        # A short deadline must also leave time for another host.
        patience = min(ATTEMPT_SECONDS, (deadline - now()) / min(len(self.hosts), 3))
        pauses, timeouts, is_uncertain = backoff(), 0, False
        encoded = _encode(request, session)
        if len(encoded) > REQUEST_BYTES_MAX:
            raise RefusedError(f"the request has {len(encoded)} bytes; the limit is {REQUEST_BYTES_MAX}")
        while True:
            try:
                host = self.host()
                return _wire.Response.FromString(self.channels.call(host, encoded, min(patience, deadline - now())))
            except RefusedError as closed:
                error: FlotillaError = closed
                break
            except Failure as caught:
                failure = caught
            is_uncertain |= session is not None and _may_have_executed(failure)
            if failure.code == "SESSION_EXPIRED" and session and not is_uncertain:
                # Nothing was executed, so the write can move to a session that fits the cluster's clock.
                if failure.error.log_time_ms:
                    self._clock_offset = failure.error.log_time_ms / 1000 - time.time()
                vars(session).update(vars(self._new_session()))
                encoded = _encode(request, session)
            elif refused := refusal(failure):
                error = refused
                break
            elif failure.code != "BUSY":
                self.leave(host)
            if failure.status == "DEADLINE_EXCEEDED":
                timeouts += 1
                # If every host was too slow, the request itself may be.
                patience *= 2 if timeouts % len(self.hosts) == 0 else 1
            pause = max(next(pauses), failure.error.retry_after_ms / 1000)
            if now() + pause >= deadline:
                error = UnavailableError(f"no host served the request in time; last error: {failure}")
                break
            time.sleep(pause)
        if is_uncertain:
            raise OutcomeUnknownError(f"the write may or may not have been executed: {error}")
        raise error


def _pop(sessions: MutableSequence[_Session]) -> _Session | None:
    """Another thread may take the last one at any time."""
    try:
        return sessions.pop()
    except IndexError:
        return None


def _encode(request: Any, session: _Session | None) -> bytes:
    """Gives a write the session's next number."""
    if session:
        session.sequence += 1
        request.session, request.session_end_ms = session.token, session.end_ms
        request.sequence = request.lowest_unanswered = session.sequence
    return request.SerializeToString()
