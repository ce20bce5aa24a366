"""A lock is a key with a TTL. docs/guides/watch.md defines the format that all clients share."""

from __future__ import annotations

import os
from contextlib import suppress

from . import _wire
from ._errors import ConflictError, FlotillaError, LockLostError, OutcomeUnknownError, RefusedError, UnavailableError
from ._keeper import RETRY_SECONDS, Keeper
from ._requests import Requests, now
from ._values import Guard, Step, lifetime, renewal, transaction
from ._watch import Watch

ID_BYTES = 16
LABEL_BYTES_MAX = 512
REWATCH_SECONDS = 1.0


class Lock(Keeper):
    """A held lock, from `Client.lock`. It renews its TTL until it is released or lost.

    Nothing interrupts the holder's code. Check `held`, and pass `fencing_token` to the protected resource. Leaving a
    `with` block releases the lock, and raises `LockLostError` if it was lost.
    """

    fencing_token: int
    """The key's version at the acquisition. Every later holder gets a higher one."""

    def __init__(self, requests: Requests, keepers: set[Keeper], key: bytes, label: bytes, ttl: float) -> None:
        if len(label) > LABEL_BYTES_MAX:
            raise ValueError(f"a lock's label has at most {LABEL_BYTES_MAX} bytes, not {len(label)}")
        super().__init__(requests, keepers, key, os.urandom(ID_BYTES).hex().encode() + b":" + label, ttl)
        # When the last successful acquisition or renewal was sent. The TTL cannot have started earlier.
        self._confirmed_at = float("-inf")
        self._watch: Watch | None = None
        self._was_lost: bool | None = None

    @property
    def held(self) -> bool:
        """False once the key has changed, or three quarters of the TTL have passed without a renewal."""
        if self._is_inherited:
            return False
        if now() >= self._lost_at:
            self._stopped.set()
        return not self._stopped.is_set()

    @property
    def guard(self) -> Guard:
        """Makes a transaction in the lock's slot require ownership."""
        return Guard.equal(self._key, self._value)

    def wait_until_lost(self, timeout: float | None = None) -> bool:
        """Waits until `held` is false. Returns False if the timeout, in seconds, passes first."""
        end = float("inf") if timeout is None else now() + timeout
        while self.held:
            if now() >= end:
                return False
            self._stopped.wait(min(self._lost_at, end) - now())
        return True

    def release(self) -> None:
        """Deletes the key if this holder still owns it. If that fails, the key expires."""
        if self._was_lost is None:
            self._was_lost = not self.held and not self._is_inherited
        self._close(max(self._confirmed_at + self._ttl, now() + 2))

    def __enter__(self) -> Lock:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self.release()
        if self._was_lost and kind is None:
            raise LockLostError(f"the lock {self._key!r} was lost: it was not renewed in time, or its key was changed")

    @property
    def _lost_at(self) -> float:
        return self._confirmed_at + self._ttl * 3 / 4

    def _start(self, wait: float | None) -> Lock:
        until = None if wait is None else now() + wait
        is_acquired = self._acquire()
        while not is_acquired:
            if until is not None and now() >= until:
                raise ConflictError(f"the lock {self._key!r} was not free within {wait} s")
            with suppress(FlotillaError):
                is_acquired = self._acquire_when_free(until)
            # The hosts may have no capacity for another watcher. A lasting refusal is raised here.
            if not is_acquired and (until is None or now() + RETRY_SECONDS < until):
                self._stopped.wait(RETRY_SECONDS)
                with suppress(UnavailableError, OutcomeUnknownError):
                    is_acquired = self._acquire()
        self._watch = Watch(self._requests, _wire.WatchRequest(key=self._key, initial=True))
        self._spawn(self._renew, self._observe)
        return self

    def _acquire(self) -> bool:
        """It also succeeds if an earlier attempt with an unknown outcome has."""
        put = {"value": self._value, "lifetime": lifetime(self._ttl)}
        conditions = ({"equal": self._value}, {"present": False})
        steps = [Step(self._key, {"set": {**put, "if": condition}}) for condition in conditions]
        request, deadline = transaction([*steps, Step.get(self._key)], []), now() + self._requests.timeout
        while (sent_at := now()) < deadline:
            record = self._requests.send(request, deadline, is_write=True).transaction.steps[-1].record
            if not record.end_ms or record.value.find(b":") != 2 * ID_BYTES:
                raise RefusedError(f"the key {self._key!r} exists and is not a lock; choose another name")
            if record.value != self._value:
                return False
            self._confirmed_at, self.fencing_token = sent_at, record.version
            if now() < self._lost_at:
                return True
        raise UnavailableError(f"the hosts respond too slowly for a lock with a TTL of {self._ttl} s")

    def _acquire_when_free(self, until: float | None) -> bool:
        with Watch(self._requests, _wire.WatchRequest(key=self._key), until) as watch:
            for number, update in enumerate(watch._start()):
                # The lock may have been released before the watch started.
                if (number == 0 or (update.events and update.events[-1].type != "put")) and self._acquire():
                    return True
        return False

    def _renew(self) -> None:
        request = renewal(self._key, self._value, self._ttl)
        while not self._stopped.wait(max(self._confirmed_at + self._ttl / 4 - now(), RETRY_SECONDS)) and self.held:
            sent_at = now()
            with suppress(FlotillaError):
                if not self._requests.send(request, self._lost_at).transaction.carried_out:
                    break
                if self.held:
                    self._confirmed_at = sent_at
        self._stop()

    def _observe(self) -> None:
        """Notices a loss sooner than the next renewal would."""
        while self._watch and not self._stopped.is_set():
            is_listed = False
            with self._watch as watch, suppress(FlotillaError):
                for update in watch:
                    is_listed |= bool(update.events)
                    values = {event.value for event in update.events if event.version >= self.fencing_token}
                    if values - {self._value} or update.caught_up and not is_listed:
                        self._stop()
            self._watch = Watch(self._requests, _wire.WatchRequest(key=self._key, initial=True))
            self._stopped.wait(REWATCH_SECONDS)

    def _stop(self) -> None:
        super()._stop()
        if self._watch:
            self._watch.close()
