"""The report that ends an attempt, made from what its handler returned or raised."""

from __future__ import annotations

import math
import re
from typing import Any, NamedTuple

from ._endpoint import encode
from ._stack import details_of, message_of
from ._values import plain
from .job import Permanent, RetryAfter, Snooze, Unsupported

DELAY_SECONDS_MAX = 7 * 86_400
OUTPUT_BYTES_MAX = 16 * 1024


class Outcome(NamedTuple):
    step: str
    fields: dict[str, Any]
    # The fields that an older server would refuse.
    details: dict[str, str] | None = None

    @property
    def is_transient_failure(self) -> bool:
        return self.fields.get("class") == "transient"


def failure(failure_class: str, code: object, message: object = "", **fields: Any) -> Outcome:
    details = details_of(message) if isinstance(message, BaseException) else None
    return Outcome("fail", {"class": failure_class, "code": word(code), "message": message_of(message), **fields}, details)


def of_error(error: BaseException) -> Outcome:
    if isinstance(error, Permanent):
        return failure("permanent", getattr(error, "code", type(error).__name__), error)
    if isinstance(error, Unsupported):
        return failure("unsupported", "unsupported", error)
    if not isinstance(error, (RetryAfter, Snooze)):
        return failure("transient", type(error).__name__, error)
    seconds = _delay(error)
    if seconds is None:
        return failure("permanent", "invalid_delay", f"{type(error).__name__} takes up to {DELAY_SECONDS_MAX} seconds (7 days)")
    if isinstance(error, Snooze):
        return Outcome("snooze", {"seconds": seconds})
    return failure("transient", "retry_after", error, retry_after_seconds=seconds)


def checked_output(value: object, code_if_large: str = "invalid_output") -> Any:
    """Returns a copy of a handler's return value as plain JSON data. Another attempt would not mend a bad one."""
    try:
        output = plain(value, "output")
        data = encode(output)
    except (TypeError, ValueError, RecursionError) as error:
        raise Permanent("invalid_output", f"the output is not JSON: {error}") from error
    if len(data) > OUTPUT_BYTES_MAX:
        raise Permanent(code_if_large, f"the output has {len(data)} bytes, and the limit is {OUTPUT_BYTES_MAX}; return a link to it")
    return output


def word(text: object) -> str:
    return re.sub(r"[^A-Za-z0-9._-]", "_", str(text)).strip(".")[:64] or "error"


def _delay(error: RetryAfter | Snooze) -> int | None:
    try:
        return math.ceil(max(error.seconds, 0)) if error.seconds <= DELAY_SECONDS_MAX else None
    except (TypeError, AttributeError):
        return None
