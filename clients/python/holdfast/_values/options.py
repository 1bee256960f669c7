"""Converts options to the types that the API takes: whole seconds, text and timestamps. The server checks their ranges."""

import math
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from numbers import Real
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

from .plain import plain

Duration = float | timedelta
Name = str | int | UUID


def normalize(options: Mapping[str, Any]) -> dict[str, Any]:
    return {name: _CONVERSIONS[name](value, name) if value is not None and name in _CONVERSIONS else value
            for name, value in options.items()}


def require_known(options: Iterable[str], known: Any, owner: str) -> None:
    """Raises `TypeError` for an option that the `TypedDict` `known` lacks."""
    if unknown := set(options) - known.__optional_keys__:
        raise TypeError(f"{owner} has no option {min(unknown)}")


def seconds(value: object, name: str) -> float:
    if isinstance(value, timedelta):
        return value.total_seconds()
    if isinstance(value, bool) or not isinstance(value, (Real, Decimal)):
        raise TypeError(f"{name} must be a number of seconds or a timedelta, not {type(value).__name__}")
    return float(value)


def whole_seconds(value: object, name: str) -> int:
    """Converts a duration to whole seconds. Rounds up, so that nothing starts or times out early."""
    if not math.isfinite(exact := seconds(value, name)):
        raise ValueError(f"{name} must be finite")
    return math.ceil(exact)


def count(value: Any, name: str) -> int:
    if isinstance(value, bool) or not isinstance(value, (Real, Decimal)):
        raise TypeError(f"{name} must be a whole number, not {type(value).__name__}")
    if not float(value).is_integer():
        raise ValueError(f"{name} must be a whole number, not {value}")
    return int(float(value))


def text(value: object, name: str) -> str:
    if isinstance(value, Enum):
        value = value.value
    if isinstance(value, str):
        return value
    if isinstance(value, bool) or not isinstance(value, (Real, Decimal, UUID)):
        raise TypeError(f"{name} must be text, a number or a UUID, not {type(value).__name__}")
    return str(value)


def _timestamp(value: object, name: str) -> str:
    if isinstance(value, datetime):
        return value.astimezone(UTC).isoformat()
    if not isinstance(value, str):
        raise TypeError(f"{name} must be a datetime or RFC 3339 text, not {type(value).__name__}")
    return value


def _zone(value: object, name: str) -> str:
    return str(value) if isinstance(value, (ZoneInfo, timezone)) else text(value, name)


def _mapping(value: object, name: str) -> Mapping[str, Any]:
    if not isinstance(value, Mapping):
        raise TypeError(f"{name} must be a dict, not {type(value).__name__}")
    return value


def _metadata(value: object, name: str) -> dict[str, str]:
    return {text(key, f"a key of {name}"): text(item, f"{name}.{key}") for key, item in _mapping(value, name).items()}


_CONVERSIONS: dict[str, Callable[[Any, str], Any]] = {
    **dict.fromkeys(("delay_seconds", "timeout_seconds", "every_seconds", "first_seconds", "max_seconds", "per_seconds"), whole_seconds),
    **dict.fromkeys(("expires_seconds", "quarantine_seconds"), whole_seconds),
    **dict.fromkeys(("max_attempts", "payload_version", "concurrency", "concurrency_per_group", "jobs"), count),
    **dict.fromkeys(("kind", "group", "unique_key", "unique_until", "source"), text),
    **dict.fromkeys(("run_at", "created"), _timestamp),
    **dict.fromkeys(("backoff", "rate", "rate_per_group"), lambda value, name: normalize(_mapping(value, name))),
    "timezone": _zone,
    "metadata": _metadata,
    "payload": plain,
}
