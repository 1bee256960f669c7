"""The steps with undos whose code is running in this process. That code may outlast its attempt and its delivery, after a timeout."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from ..mode import Mode

# The idempotency key of each running attempt. A lock could deadlock, because the garbage collector may be what ends a coroutine.
_keys: dict[object, str] = {}


def is_running(key: str) -> bool:
    return key in list(_keys.values())


def tracked(mode: Mode, function: Callable[[str], Any]) -> Callable[[str], Any]:
    """Returns a step's function whose calls `is_running` reports."""

    def call(key: str) -> Any:
        with _running(key):
            return function(key)

    async def call_async(key: str) -> Any:
        with _running(key):
            return await mode.call(function, key)

    return call_async if mode.is_async else call


@contextmanager
def _running(key: str) -> Iterator[None]:
    attempt = object()
    _keys[attempt] = key
    try:
        yield
    finally:
        del _keys[attempt]
