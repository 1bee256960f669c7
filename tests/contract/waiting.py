"""Waits for a condition, long enough for an overloaded machine."""

import time
from collections.abc import Callable

LIMIT_SECONDS = 45


def wait_for[T](what: str, condition: Callable[[], T]) -> T:
    """Returns the first true value of `condition`."""
    deadline, pause = time.monotonic() + LIMIT_SECONDS, 0.01
    while not (value := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(pause)
        pause = min(pause * 1.5, 0.1)
    return value
