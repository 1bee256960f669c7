"""The hook through which a workflow records the client calls of its handler, so that a later run does not repeat them."""

import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from contextvars import ContextVar
from functools import cache, partial, wraps
from typing import Any, Protocol

from .._values.endings import Stopped, Suspended
from .submission import NewJob


class Recorder(Protocol):
    """The recorder of one run's client calls."""

    def is_recording(self) -> bool:
        """Returns whether a call from the current thread or task belongs to the handler, outside any step."""

    def note_branch(self, runner: threading.Thread | ThreadPoolExecutor, *work: Future[Any]) -> None:
        """Notes a thread that the handler starts, or a pool to which it has submitted work."""

    def next_name(self, verb: str, subject: str | None) -> str:
        """Returns the step name of the next call of this verb and subject."""

    def key(self, name: str) -> str: ...

    def identify(self, queue: str, job: NewJob) -> NewJob:
        """Returns a copy of the job that has its step's name, and an id that is the same in every run."""

    async def call(self, name: str, is_async: bool, send: Callable[[], Awaitable[Any]]) -> Any:
        """Returns the recorded result of the step `name`. Without a record, first awaits `send` and records its result."""


recorder: ContextVar[Recorder | None] = ContextVar("holdfast_recorder", default=None)


def current() -> Recorder | None:
    found = recorder.get()
    return found if found and found.is_recording() else None


def identified(queue: str, job: NewJob) -> NewJob:
    """Returns the job with the id under which it will be submitted."""
    return found.identify(queue, job) if not job._step and (found := current()) else job


@cache
def follow_threads() -> None:
    """Passes the recorder on to the threads that a handler starts, and to the work that it submits to a pool.

    Neither inherits context variables, and Python has no hook for them. Their calls would be repeated in every run.
    """
    start = threading.Thread.start
    submit: Callable[..., Future[Any]] = ThreadPoolExecutor.submit

    @wraps(start)
    def start_with_recorder(thread: threading.Thread) -> None:
        if found := current():
            found.note_branch(thread)
            vars(thread)["run"] = partial(_run_branch, found, thread.run)
        start(thread)

    @wraps(submit)
    def submit_with_recorder(pool: ThreadPoolExecutor, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        if not (found := current()):
            return submit(pool, function, *args, **kwargs)

        # A thread that the pool starts for this work may go on to work for other code, so the thread gets no recorder.
        future: Future[Any] = _with_recorder(None, submit, pool, partial(_with_recorder, found, function), *args, **kwargs)
        found.note_branch(pool, future)
        return future

    threading.Thread.start = start_with_recorder  # type: ignore[method-assign, assignment]
    ThreadPoolExecutor.submit = submit_with_recorder  # type: ignore[method-assign, assignment]


def _run_branch(given: Recorder, run: Callable[[], None]) -> None:
    with suppress(Suspended, Stopped):  # Python would print a traceback whenever the handler is left.
        _with_recorder(given, run)


def _with_recorder(given: Recorder | None, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    with recorder.set(given):
        return function(*args, **kwargs)
