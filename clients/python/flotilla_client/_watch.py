from __future__ import annotations

import time
from dataclasses import dataclass
from typing import Any, Literal

from . import _wire
from ._channels import Failure, Stream
from ._errors import RefusedError, UnavailableError, WatchExpiredError
from ._requests import Requests, backoff, now, refusal

_TYPES: dict[int, Literal["put", "delete", "expire"]] = {1: "put", 2: "delete", 3: "expire"}


@dataclass(frozen=True)
class Event:
    """A change of a key. Only a put of a string has a value."""

    type: Literal["put", "delete", "expire"]
    key: bytes
    value: bytes
    version: int
    """It is 0 if the same log entry changes the key again, so that a guard with it fails."""
    initial: bool = False
    """It is a current key of the listing, not a change."""
    collection: str = ""
    """The type of a changed Redis collection, such as "hash"."""


@dataclass(frozen=True)
class Update:
    """One response of a watch. Without events, it confirms the start or refreshes the token."""

    events: tuple[Event, ...]
    token: str
    """Resumes a watch after this update."""
    caught_up: bool
    """The listing has arrived, and all changes from before the watch last connected."""


class Watch:
    """An iterator of updates, from `Client.watch`. One thread iterates, and any thread may close it."""

    def __init__(self, requests: Requests, request: Any, until: float | None = None) -> None:
        self._requests, self._request, self._until = requests, request, until
        self._stream: Stream | None = None
        self._first: Update | None = None
        self._is_closed = False

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Update:
        first, self._first = self._first, None
        update = first or self._receive(None)
        if update is None:
            raise StopIteration
        return update

    def close(self) -> None:
        """Ends the iteration."""
        self._is_closed, self._first = True, None
        if stream := self._stream:
            stream.cancel()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _start(self) -> Watch:
        self._requests.host()
        self._first = self._receive(now() + self._requests.timeout)
        return self

    def _receive(self, deadline: float | None) -> Update | None:
        """None once it is closed, or has run for its time."""
        pauses = backoff()
        while not self._is_closed and (self._until is None or now() < self._until):
            if self._stream is None or self._stream.is_ended:
                try:
                    host = self._requests.host()
                except RefusedError:
                    break
                remaining = None if self._until is None else self._until - now()
                self._stream = Stream(host, self._request.SerializeToString(), remaining)
                # `close` may have seen the previous stream.
                continue
            try:
                response = _wire.WatchResponse.FromString(self._requests.channels.read(self._stream))
            except Failure as caught:
                failure = caught.with_traceback(None)
            else:
                self._request.token = response.token
                return Update(tuple(map(_event, response.events)), response.token, response.caught_up)
            if failure.status == "OUT_OF_RANGE":
                raise WatchExpiredError(str(failure))
            if error := refusal(failure):
                raise error
            if deadline is not None and now() >= deadline:
                raise UnavailableError(f"no host started the watch in time; last error: {failure}")
            # A cancellation and an expired time say nothing about the host.
            if failure.status not in ("CANCELLED", "DEADLINE_EXCEEDED"):
                self._requests.leave(self._stream.host)
            time.sleep(next(pauses))
        self.close()
        return None


def _event(event: Any) -> Event:
    return Event(_TYPES[event.type], event.key, event.value, event.version, event.initial, event.collection)
