"""The interface that the replay engine requires of a job."""

import asyncio
import hashlib
import threading
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import ContextVar
from typing import Any, Protocol, Union

from .._client.submission import NewJob
from .._values.recorded import Reading
from .._values.references import HandleMaker
from .driver import Mailbox
from .history import History
from .step_states import StepState, StepStates

# A thread or a task that runs a handler's code.
Actor = Union[threading.Thread, "asyncio.Task[Any]"]
# A function that sends one request about the job's parts.
Send = Callable[[str, dict[str, Any]], Awaitable[dict[str, Any]]]

# The step whose code is running.
_stepping: ContextVar[Stepping | None] = ContextVar("holdfast_step", default=None)


class Delivery(Protocol):
    id: str
    queue: str
    max_attempts: int | None
    timeout_seconds: int | None
    _label: str
    _claim: dict[str, Any]
    _is_workflow: bool
    _reason: str | None
    _attempt: int
    _failures: int
    _states: StepStates
    _make_handle: HandleMaker
    _is_cancelling: bool
    _is_suspended: bool
    _is_continuing: bool
    _is_in_handler: bool
    _is_left: bool
    _has_ended: bool
    _has_succeeded: bool
    _follow_ups: list[tuple[str, NewJob]]
    _root: Actor | None
    _threads: dict[threading.Thread | ThreadPoolExecutor, list[Future[Any]]]
    _orm_connections: list[Any] | None
    _is_patient: bool
    _link: tuple[Mailbox, Send] | None
    _add_parts_now: Callable[[dict[str, Any]], dict[str, Any] | None] | None
    _cached_history: History | None
    _tell: Callable[..., dict[str, Any]]
    _is_stopping: Callable[[], bool]
    _prepare: Callable[[list[tuple[str, NewJob]]], Coroutine[Any, Any, list[dict[str, Any]]]]

    @property
    def _earlier(self) -> Delivery | None: ...

    def _refuse_in_step(self, what: str) -> None: ...

    def _suspend(self) -> None: ...

    def _stop(self, reason: str) -> None: ...

    def _note_cancel(self) -> None: ...

    def _is_stalled(self) -> bool: ...


class Stepping:
    """One attempt of a step, as its code sees it."""

    def __init__(self, job: Delivery, name: str, state: StepState, is_undo: bool):
        self.job = job
        self.name = name
        self.state = state
        self.attempt = state.attempts + 1
        self.checkpoint = state.checkpoint
        self.is_undo = is_undo
        self.has_timed_out = False


def current_actor() -> Actor:
    loop = asyncio._get_running_loop()
    return (asyncio.current_task(loop) if loop else None) or threading.current_thread()


def is_last_attempt(job: Delivery) -> bool:
    """Returns whether a failure of the job would now be its last."""
    return job._failures + 1 >= (job.max_attempts or 1)


def reading_of(job: Delivery) -> Reading:
    """Returns the options for reading the result of a step or a child."""
    return Reading(has_classes=True, is_strict=True, make_handle=job._make_handle)


def key_of(job: Delivery, name: str) -> str:
    """Returns the idempotency key of a step, or of a child or follow-up."""
    owner = job._claim.get("key") or f"{job.queue}\n{job.id}"
    return hashlib.sha256(f"{owner}\n{job._claim['digest']}\n{name}".encode()).hexdigest()[:32]
