"""Leaves a handler whose own thread or task is not inside a call, but waits for something that a suspended branch would have done."""

import asyncio
import sys
import threading
from collections.abc import Iterable
from contextlib import suppress
from types import FrameType
from typing import Any

from ..._values.endings import Suspended
from ..delivery import Actor, Delivery
from .activity import job_of


def interrupt(job: Delivery, actors: Iterable[Actor]) -> None:
    """Cancels the tasks, and raises `Suspended` in the threads that wait for an event, a queue or a future."""
    frames = sys._current_frames()
    for actor in actors:
        if isinstance(actor, asyncio.Task):
            with suppress(RuntimeError):  # The application has closed its loop.
                actor.get_loop().call_soon_threadsafe(_cancel, job, actor)
        elif actor is not job._root or job._is_in_handler:
            _wake(actor, frames)


def _cancel(job: Delivery, task: asyncio.Task[Any]) -> None:
    if task is not job._root:
        task.cancel()
    elif job._is_in_handler:  # Otherwise the task is reporting the outcome.
        task.cancel()
        # The handler's idle tasks may serve other jobs too, so they are not cancelled. The garbage collector takes those that do not.
        for other in asyncio.all_tasks():
            if job_of(other) is job:
                other._log_destroy_pending = False  # type: ignore[attr-defined]


def _wake(thread: threading.Thread, frames: dict[int, FrameType]) -> None:
    frame = frames.pop(thread.ident or 0, None) if thread.is_alive() else None  # Another thread may have the id of one that has ended.
    if not frame or frame.f_globals.get("__name__") != "threading":
        return

    names = frame.f_locals
    subject = names.get("self")
    if isinstance(subject, threading.Thread) and frame.f_code.co_name == "join":
        _wake(subject, frames)
    elif isinstance(subject, threading.Condition) and frame.f_code.co_name == "wait":
        with subject:  # Holding the lock keeps the thread in `wait`.
            if (waiter := names.get("waiter")) is not None and waiter in vars(subject)["_waiters"]:
                names["self"] = _Interrupted(subject)
                vars(subject)["_waiters"].remove(waiter)
                waiter.release()


class _Interrupted:
    """Takes the place of a condition in one frame of `Condition.wait`, which then raises at a point where it holds its lock again.

    An asynchronous exception could strike anywhere, also after the thread has left the handler.
    """

    def __init__(self, condition: Any):
        self._condition = condition

    def _acquire_restore(self, state: object) -> None:
        self._condition._acquire_restore(state)
        raise Suspended
