"""A client-side copy of the server's validation, for jobs that reach the server only after the caller's transaction commits."""

import re
import time
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any

from .._values.plain import encode

_DAY = 86_400
_MESSAGE_BYTES_MAX = 1 << 20
_NAME = 'letters, digits, ".", "_" and "-"'
_PART_NAME = re.compile(r"(?!\.\.?$)[\w.@+:=-]{1,128}", re.ASCII)


def check(queue: str, id: str, fields: Mapping[str, Any]) -> None:
    """Raises a `ValueError` that names the invalid field, if the server would always reject the job."""
    given = {name: value for name, value in fields.items() if value is not None and name != "payload"}

    for name, value in {**given, "queue": queue, "id": id, "kind": fields["kind"]}.items():
        if name not in _RULES:
            raise TypeError(f"a job has no option {name}")
        is_valid, rule = _RULES[name]
        if not is_valid(value):
            raise ValueError(f"{name} must be {rule}")

    if "run_at" in given and "delay_seconds" in given:
        raise ValueError("give run_at or delay_seconds, not both")
    starts_later = given.get("delay_seconds") or ("run_at" in given and _timestamp(given["run_at"]) > time.time())
    if queue.endswith(".fifo") and starts_later:
        raise ValueError("a job in a FIFO queue cannot have a run_at in the future, or delay_seconds")
    if given.get("unique_until", "ended") != "ended" and "unique_key" not in given:
        raise ValueError("unique_until needs a unique_key")
    if given.get("replace") and given.get("unique_until") != "started":
        raise ValueError('replace needs a unique_key and unique_until="started"')

    if _message_bytes(id, given, fields["payload"]) > _MESSAGE_BYTES_MAX:
        raise ValueError("payload must be less than 1 MiB of JSON, with the metadata (try: pass the key of the data instead)")


def is_part_name(name: object) -> bool:
    """Returns whether `name` can name a step, a wait, a signal or a channel."""
    return isinstance(name, str) and bool(_PART_NAME.fullmatch(name))


def check_options(options: Mapping[str, Any]) -> None:
    """Raises a `ValueError` that names the first invalid option."""
    for name, value in options.items():
        is_valid, rule = _RULES[name]
        if value is not None and not is_valid(value):
            raise ValueError(f"{name} must be {rule}")


def _matches(pattern: str) -> Callable[[Any], bool]:
    compiled = re.compile(pattern, re.ASCII)
    return lambda value: isinstance(value, str) and bool(compiled.fullmatch(value))


def _between(low: int, high: int, types: tuple[type, ...] = (int,)) -> Callable[[Any], bool]:
    return lambda value: not isinstance(value, bool) and isinstance(value, types) and low <= value <= high  # type: ignore[operator]


def _message_bytes(id: str, given: Mapping[str, Any], payload: Any) -> int:
    """Returns the size of the message that carries a job: the payload, plus the id, kind, version and metadata as attributes."""
    own = {"Holdfast.JobId": id, "Holdfast.JobKind": given["kind"], "Holdfast.PayloadVersion": str(given.get("payload_version", 1))}
    attributes = {**own, **given.get("metadata", {})}
    return len(encode(payload)) + sum(len(f"{name}String{text}".encode()) for name, text in attributes.items())


def _timestamp(text: str) -> float:
    try:
        moment = datetime.fromisoformat(re.sub("[Zz]$", "+00:00", text))
    except ValueError:  # Databases accept more time formats, such as zone names. For such a format, use only the date.
        moment = datetime.fromisoformat(text[:10])
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()


def _is_near(run_at: Any) -> bool:
    if not _matches(r"\d{4}-\d\d-\d\d([Tt ]([01]?\d|2[0-4]):[0-5]\d[\w:./+ -]*)?")(run_at):
        return False
    try:
        return 0 <= _timestamp(run_at) <= time.time() + 400 * _DAY
    except ValueError:
        return False


def _is_backoff(backoff: Any) -> bool:
    if not isinstance(backoff, Mapping):
        return False
    given = {name: value for name, value in backoff.items() if value is not None}
    wait = _between(0, 7 * _DAY)
    numbers = (int, float)
    rules = {"first_seconds": wait, "max_seconds": wait, "factor": _between(1, 100, numbers), "jitter": _between(0, 1, numbers)}
    are_valid = all(name in rules and rules[name](value) for name, value in given.items())
    return are_valid and bool(given.get("first_seconds", 0) <= given.get("max_seconds", 7 * _DAY))


def _is_attribute_name(name: Any) -> bool:
    pattern = r"(?!Holdfast\.|(?i:aws|amazon)\.)[\w-]+(\.[\w-]+)*"
    return isinstance(name, str) and bool(re.fullmatch(pattern, name)) and len(name.encode()) <= 256


def _is_metadata(metadata: Mapping[str, Any]) -> bool:
    is_text = _matches(r"[^\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]+")
    return len(metadata) <= 7 and all(_is_attribute_name(name) and is_text(text) for name, text in metadata.items())


_RULES: dict[str, tuple[Callable[[Any], bool], str]] = {
    "queue": (_matches(r"[\w-]{1,80}|[\w-]{1,75}\.fifo"), 'a name of 1 to 80 letters, digits, "_" and "-", which may end in ".fifo"'),
    "id": (_matches(r"(?!\.\.?$)[\w.-]{1,128}"), f'1 to 128 {_NAME}, such as "export-42"'),
    "kind": (_matches(r"(?!\.\.?$)[\w.-]{1,64}"), f'1 to 64 {_NAME}, such as "export"'),
    "payload_version": (_between(0, 2**32 - 1), "a whole number, such as 2"),
    "max_attempts": (_between(1, 1000), "a whole number from 1 to 1000"),
    "timeout_seconds": (_between(1, 30 * _DAY), "from 1 second to 30 days"),
    "expires_seconds": (_between(1, 400 * _DAY), "from 1 second to 400 days"),
    "delay_seconds": (_between(0, 400 * _DAY), "from 0 seconds to 400 days"),
    "run_at": (_is_near, "a datetime or a time in RFC 3339, at most 400 days ahead"),
    "group": (_matches(r"[!-~]{1,128}"), "1 to 128 ASCII letters, digits and punctuation marks"),
    "unique_key": (lambda key: isinstance(key, str) and 1 <= len(key.encode()) <= 256, "a text of 1 to 256 bytes"),
    "unique_until": (_matches("ended|started|failed"), '"ended", "started" or "failed"'),
    "replace": (lambda value: isinstance(value, bool), "True or False"),
    "backoff": (_is_backoff, "a dict of first_seconds <= max_seconds <= 7 days, factor from 1 to 100, and jitter from 0 to 1"),
    "metadata": (_is_metadata, f"up to 7 texts that are not empty, with names of {_NAME} that are not reserved"),
    "source": (_matches(r"[\w.-]{1,64}"), f"1 to 64 {_NAME}"),
    "created": (_is_near, "a time in RFC 3339"),
}
