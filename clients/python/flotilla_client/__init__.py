"""A client for Flotilla, a sharded linearizable key-value store. Start with `Client`."""

from ._client import Client
from ._errors import (
    AccessDeniedError,
    ConflictError,
    FlotillaError,
    LockLostError,
    OutcomeUnknownError,
    RefusedError,
    UnavailableError,
    WatchExpiredError,
)
from ._lock import Lock
from ._registration import Registration
from ._values import Entry, Guard, Outcome, Step
from ._watch import Event, Update, Watch

__all__ = [
    "AccessDeniedError",
    "Client",
    "ConflictError",
    "Entry",
    "Event",
    "FlotillaError",
    "Guard",
    "Lock",
    "LockLostError",
    "Outcome",
    "OutcomeUnknownError",
    "RefusedError",
    "Registration",
    "Step",
    "UnavailableError",
    "Update",
    "Watch",
    "WatchExpiredError",
]
