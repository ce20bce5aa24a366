from __future__ import annotations

import os
import threading
from collections.abc import Callable
from contextlib import suppress

from ._errors import FlotillaError
from ._requests import Requests
from ._values import removal

TTL_SECONDS_MIN = 1
TTL_SECONDS_MAX = 86_400
RETRY_SECONDS = 0.1


class Keeper:
    """Keeps a key alive from background threads. It belongs to the process that created it, not to a forked child."""

    def __init__(self, requests: Requests, keepers: set[Keeper], key: bytes, value: bytes, ttl: float) -> None:
        self._requests, self._keepers, self._key, self._value, self._ttl = requests, keepers, key, value, ttl
        self._pid = os.getpid()
        self._stopped = threading.Event()
        self._threads: list[threading.Thread] = []

    @property
    def _is_inherited(self) -> bool:
        return self._pid != os.getpid()

    def _spawn(self, *works: Callable[[], None]) -> None:
        for work in works:
            self._threads.append(threading.Thread(target=work, name=f"flotilla{work.__name__}", daemon=True))
            self._threads[-1].start()
        self._keepers.add(self)

    def _stop(self) -> None:
        self._stopped.set()

    def _close(self, deadline: float | None = None) -> None:
        if self._is_inherited:
            return
        self._stop()
        try:
            self._keepers.remove(self)
        except KeyError:
            return
        self._remove_key(deadline)

    def _remove_key(self, deadline: float | None) -> None:
        # If it fails, the key expires.
        with suppress(FlotillaError):
            self._requests.send(removal(self._key, self._value), deadline, is_write=True)
