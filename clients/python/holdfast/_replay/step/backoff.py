"""The delay before the next attempt of a step, by the server's rule for the attempts of a job."""

import math
import random
from collections.abc import Mapping
from typing import Any

_DEFAULTS = {"first_seconds": 5, "factor": 2, "jitter": 0.5}
_DEFAULT_MAX_SECONDS = 900


def delay_seconds(backoff: Mapping[str, Any] | None, failures: int) -> int:
    """Returns the delay after `failures` failed attempts, which count from 1."""
    rule = {**_DEFAULTS, **{name: value for name, value in (backoff or {}).items() if value is not None}}
    seconds = rule["first_seconds"]
    ceiling = rule.get("max_seconds", max(seconds, _DEFAULT_MAX_SECONDS))

    for _ in range(failures - 1):  # A power could overflow.
        seconds = min(seconds * rule["factor"], ceiling)

    longest: int = math.floor(min(seconds, ceiling))
    return longest - random.randint(0, math.floor(longest * rule["jitter"]))
