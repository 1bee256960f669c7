"""The `Job` object that a handler receives."""

import copy
import inspect
import secrets
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import datetime
from typing import Any, NamedTuple, NoReturn, Unpack

from .._client.errors import HoldfastError
from .._client.running import running_job
from .._client.submission import JobOptions, NewJob
from .._client.wire.transport import run_now
from .._values.endings import Permanent, Stopped, Suspended, in_seconds
from .._values.options import Duration, Name
from .._values.references import HandleMaker, without_client
from .._values.stack import shorten
from .delivery import Actor, Send, Stepping, _stepping
from .driver import Mailbox
from .history import History
from .mode import Mode
from .step_states import StepStates
from .steps import Steps
from .thresholds import QUIET_SECONDS

_Tell = Callable[..., Awaitable[dict[str, Any]]]


class Saved(NamedTuple):
    """The hexadecimal SHA-256 and the size of a result."""

    sha256: str
    size: int


class Job:
    """One attempt at a job."""

    # Converts `(queue, job)` pairs to request entries, passing them through the submit middleware.
    _prepare: Callable[[list[tuple[str, NewJob]]], Coroutine[Any, Any, list[dict[str, Any]]]]
    _is_workflow = _is_suspended = _is_continuing = False
    _is_in_handler = _has_ended = _has_succeeded = False
    _is_left = False  # Whether the engine is ending the handler.
    _steps: Steps | None = None
    # The mailbox of the worker's event loop, and the function that sends requests from that loop.
    _link: tuple[Mailbox, Send] | None = None
    # Tries to add parts from the calling thread. Returns None if the request must go through `_link`.
    _add_parts_now: Callable[[dict[str, Any]], dict[str, Any] | None] | None = None
    _cached_history: History | None = None  # The parts as of an earlier delivery to this worker.
    _root: Actor | None = None  # The handler's own thread or task.
    _orm_connections: list[Any] | None = None  # Django's connections on the ORM thread of an async attempt.
    # A workflow that reruns within one delivery has a separate `Job` for each run, because branches of earlier runs may
    # still be alive.
    _earlier: Job | None = None
    _later: Job | None = None
    _is_patient = False  # Whether a run has been suspended too early, so that the next gives its busy code more time.
    _read_signals: Sequence[str] = ()

    def __init__(self, claim: dict[str, Any], tell: Callable[..., dict[str, Any]], lease_seconds: int = 30):
        self.id: str = claim["id"]
        self.queue: str = claim["queue"]
        self.kind: str | None = claim["kind"]
        self._label = f"{self.queue}/{self.id}"
        self.key: str = claim.get("key") or self._label  # An idempotency key for calls to other services.
        self._attempt: int = claim["attempt"]

        # Crashes count as attempts, but not towards `max_attempts`.
        self._failures: int = claim.get("failures", 0)
        self.max_attempts: int | None = claim.get("max_attempts")  # None for a message that was not submitted as a job.
        self.payload: Any = claim.get("payload", claim.get("body"))
        self.payload_version: int = claim.get("payload_version", 1)
        self.group: str | None = claim.get("group")
        self.metadata: dict[str, str] = claim.get("metadata") or {}
        self.timeout_seconds: int | None = claim.get("timeout_seconds")
        self._last_checkpoint: str | None = claim.get("checkpoint")
        self._states = StepStates(claim)
        self._is_cancelling = bool(claim.get("cancelling"))
        self._make_handle: HandleMaker = without_client

        self._claim = claim
        self._tell = tell
        self._lease_seconds = lease_seconds
        self._tell_async: _Tell | None = None
        self._on_progress: Callable[[dict[str, Any]], None] | None = None
        self._is_stopping: Callable[[], bool] = lambda: False
        self._stopped = threading.Event()
        self._reason: str | None = None
        self._result: dict[str, Any] | None = None
        self._follow_ups: list[tuple[str, NewJob]] = []
        # The threads that the handler has started, and the pools to which it has submitted work, with the futures of that work.
        self._threads: dict[threading.Thread | ThreadPoolExecutor, list[Future[Any]]] = {}

    @property
    def attempt(self) -> int:
        """The number of this attempt, from 1. Inside a step of a workflow, the number of the step's attempt."""
        return step.attempt if (step := self._own_step()) else self._attempt

    @property
    def last_checkpoint(self) -> str | None:
        """The last checkpoint of an earlier attempt. Inside a step of a workflow, the step's own."""
        return step.checkpoint if (step := self._own_step()) else self._last_checkpoint

    @property
    def stopping(self) -> bool:
        """Whether the worker is shutting down. The handler then has `stop_seconds` to finish, or to checkpoint and raise `Snooze(0)`."""
        return self._is_stopping()

    @property
    def scheduled_at(self) -> datetime | None:
        """The UTC time of the schedule tick that submitted the job, however late the job runs. None for other jobs."""
        return self._time("scheduled_at")

    @property
    def created(self) -> datetime | None:
        """The UTC time at which the job was created. None for a message that was not submitted as a job."""
        return self._time("created")

    @property
    def run_at(self) -> datetime | None:
        """The UTC time that the job was submitted to start at, or None if the submission had no `run_at`."""
        return self._time("run_at")

    @property
    def expires_at(self) -> datetime | None:
        """The UTC time after which no attempt starts, or None if the job has no `expires_seconds`."""
        return self._time("expires_at")

    @property
    def parent(self) -> dict[str, str] | None:
        """The `queue` and `id` of the job whose `gather` created this job, or None."""
        return self._claim.get("parent")

    @property
    def steps(self) -> Steps:
        """The job's durable steps: `run`, `gather`, `sleep`, `signal`, `receive`, `select` and `rollback`. Only a workflow has steps."""
        if not self._steps:
            self._reject_in_hook("steps")
            vars(self).setdefault("_steps", Steps(self))  # Two threads may race here, and must get the same object.
        assert self._steps
        return self._steps

    def effect(self, key: str, *, probe: Callable[[str], Any], run: Callable[[str], Any],
               publish: Callable[[str, str], Any] | None = None) -> str:
        """Produces the job's result unless an earlier attempt already did, and returns the result's key.

        `probe(key)` returns whether the result exists. `run(place)` writes the result to a temporary location, and `publish(place, key)`
        moves it to `key`. Without `publish`, `run` receives `key` itself. `probe` and `run` may return `Saved` to record a checksum.
        """
        return run_now(self._effect(self._tell_now, _call_now, key, probe, run, publish))

    async def effect_async(self, key: str, *, probe: Callable[[str], Any], run: Callable[[str], Any],
                           publish: Callable[[str, str], Any] | None = None) -> str:
        """Works like `effect`, for an async handler. Each of the three functions may be async."""
        return await self._effect(self._tell_async or self._tell_now, _call_async, key, probe, run, publish)

    def checkpoint(self, text: str) -> None:
        """Saves up to 1 KiB of state, which the next attempt receives as `last_checkpoint`. A workflow's step has its own."""
        run_now(self._checkpoint(self._tell_now, text))

    async def checkpoint_async(self, text: str) -> None:
        """Works like `checkpoint`, for an async handler."""
        await self._checkpoint(self._tell_async or self._tell_now, text)

    def progress(self, done: int | None = None, total: int | None = None, text: str | None = None) -> None:
        """Reports the job's progress without blocking. The latest value is sent once a second. `text` is truncated to 256 bytes."""
        self.check()
        if any(count is not None and (count != int(count) or not 0 <= count < 2**53) for count in (done, total)):
            raise ValueError("done and total must be whole numbers from 0, such as progress(3, 10)")

        values: dict[str, Any] = {name: int(count) for name, count in (("done", done), ("total", total)) if count is not None}
        if text is not None:
            values["text"] = shorten(text)
        if self._on_progress:
            self._on_progress(values)

    def follow_up(self, kind: str | NewJob, payload: Any = None, *, id: Name | None = None, queue: str | None = None,
                  **options: Unpack[JobOptions]) -> str:
        """Adds a job that is submitted atomically with this job's success, or not at all. Returns the new job's id.

        Without `queue`, a job from `task.new_job` goes to its task's queue, and any other job goes to this job's queue.
        """
        if isinstance(kind, NewJob) and (payload is not None or id is not None or options):
            raise TypeError("a NewJob has its own payload, id and options")
        self._reject_in_hook("follow-ups")
        self._refuse_in_step("a follow-up")
        if self._is_continuing:
            raise Suspended

        given = kind if isinstance(kind, NewJob) else NewJob(kind, payload, id=id, **options)
        if given.options.get("replace"):
            raise Permanent("invalid_follow_up", "a follow-up cannot have replace (try: submit the job, or pass replace=False)")
        try:
            job = given._encoded()
        except (TypeError, ValueError) as error:
            raise Permanent("invalid_follow_up", f"the payload of jobs[{len(self._follow_ups)}] is not JSON: {error}") from error

        self._follow_ups.append((queue or given._queue or self.queue, job))
        return job.id

    def continue_with(self, payload: Any = None, **options: Unpack[JobOptions]) -> NoReturn:
        """Leaves the handler as a wait does, and starts the workflow over with this payload. The job keeps the options that are not given.
        """
        self._reject_in_hook("follow-ups")
        if not self._is_workflow:
            raise Permanent("invalid_follow_up", "only a workflow can continue its job (try: use worker.workflow)")

        options.setdefault("payload_version", self.payload_version)
        self.follow_up(self.kind or "", payload, id=self.id, **options)
        self._follow_ups[-1][1]._keeps_options = True

        self._is_continuing = True
        self.steps._run.wake()
        raise Suspended

    def check(self) -> None:
        """Raises `Stopped` if the handler should stop. Call it regularly during long work."""
        if self._stopped.is_set():
            raise Suspended if self._is_suspended else Stopped(self._reason)
        if self._is_left:
            raise Suspended
        if (step := _stepping.get()) and step.has_timed_out:
            raise Stopped("timeout")

    def sleep(self, seconds: Duration) -> None:
        """Sleeps, but raises `Stopped` as soon as the handler should stop. An async handler uses `asyncio.sleep`."""
        left = in_seconds(seconds)
        deadline = time.monotonic() + left
        while self._is_workflow and left > QUIET_SECONDS:  # Neither a step's timeout nor the engine sets the event.
            self._stopped.wait(QUIET_SECONDS)
            self.check()
            left = deadline - time.monotonic()

        self._stopped.wait(left)
        self.check()

    def _time(self, field: str) -> datetime | None:
        return datetime.fromisoformat(text) if (text := self._claim.get(field)) else None

    def _reject_in_hook(self, what: str) -> None:
        if self._claim.get("on_failure"):
            raise Permanent("invalid", f"on_failure cannot use {what}, because its job has failed (try: submit another job)")

    def _own_step(self) -> Stepping | None:
        """Returns the step whose code is the caller, if it is a step of this job."""
        step = _stepping.get()
        return step if step and step.job._states is self._states else None

    async def _checkpoint(self, tell: _Tell, text: str) -> None:
        self._reject_in_hook("checkpoints")
        if step := self._own_step():
            await self._renew(tell, checkpoint=text, checkpoint_step=step.name)
            step.state.checkpoint = text
        else:
            await self._renew(tell, checkpoint=text)

    async def _effect(self, tell: _Tell, call: Callable[..., Awaitable[Any]], key: str, probe: Callable[[str], Any],
                      run: Callable[[str], Any], publish: Callable[[str, str], Any] | None) -> str:
        self._reject_in_hook("effects")
        if self._result:
            raise Permanent("second_effect", "a job has one effect; submit another job for the next one")

        earlier = self._claim.get("result")
        key = earlier["key"] if earlier else key
        self._result = {"key": key}
        if earlier and earlier["state"] == "saved":
            self._result.update(sha256=earlier["sha256"], size=earlier["size"])
            return key

        await self._step(tell, "result", key=key)
        saved = earlier and await call(probe, key)
        if not saved:
            self._check_new_work()
            place = f"{key}.{secrets.token_hex(6)}.tmp" if publish else key
            saved = await call(run, place)
            if publish:
                await self._renew(tell)  # A worker that has lost its lease must not publish.
                self._check_new_work()
                await call(publish, place, key)

        if isinstance(saved, Saved):
            self._result.update(saved._asdict())
            await tell("result", **self._result)
        return key

    def _check_new_work(self) -> None:
        """Works like `check`, and also leaves the handler of a cancelled workflow, unless the caller is a step that has begun."""
        self.check()
        if self._is_workflow and self._is_cancelling and not self._own_step():
            self.steps._run.reject(Suspended())
            raise Suspended

    async def _renew(self, tell: _Tell, **fields: Any) -> None:
        answer = await self._step(tell, "heartbeat", lease_seconds=self._lease_seconds, **fields)
        if self._is_workflow and (answer.get("cancel") or answer.get("cancelling")):
            self._note_cancel()
        elif answer.get("cancel") or answer.get("cancelling"):
            self._stop("cancelled")
        self.check()

    async def _step(self, tell: _Tell, verb: str, **fields: Any) -> dict[str, Any]:
        self.check()
        try:
            return await tell(verb, **fields)
        except HoldfastError as error:
            if is_lease_lost(error):
                self._stop("lease_lost")
            self.check()
            raise

    async def _tell_now(self, verb: str, **fields: Any) -> dict[str, Any]:
        return self._tell(verb, **fields)

    def _refuse_in_step(self, what: str) -> None:
        if (step := _stepping.get()) and step.job is self:
            error = Permanent("nested_step", f"{what} is inside the step {step.name}, which later runs skip (try: move it out of the step)")
            (self.steps._run.stop if step.is_undo else self.steps._run.reject)(error)
            raise error

    def _suspend(self) -> None:
        for job in self._views():
            job._is_suspended = True
            job._stopped.set()

    def _stop(self, reason: str) -> None:
        views = self._views()
        reason = reason if views[0]._reason in (None, "cancelled") else views[0]._reason or reason
        for job in views:
            job._reason = reason
        self._stopped.set()
        if views[-1]._steps:
            views[-1]._steps._run.halt(reason)

    def _note_cancel(self) -> None:
        """Tells a workflow's run that the job is cancelled."""
        views = self._views()
        for job in views:
            job._is_cancelling = True
        if views[-1]._steps or views[-1]._is_in_handler:
            views[-1].steps._run.wake()

    def _is_stalled(self) -> bool:
        steps = self._views()[-1]._steps
        return bool(steps and steps._run.is_stalled)

    async def _run_own_step(self, mode: Mode, name: str, function: Callable[[str], Any]) -> Any:
        return await self.steps._call(mode, name, self.steps._own_step, function)

    def _history(self) -> History | None:
        """Returns the parts that the latest run knows, if the run has called `steps` in this process."""
        steps = self._views()[-1]._steps
        return steps._run.history if steps else None

    def _interrupted_steps(self) -> list[str]:
        steps = self._views()[-1]._steps
        return steps._run.interrupted if steps else []

    def _views(self) -> list[Job]:
        views = [self._earlier or self]
        while views[-1]._later:
            views.append(views[-1]._later)
        return views

    def _for_another_run(self, last: Job, payload: Any) -> Job:
        job = copy.copy(last)
        del job._steps
        job._earlier = self
        last._later = job
        job._reason = self._reason
        job._is_cancelling = self._is_cancelling
        job._has_ended = job._is_continuing = False
        job.payload = payload
        job._follow_ups = []
        job._threads = {}
        job._result = None

        job._claim = {**last._claim, "parts": 1}
        if last._result:
            job._claim["result"] = {**last._result, "state": "saved" if "sha256" in last._result else "reserved"}
        return job


def current_job() -> Job:
    """Returns the job that the calling task or handler is running. Raises `LookupError` outside a job."""
    job: Job = running_job()
    return job


def is_async(function: object) -> bool:
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)


def is_lease_lost(error: HoldfastError) -> bool:
    return error.status in (404, 409) and not error.retryable


def invoke(function: Callable[..., Any], *arguments: Any) -> Any:
    value = function(*arguments)
    if inspect.iscoroutine(value):  # Otherwise the job would succeed without having run.
        value.close()
        raise Permanent("async_handler", "a plain function returned a coroutine; declare the handler `async def`, and use effect_async")
    return value


async def _call_now(function: Callable[..., Any], *arguments: Any) -> Any:
    return invoke(function, *arguments)


async def _call_async(function: Callable[..., Any], *arguments: Any) -> Any:
    value = function(*arguments)
    return await value if inspect.isawaitable(value) else value
