"""The two ways in which a handler waits: blocking its thread, or awaiting on its event loop. Steps are written once for both."""

import asyncio
import inspect
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import Any

from .._values.endings import Permanent


class Event:
    """A one-shot event that wakes one caller from any thread. Lighter than a `Future`, because every step needs an event."""

    def __init__(self) -> None:
        self._work: SimpleQueue[Callable[[], object] | None] = SimpleQueue()

    def set(self) -> None:
        self._work.put(None)

    def lend(self, work: Callable[[], object]) -> None:
        """Has the waiting thread call `work`, and then wait on."""
        self._work.put(work)

    async def wait(self) -> None:
        while work := self._work.get():
            work()


class AsyncEvent(Event):
    def __init__(self) -> None:
        self._future = asyncio.get_running_loop().create_future()

    def set(self) -> None:
        with suppress(RuntimeError):  # The application has closed its loop.
            self._future.get_loop().call_soon_threadsafe(self._resolve)

    def _resolve(self) -> None:
        if not self._future.cancelled():
            self._future.set_result(None)

    async def wait(self) -> None:
        await self._future


class Mode:
    """The blocking mode. Its coroutines never suspend, so `run_now` can run the code that uses this mode."""

    is_async = False
    event = Event

    async def call(self, function: Callable[[str], Any], key: str) -> Any:
        return function(key)

    def check_result(self, value: object) -> None:
        if inspect.iscoroutine(value):
            value.close()
            raise Permanent("async_handler", "its function returned a coroutine (try: await steps.run_async in an async handler)")

    async def give_way(self) -> None:
        """Yields to code that was started concurrently with the caller. Does nothing in the blocking mode."""


class AsyncMode(Mode):
    is_async = True
    event = AsyncEvent

    async def call(self, function: Callable[[str], Any], key: str) -> Any:
        value = function(key)
        return await value if inspect.isawaitable(value) else value

    async def give_way(self) -> None:
        await asyncio.sleep(0)


BLOCKING = Mode()
ASYNC = AsyncMode()
