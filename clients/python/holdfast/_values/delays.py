"""Reads the delay of `RetryAfter` and `Snooze`, which often comes straight from the response of another service."""

import math
import re
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from email.utils import parsedate_to_datetime
from numbers import Real

from .options import Duration

DELAY_SECONDS_MAX = 7 * 86_400

# A duration, a time, or the value of a Retry-After header, which may be missing.
Delay = Duration | datetime | str | bytes | None

_NUMBER = re.compile(r"\+?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?", re.ASCII)


def read_delay(delay: object) -> int | None:
    """Returns a delay in whole seconds, rounded up and at most 7 days. Returns None if the delay is missing, unreadable or negative."""
    try:
        seconds = _seconds(delay)
    except ValueError:
        return None
    except OverflowError:  # An integer beyond the range of `float`, or a year beyond that of `datetime`.
        seconds = DELAY_SECONDS_MAX if isinstance(delay, int) and delay > 0 else math.nan
    return math.ceil(min(seconds, DELAY_SECONDS_MAX)) if seconds >= 0 else None


def _seconds(delay: object) -> float:
    if isinstance(delay, bytes):
        delay = delay.decode()
    if isinstance(delay, str):
        text = delay.strip()
        if _NUMBER.fullmatch(text):
            return float(text)
        date = parsedate_to_datetime(text)
        delay = date.replace(tzinfo=date.tzinfo or UTC)

    if isinstance(delay, datetime):
        return max((delay.astimezone(UTC) - datetime.now(UTC)).total_seconds(), 0)
    if isinstance(delay, timedelta):
        return delay.total_seconds()
    if isinstance(delay, (Real, Decimal)) and not isinstance(delay, bool):
        return float(delay)
    return math.nan
