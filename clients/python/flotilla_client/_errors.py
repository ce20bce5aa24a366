class FlotillaError(Exception):
    """The base of this package's errors. Invalid arguments raise `TypeError` or `ValueError` instead."""


class UnavailableError(FlotillaError):
    """No host served the request in time. A write was not executed."""


class OutcomeUnknownError(FlotillaError):
    """A write may have been executed, or may still be. Repeating it could execute it twice."""


class RefusedError(FlotillaError):
    """The request exceeds a limit, does not fit the key, or met a full disk. A write was not executed."""


class AccessDeniedError(RefusedError):
    """The login failed, or the user lacks a permission."""


class ConflictError(FlotillaError):
    """Other clients kept changing the key, or kept holding the lock, until the time was up."""


class WatchExpiredError(FlotillaError):
    """The watch's history is gone. Discard what was derived from it, and watch again with `initial=True`."""


class LockLostError(FlotillaError):
    """The lock was lost before its `with` block ended."""
