from __future__ import annotations

import logging

from ._errors import FlotillaError
from ._keeper import RETRY_SECONDS, Keeper
from ._requests import now
from ._values import Step, renewal, step_result, transaction

_log = logging.getLogger("flotilla_client")


class Registration(Keeper):
    """A key that stays alive until `close`, from `Client.register`."""

    def close(self) -> None:
        """Deletes the key if it still has the registered value. If that fails, the key expires."""
        self._close()

    def __enter__(self) -> Registration:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _start(self) -> Registration:
        self._due = now() + self._ttl / 4
        self._write()
        self._spawn(self._renew)
        return self

    def _write(self) -> None:
        step = Step.put(self._key, self._value, self._ttl)
        step_result(step, self._requests.send(transaction([step], []), is_write=True).transaction.steps[0])

    def _renew(self) -> None:
        request, due, is_failing = renewal(self._key, self._value, self._ttl), self._due, False
        while not self._stopped.wait(max(due - now(), RETRY_SECONDS)):
            sent_at = now()
            try:
                # A short TTL must not pass while one silent host is asked.
                deadline = sent_at + self._ttl * (1 if is_failing else 0.5)
                if not self._requests.send(request, deadline).transaction.carried_out and not self._stopped.is_set():
                    self._write()
                due, is_failing = sent_at + self._ttl / 4, False
            except FlotillaError as error:
                if not is_failing and not self._stopped.is_set():
                    _log.warning("cannot renew the registration %r, and will keep trying: %s", self._key, error)
                due, is_failing = sent_at + min(self._ttl / 4, 1), True

    def _remove_key(self, deadline: float | None) -> None:
        # A write that is under way would put the key back.
        self._threads[0].join(self._requests.timeout)
        super()._remove_key(deadline)
