"""Detection of branches that wait for a lock or a semaphore, which another job may hold."""

import asyncio
import dis
import gc
from collections.abc import Iterator
from itertools import pairwise
from types import CodeType, FunctionType
from typing import Any

# The instructions that load `__enter__` and call it at the start of a `with` block. A built-in lock shows no frame of its own there.
# On an interpreter that lacks one of these instructions, no position matches.
_ENTERING = (dis.opmap.get("LOAD_SPECIAL"), 0, dis.opmap.get("CALL"), 0)


def coroutines_of(task: asyncio.Task[Any]) -> Iterator[Any]:
    """Yields the coroutines in which the task is suspended, the innermost last."""
    coroutine: Any = task.get_coro()
    while getattr(coroutine, "cr_frame", None):
        yield coroutine
        coroutine = coroutine.cr_await


def has_queued_task(tasks: list[asyncio.Task[Any]]) -> bool:
    """Returns whether one of a job's tasks waits for a limiter that none of these tasks holds in an `async with` block."""
    wanted = {task: limiter for task in tasks if (limiter := _awaited_limiter(task)) is not None}
    if not wanted:
        return False

    held = {id(each) for task in tasks for each in _context_managers(task) if each is not wanted.get(task)}
    return any(id(limiter) not in held for limiter in wanted.values())


def is_queued_behind(task: asyncio.Task[Any], holders: list[asyncio.Task[Any]]) -> bool:
    """Returns whether the task waits for a limiter that one of the `holders` holds in an `async with` block."""
    limiter = _awaited_limiter(task)
    return limiter is not None and any(each is limiter for holder in holders for each in _context_managers(holder))


def is_entering_block(code: CodeType, position: int) -> bool:
    """Returns whether a thread at this position is entering a `with` block, and so may be waiting for a built-in lock."""
    return tuple(code.co_code[position - 2 : position + 2]) == _ENTERING


def _awaited_limiter(task: asyncio.Task[Any]) -> object:
    frame = next((each.cr_frame for each in reversed(list(coroutines_of(task)))), None)
    if frame and frame.f_code.co_name == "acquire" and frame.f_globals.get("__name__") == "asyncio.locks":
        return frame.f_locals.get("self")
    return None


def _context_managers(task: asyncio.Task[Any]) -> Iterator[object]:
    """Yields the objects of the task's `async with` blocks.

    Only the garbage collector shows a coroutine's stack, on which each such object follows its `__aexit__`.
    """
    for coroutine in coroutines_of(task):
        for method, subject in pairwise(gc.get_referents(coroutine)):
            if type(method) is FunctionType and method.__name__ == "__aexit__":
                yield subject
