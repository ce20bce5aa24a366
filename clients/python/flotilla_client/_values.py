"""Entries, the parts of a transaction, and the validation of arguments."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from ._errors import RefusedError

SECONDS_MAX = 100 * 365 * 86_400


def encode(name: str, data: str | bytes) -> bytes:
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, (bytes, bytearray, memoryview)):
        return bytes(data)
    raise TypeError(f"{name} must be str or bytes, not {type(data).__name__}")


def seconds(name: str, value: float, least: float = 0.001, most: float = SECONDS_MAX) -> float:
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise TypeError(f"{name} must be a number of seconds, not {type(value).__name__}")
    if not least <= value <= most:
        raise ValueError(f"{name} must be from {least} to {most} seconds, not {value}")
    return value


def lifetime(ttl: float | None) -> dict[str, int]:
    return {} if ttl is None else {"milliseconds": round(seconds("ttl", ttl) * 1000)}


def _integer(name: str, value: int, least: int, most: int) -> int:
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{name} must be int, not {type(value).__name__}")
    if not least <= value <= most:
        raise ValueError(f"{name} must be from {least} to {most}, not {value}")
    return value


@dataclass(frozen=True)
class Entry:
    """A key with its value. The version grows with every write to the key."""

    key: bytes
    value: bytes
    version: int
    collection: str = ""
    """In a scan, the type of a Redis collection, such as "hash". Its value is empty."""


@dataclass(frozen=True)
class Guard:
    """A precondition of a transaction. Create it with one of the static methods."""

    _key: bytes
    _condition: dict[str, Any] = field(repr=False)

    @staticmethod
    def present(key: str | bytes) -> Guard:
        return Guard(encode("key", key), {"present": True})

    @staticmethod
    def absent(key: str | bytes) -> Guard:
        return Guard(encode("key", key), {"present": False})

    @staticmethod
    def equal(key: str | bytes, value: str | bytes) -> Guard:
        return Guard(encode("key", key), {"equal": encode("value", value)})

    @staticmethod
    def version(key: str | bytes, version: int) -> Guard:
        return Guard(encode("key", key), {"version": _integer("version", version, 0, 2**64 - 1)})


@dataclass(frozen=True)
class Step:
    """An operation in a transaction. Create it with one of the static methods."""

    _key: bytes
    _action: dict[str, Any] = field(repr=False)

    @staticmethod
    def get(key: str | bytes) -> Step:
        """Its result is an `Entry`, or None."""
        return Step(encode("key", key), {"read": {}})

    @staticmethod
    def put(key: str | bytes, value: str | bytes, ttl: float | None = None, *, keep_ttl: bool = False) -> Step:
        """Its result is True. It removes the key's TTL unless `ttl` or `keep_ttl` is given."""
        if keep_ttl and ttl is not None:
            raise ValueError("give ttl or keep_ttl, not both")
        lasts = {"kept": True} if keep_ttl else lifetime(ttl)
        return Step(encode("key", key), {"set": {"value": encode("value", value), "lifetime": lasts}})

    @staticmethod
    def delete(key: str | bytes) -> Step:
        """Its result is whether the key existed."""
        return Step(encode("key", key), {"delete": {}})

    @staticmethod
    def append(key: str | bytes, value: str | bytes) -> Step:
        """Its result is the new length in bytes. An absent key counts as empty."""
        return Step(encode("key", key), {"append": encode("value", value)})

    @staticmethod
    def add(key: str | bytes, amount: int) -> Step:
        """Adds to a decimal 64-bit integer. Its result is the sum. An absent key counts as 0."""
        return Step(encode("key", key), {"add": _integer("amount", amount, -(2**63), 2**63 - 1)})

    @staticmethod
    def expire(key: str | bytes, ttl: float | None) -> Step:
        """Sets the TTL, or removes it with None. The transaction fails if the key is absent."""
        return Step(encode("key", key), {"limit": {"lifetime": lifetime(ttl)}})


@dataclass(frozen=True)
class Outcome:
    """The result of a transaction. It is true if the transaction succeeded."""

    succeeded: bool
    results: tuple[Entry | int | None, ...] = ()
    """One for each step, if it succeeded."""

    def __bool__(self) -> bool:
        return self.succeeded


def transaction(steps: list[Step], guards: list[Guard], all_or_nothing: bool = False) -> dict[str, Any]:
    """The operation of a Request."""
    if not all(isinstance(step, Step) for step in steps) or not all(isinstance(guard, Guard) for guard in guards):
        raise TypeError("a transaction takes a list of Step and a list of Guard")
    return {
        "transaction": {
            "steps": [{"key": step._key, **step._action} for step in steps],
            "guards": [{"key": guard._key, "condition": guard._condition} for guard in guards],
            "all_or_nothing": all_or_nothing,
        }
    }


def renewal(key: bytes, value: bytes, ttl: float) -> dict[str, Any]:
    """Its `carried_out` says whether the key still has the value. It is idempotent, and so needs no session."""
    # The second step restores a TTL that was removed.
    steps = [Step(key, {"limit": {"lifetime": lifetime(ttl), option: True}}) for option in ("renewal", "if_endless")]
    return transaction(steps, [Guard.equal(key, value)])


def removal(key: bytes, value: bytes) -> dict[str, Any]:
    return transaction([Step(key, {"delete": {"if": {"equal": value}}})], [])


_OBSTACLES = {
    1: "the value is not a 64-bit integer",
    2: "the sum does not fit 64 bits",
    3: "the value would be too long",
}


def step_result(step: Step, result: Any) -> Entry | int | None:
    kind = result.WhichOneof("result")
    if kind == "refused":
        raise RefusedError(f"cannot change {step._key!r}: {_OBSTACLES.get(result.refused, 'the step was refused')}")
    if kind == "record":
        return Entry(step._key, result.record.value, result.record.version)
    return None if kind == "absent" else getattr(result, kind)
