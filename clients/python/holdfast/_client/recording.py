"""The hook through which a workflow records the client calls of its handler, so that a later run does not repeat them."""

from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Any, Protocol

from .submission import NewJob


class Recorder(Protocol):
    """The recorder of one run's client calls."""

    def is_recording(self) -> bool:
        """Returns whether a call from the current thread or task belongs to the handler, outside any step."""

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
