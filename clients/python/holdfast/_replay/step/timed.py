"""Runs a step's code under the step's own timeout."""

import asyncio
import contextvars
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Any

from ..._client.wire.transport import run_now
from .. import transactions
from ..delivery import Stepping
from ..mode import ASYNC, BLOCKING, Mode


async def call_with_timeout(mode: Mode, stepping: Stepping, function: Callable[[str], Any], key: str, seconds: int) -> Any:
    """Returns `function(key)`. After `seconds`, sets `stepping.has_timed_out` and raises `TimeoutError`."""
    running = await _in_task(function, key, seconds) if mode.is_async else _in_thread(stepping, function, key, seconds)
    if running:
        return running.result()

    stepping.has_timed_out = True
    raise TimeoutError(f"the attempt took more than {seconds} seconds")


async def _in_task(function: Callable[[str], Any], key: str, seconds: int) -> asyncio.Task[Any] | None:
    task = asyncio.create_task(ASYNC.call(function, key))
    try:
        done, _ = await asyncio.wait([task], timeout=seconds)
    finally:
        task.cancel()
    return task if done else None


def _in_thread(stepping: Stepping, function: Callable[[str], Any], key: str, seconds: int) -> Future[Any] | None:
    """Runs the code on a thread of its own, because Python cannot interrupt a thread, but can leave one behind."""
    future: Future[Any] = Future()

    def work() -> None:
        try:
            with transactions.own_thread():
                value = function(key)
                run_now(transactions.refuse_left_open(stepping.job, BLOCKING, stepping.name))
            future.set_result(value)
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=contextvars.copy_context().run, args=(work,), name="holdfast-step", daemon=True).start()
    return future if wait([future], min(seconds, threading.TIMEOUT_MAX)).done else None
