"""The durable steps of a job. Each delivery runs the handler from the start, and reuses recorded parts instead of redoing them."""

import logging
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from itertools import islice
from typing import Any, TypeVar, cast, overload

from .._client import job_rules
from .._client.submission import Backoff, NewJob
from .._client.wire.transport import run_now
from .._values.endings import Cancelled, Permanent, WaitTimedOut
from .._values.failures import Blame, blame, rebuild
from .._values.options import Duration, normalize, whole_seconds
from .._values.recorded import BASIC, MARK, Annotation, Reading, Unfaithful, copy_of, read, record, unchanged
from .._values.references import JobReference
from .._values.signature import has_plain_result, return_annotation
from . import transactions
from .call import Call
from .children import Children
from .delivery import Delivery, reading_of
from .history import CHILDREN_MAX, Part, is_cancelled, output_of
from .mode import ASYNC, BLOCKING, Mode
from .run import Run
from .step.attempts import Attempts, Code

log = logging.getLogger("holdfast")

T = TypeVar("T")

WAIT_SECONDS_MAX = 400 * 86_400
_NO_DEFAULT: Any = object()


class _Raise(Exception):
    """A wrapper for an error that the handler receives unchanged, such as a recorded failure."""


class Steps:
    """The type of `job.steps`. Threads and tasks may share the object. A name may be used only once per run, across all methods."""

    def __init__(self, job: Delivery):
        self._job = job
        self._run = Run(job)
        self._read_signals: set[str] = set()
        self._channels: set[str] = set()  # The channels whose names have passed the check.
        self._errors: dict[str, BaseException] = {}  # Errors that a task's steps have raised to the handler, by step name.

    def run(self, name: str, function: Callable[[str], T], *, max_attempts: int | None = None, backoff: Backoff | None = None,
            timeout_seconds: Duration | None = None, shield: bool = False) -> T:
        """Returns the step's recorded result. Without a record, first calls `function` with an idempotency key and records the result.

        The function may run more than once. The result always comes from the record, even the first time. In a workflow, the result keeps
        its type, and a permanent failure or the failure of the last attempt is recorded too. In a task, the result is stored as JSON, and
        restored using the function's return annotation.

        The options are for workflows. `max_attempts`, `backoff` and `timeout_seconds` default to the job's. With `timeout_seconds`, the
        function runs on another thread. With `shield`, a cancel under `cleanup` does not interrupt the step. The step then
        also outlasts the cancellation of its task, and the end of the handler.
        """
        has_options = shield or max_attempts is not None or backoff is not None or timeout_seconds is not None
        if not has_options and has_plain_result(function) and (part := self._replay("step", name)):
            return cast(T, copy_of(part.get("output")))

        limits = {"max_attempts": max_attempts, "backoff": backoff, "timeout_seconds": timeout_seconds} if has_options else {}
        result: T = run_now(self._call(BLOCKING, name, self._step, function, limits, shield))
        return result

    @overload
    async def run_async(self, name: str, function: Callable[[str], Awaitable[T]], *, max_attempts: int | None = None,
                        backoff: Backoff | None = None, timeout_seconds: Duration | None = None, shield: bool = False) -> T: ...

    @overload
    async def run_async(self, name: str, function: Callable[[str], T], *, max_attempts: int | None = None,
                        backoff: Backoff | None = None, timeout_seconds: Duration | None = None, shield: bool = False) -> T: ...

    async def run_async(self, name: str, function: Callable[[str], Any], *, max_attempts: int | None = None,
                        backoff: Backoff | None = None, timeout_seconds: Duration | None = None, shield: bool = False) -> Any:
        """Works like `run`, for an async handler. The function may be async, and its timeout cancels it."""
        limits = {"max_attempts": max_attempts, "backoff": backoff, "timeout_seconds": timeout_seconds}
        return await self._call(ASYNC, name, self._step, function, limits, shield)

    def gather(self, name: str, jobs: Iterable[NewJob], *, allow_failures: bool = False, seconds: Duration | None = None,
               cancel: bool = False) -> list[Any]:
        """Adds the jobs as the children `NAME.0`, `NAME.1` and so on, waits for them, and returns their outputs in order.

        Raises `Permanent("child_failed")` if a child has failed. With `allow_failures`, the list has a `JobFailed` at that child's index
        instead. Raises `WaitTimedOut` after `seconds`, and the children keep running. With `cancel`, a workflow cancels the open
        children then, and also when its handler ends.
        """
        return list(run_now(self._call(BLOCKING, name, self._gather, _listed(jobs), allow_failures, seconds, cancel)))

    async def gather_async(self, name: str, jobs: Iterable[NewJob], *, allow_failures: bool = False,
                           seconds: Duration | None = None, cancel: bool = False) -> list[Any]:
        """Works like `gather`, for an async handler."""
        return list(await self._call(ASYNC, name, self._gather, _listed(jobs), allow_failures, seconds, cancel))

    def sleep(self, name: str, seconds: Duration) -> None:
        """Sleeps for up to 400 days, without occupying a worker."""
        run_now(self._call(BLOCKING, name, self._sleep, seconds))

    async def sleep_async(self, name: str, seconds: Duration) -> None:
        """Works like `sleep`, for an async handler."""
        await self._call(ASYNC, name, self._sleep, seconds)

    def signal(self, name: str, *, of: str | None = None, seconds: Duration | None = None, default: Any = _NO_DEFAULT) -> Any:
        """Waits for the signal and returns its value. After `seconds`, returns `default`, or raises `WaitTimedOut` without a default.

        With `of`, waits for the signal named `of` instead of `name`. A timeout then leaves that signal open for a later wait.
        """
        return run_now(self._call(BLOCKING, name, self._signal, of, seconds, default))

    async def signal_async(self, name: str, *, of: str | None = None, seconds: Duration | None = None, default: Any = _NO_DEFAULT) -> Any:
        """Works like `signal`, for an async handler."""
        return await self._call(ASYNC, name, self._signal, of, seconds, default)

    def receive(self, name: str, *, of: str | None = None, seconds: Duration | None = None, default: Any = _NO_DEFAULT) -> Any:
        """Takes the oldest unread message of the channel `of`, or else of the channel `name`, and returns its value.

        After `seconds`, returns `default`, or raises `WaitTimedOut` without a default.
        """
        is_valid = (of is None or (isinstance(of, str) and of in self._channels)) and (seconds is None or _is_valid_wait(seconds))
        if is_valid and (part := self._replay("message", name)):
            return copy_of(part.get("output"))
        return run_now(self._call(BLOCKING, name, self._receive, of, seconds, default))

    async def receive_async(self, name: str, *, of: str | None = None, seconds: Duration | None = None, default: Any = _NO_DEFAULT) -> Any:
        """Works like `receive`, for an async handler."""
        return await self._call(ASYNC, name, self._receive, of, seconds, default)

    def _replay(self, type: str, name: str) -> Part | None:
        """Returns the recorded part, if its output is plain JSON and can be delivered at once. Never fails: `_call` reports the errors.

        Each delivery replays all earlier outcomes, so this path avoids the cost of a `Call`.
        """
        if not (isinstance(name, str) and (part := self._run.history.find(type, name))) or transactions.may_surround():
            return None
        if isinstance(output := part.get("output"), dict) and MARK in output:
            return None
        return self._run.replay(type, name)

    async def _call(self, mode: Mode, name: str, perform: Callable[..., Awaitable[Any]], *arguments: Any) -> Any:
        call = Call(mode, name if isinstance(name, str) else "")
        call.is_own = perform == self._own_step
        call.is_step = call.is_own or perform == self._step
        self._job._refuse_in_step(name)
        try:
            self._check(name)
            if not call.is_own:  # A rollback does not undo a client call.
                transactions.refuse_surrounding(self._job, name, not call.is_step)
            return await perform(call, *arguments)
        except _Raise as carrier:
            error: BaseException = carrier.args[0]
        except Exception as refusal:
            await self._run.refuse(call, refusal)
            raise
        finally:
            self._run.leave(call)
        raise error

    def _check(self, name: str) -> None:
        job = self._job
        if "digest" not in job._claim:
            raise Permanent("invalid", "a message that was not submitted as a job cannot have steps")
        if job.queue.endswith(".fifo"):
            raise Permanent("invalid", "a job in a FIFO queue cannot have steps, because a wait would block its group")
        _checked_name(name, "a step")

    def _require_workflow(self, call: Call, option: str) -> None:
        if not self._job._rules.keeps_step_states:
            raise Permanent("invalid", f"{call.name} has the option {option}, which only a workflow has (try: use worker.workflow)")

    async def _step(self, call: Call, function: Callable[[str], Any], limits: dict[str, Any], shield: bool) -> Any:
        if limits := {name: value for name, value in limits.items() if value is not None}:
            self._require_workflow(call, min(limits))
            limits = _checked_limits(call.name, limits)
        if shield:
            self._require_workflow(call, "shield")
        call.has_shield = call.is_shielded = shield
        call.timeout_seconds = limits.pop("timeout_seconds", None)

        annotation = return_annotation(function)
        convert = partial(record, annotation=annotation, names_classes=True) if self._job._rules.keeps_types else None
        await self._finish_step(call, Code(function, convert, **limits))
        return _value_of(call.part, annotation, reading_of(self._job))

    async def _own_step(self, call: Call, function: Callable[[str], Any]) -> Any:
        await self._finish_step(call, Code(function, _record_response))
        return _value_of(call.part, unchanged, Reading(make_handle=JobReference)) or {}

    async def _finish_step(self, call: Call, code: Code) -> None:
        """Returns once `call.part` has the step's result, or raises the step's failure."""
        attempts = Attempts(self._job, self._run, call, code)
        try:
            await attempts.finish()
        except BaseException as error:
            if error is attempts.error and not self._job._rules.records_failures:
                self._errors[call.name] = error
            raise

        if call.part["state"] == "failed":
            _raise_if_cancelled(call)
            failure = rebuild(call.name, call.part.get("output"), self._run.stop)
            # Reuse only the original's traceback. Setting `__cause__` would expose an exception that later runs do not
            # have.
            raise _Raise(failure.with_traceback(attempts.error.__traceback__ if attempts.error else None))

    def _blame(self, error: BaseException) -> None:
        """Attaches the step's name to an error that has ended a task's handler. Until then, the handler sees the error unchanged."""
        for name, raised in list(self._errors.items()):
            if raised is error:
                blame(error, Blame(name, keeps_message=True))

    async def _gather(self, call: Call, jobs: list[NewJob], allow_failures: bool, seconds: Duration | None, cancel: bool) -> list[Any]:
        job = self._job
        run = self._run
        name = call.name
        if cancel:
            self._require_workflow(call, "cancel")
        call.cancels_children = cancel
        call.wait = _wait(name, "gather", seconds)
        call.children = Children(job, run.history, name, jobs, allow_failures)

        run.ask(call)
        if await run.turn(call):
            await call.children.prepare(call.mode, call.seen)
            run.submit(call, None)
            await run.turn(call)

        _raise_if_cancelled(call)
        if call.part["type"] == "timer":
            raise _Raise(WaitTimedOut(f"the children of {name} did not end in time"))
        if isinstance(results := call.children.results(call.part), Permanent):
            raise _Raise(results)
        return results

    async def _sleep(self, call: Call, seconds: Duration) -> None:
        if seconds is None:  # `_wait` would treat None as the longest possible wait.
            raise Permanent("invalid", f"the sleep {call.name} needs its seconds")
        call.wait = _wait(call.name, "time", seconds)
        await self._wait_for(call)

    async def _signal(self, call: Call, of: str | None, seconds: Duration | None, default: Any) -> Any:
        call.wait = _wait(call.name, "signal", seconds)
        if of is not None:
            call.wait["of"] = _checked_name(of, "a signal")
        if (signal := of or call.name) in self._read_signals:
            log.warning("job %s: the signal %s was already read, and has only one value (try: send and receive)", self._job._label, signal)

        await self._wait_for(call)

        if call.part["type"] == "signal":
            self._read_signals.add(call.part["name"])
        if call.part["state"] != "timed_out":
            return _value_of(call.part, unchanged, BASIC)

        if of is not None and call.part["type"] == "signal":
            raise Permanent("invalid", f"the wait {call.name}: a timeout has closed the signal {of} (try: give that wait `of` too)")
        if default is _NO_DEFAULT:
            raise _Raise(WaitTimedOut(f"the signal {call.name} did not arrive in time"))
        return default

    async def _receive(self, call: Call, of: str | None, seconds: Duration | None, default: Any) -> Any:
        call.wait = {**_wait(call.name, "message", seconds), "of": call.name if of is None else _checked_name(of, "a channel")}
        self._channels.add(call.wait["of"])
        await self._wait_for(call)

        if call.part["type"] == "message":
            return _value_of(call.part, unchanged, BASIC)
        if default is _NO_DEFAULT:
            raise _Raise(WaitTimedOut(f"the message {call.name} did not arrive in time"))
        return default

    async def _wait_for(self, call: Call) -> None:
        self._run.ask(call)
        await self._run.turn(call)
        _raise_if_cancelled(call)


def _listed(jobs: Iterable[NewJob]) -> list[NewJob]:
    return list(islice(jobs, CHILDREN_MAX + 1))  # One extra item detects an excess, even in an infinite iterable.


def _checked_name(name: str, subject: str) -> str:
    if not job_rules.is_part_name(name):
        raise Permanent("invalid", f'the name of {subject} must be 1 to 128 letters, digits and "._-@+:=", not {name!r}')
    return name


def _checked_limits(name: str, limits: dict[str, Any]) -> dict[str, Any]:
    try:
        limits = normalize(limits)
        job_rules.check_options(limits)
    except (TypeError, ValueError) as error:
        raise Permanent("invalid", f"the step {name}: {error}") from error
    return limits


def _raise_if_cancelled(call: Call) -> None:
    if is_cancelled(call.part):
        raise _Raise(blame(Cancelled("the job was cancelled"), Blame(call.name, "cancelled")))


def _record_response(response: Any) -> Any:
    """Converts the response to a client call to its record. A handle keeps all its fields, which the handler may read."""
    return {MARK: 1, "value": dict(response), "types": [[[], "job"]]} if isinstance(response, JobReference) else response


def _value_of(part: Part, annotation: Annotation, reading: Reading) -> Any:
    try:
        return read(copy_of(output_of(part)), annotation, reading)
    except Unfaithful as error:
        raise Permanent("invalid_output", f"{part['type']} {part['name']}: {error}") from error


def _is_valid_wait(seconds: Duration) -> bool:
    try:
        return whole_seconds(seconds, "seconds") <= WAIT_SECONDS_MAX
    except (ArithmeticError, TypeError, ValueError):
        return False


def _wait(name: str, subject: str, seconds: Duration | None) -> dict[str, Any]:
    try:
        whole = WAIT_SECONDS_MAX if seconds is None else whole_seconds(seconds, "seconds")
    except (TypeError, ValueError) as error:
        raise Permanent("invalid", f"the wait {name}: {error}") from error
    if whole > WAIT_SECONDS_MAX:
        raise Permanent("invalid", f"the wait {name} takes up to {WAIT_SECONDS_MAX} seconds (400 days)")
    return {"name": name, "for": subject, "seconds": max(whole, 0)}
