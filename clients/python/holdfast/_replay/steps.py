"""The durable steps of a job. Each delivery runs the handler from the start, and reuses recorded parts instead of redoing them."""

import contextvars
import inspect
import itertools
import logging
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from functools import partial
from typing import Any, NamedTuple, TypedDict, TypeVar, Unpack, cast, overload

from .._client import job_rules
from .._client.submission import Backoff, NewJob
from .._client.wire.transport import run_now
from .._values.endings import Permanent, Unsupported, WaitTimedOut
from .._values.failures import rebuild
from .._values.options import Duration, normalize, whole_seconds
from .._values.recorded import BASIC, MARK, Annotation, Reading, Unfaithful, copy_of, read, record, unchanged
from .._values.references import JobReference
from .._values.signature import has_plain_result, return_annotation
from . import transactions
from .call import Call
from .children import Children
from .delivery import Delivery, key_of, reading_of
from .history import CHILDREN_MAX, Part, output_of
from .mode import ASYNC, BLOCKING, Mode
from .run import Run
from .step.attempts import Attempts, Code
from .undo.closures import LateVariable, frozen

log = logging.getLogger("holdfast")

T = TypeVar("T")

WAIT_SECONDS_MAX = 400 * 86_400
SELECT_NAMES_MAX = 100
_NO_DEFAULT: Any = object()


class StepOptions(TypedDict, total=False):
    """The options of `steps.run`."""

    undo: Callable[[str, Any], object] | None
    max_attempts: int | None
    backoff: Backoff | None
    timeout_seconds: Duration | None


class Selected(NamedTuple):
    """The event that `steps.select` returns: the name of its channel or signal, and its value."""

    name: str
    value: Any


class _Raise(Exception):
    """A wrapper for an error that the handler receives unchanged, such as a recorded failure."""


class Steps:
    """The type of `job.steps`. Threads and tasks may share the object. A name may be used only once per run, across all methods."""

    def __init__(self, job: Delivery):
        self._job = job
        self._run = Run(job)
        self._read_signals: set[str] = set()
        self._channels: set[str] = set()  # The channels whose names have passed the check.
        self._rollbacks = itertools.count()

    def run(self, name: str, function: Callable[[str], T], **options: Unpack[StepOptions]) -> T:
        """Returns the step's recorded result. Without a record, first calls `function` with an idempotency key and records the result.

        The function may run more than once. The result always comes from the record, even the first time, and keeps its type. A permanent
        failure or the failure of the last attempt is recorded too.

        `undo(key, result)` runs after a cancel or a `rollback`, with its own key. Its `result` is None if the step has run out of
        attempts. `max_attempts`, `backoff` and `timeout_seconds` default to the job's, and apply to the undo too. With `timeout_seconds`,
        the function runs on another thread.
        """
        if not options and self._run.history.replayed and has_plain_result(function) and (part := self._replay("step", name)):
            return cast(T, copy_of(part.get("output")))

        result: T = run_now(self._call(BLOCKING, name, self._step, function, options and _with_frozen_undo(options)))
        return result

    @overload
    def run_async(self, name: str, function: Callable[[str], Awaitable[T]], **options: Unpack[StepOptions]) -> Coroutine[Any, Any, T]: ...

    @overload
    def run_async(self, name: str, function: Callable[[str], T], **options: Unpack[StepOptions]) -> Coroutine[Any, Any, T]: ...

    @inspect.markcoroutinefunction  # The body of a coroutine function would see the undo's variables only once it is awaited.
    def run_async(self, name: str, function: Callable[[str], Any], **options: Unpack[StepOptions]) -> Coroutine[Any, Any, Any]:
        """Works like `run`, for an async handler. The function and its undo may be async, and their timeout cancels them."""
        return self._call(ASYNC, name, self._step, function, _with_frozen_undo(options))

    def key(self, name: str) -> str:
        """Returns the idempotency key of the step `name`, as an undo needs it to look up what its step has done."""
        try:
            self._check(name)
        except Exception as error:
            self._run.reject(error)
            raise
        return key_of(self._job, name)

    def rollback(self) -> None:
        """Lets the begun steps finish, cancels the children that have not ended, and runs the due undos, the newest first.

        The calls of other branches then raise `Permanent("rolled_back")`, until those branches are at rest and the rollback returns.
        """
        run_now(self._call(BLOCKING, f"rollback:{next(self._rollbacks)}", self._rollback))

    async def rollback_async(self) -> None:
        """Works like `rollback`, for an async handler."""
        await self._call(ASYNC, f"rollback:{next(self._rollbacks)}", self._rollback)

    def gather(self, name: str, jobs: Iterable[NewJob], *, allow_failures: bool = False, seconds: Duration | None = None,
               cancel: bool = False) -> list[Any]:
        """Adds the jobs as the children `NAME.0`, `NAME.1` and so on, waits for them, and returns their outputs in order.

        Raises `Permanent("child_failed")` if a child has failed. With `allow_failures`, the list has a `JobFailed` at that child's index
        instead. Raises `WaitTimedOut` after `seconds`, and the children keep running. With `cancel`, the open children are
        cancelled then, and also when the handler ends.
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

    def select(self, name: str, *, channels: Iterable[str] = (), signals: Iterable[str] = (),
               seconds: Duration | None = None) -> Selected | None:
        """Returns the unread message or signal that the server accepted first, or None after `seconds`.

        The other events stay unread. A signal is returned once in a round.
        """
        selected: Selected | None = run_now(self._call(BLOCKING, name, self._select, channels, signals, seconds))
        return selected

    async def select_async(self, name: str, *, channels: Iterable[str] = (), signals: Iterable[str] = (),
                           seconds: Duration | None = None) -> Selected | None:
        """Works like `select`, for an async handler."""
        selected: Selected | None = await self._call(ASYNC, name, self._select, channels, signals, seconds)
        return selected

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
        call.is_in_the_way = bool(call.blocked_loop) or (call.is_own and transactions.may_surround())
        self._job._refuse_in_step(name)
        try:
            self._check(name)
            if not call.is_own:  # A database's rollback does not undo a client call.
                transactions.refuse_surrounding(self._job, name)
            return await perform(call, *arguments)
        except _Raise as carrier:
            error: BaseException = carrier.args[0]
        except Exception as refusal:
            if refusal is not call.error:
                self._run.fail(call, refusal)
                await self._run.turn(call)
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
        if not job._is_workflow:
            raise Unsupported(f"the handler has the step or wait {name}, which needs a workflow (try: register it with worker.workflow)")
        _checked_name(name, "a step")

    async def _step(self, call: Call, function: Callable[[str], Any], options: dict[str, Any]) -> Any:
        undo = options.pop("undo", None)
        limits = _checked_limits(call.name, options) if options else {}
        call.timeout_seconds = limits.pop("timeout_seconds", None)

        annotation = return_annotation(function)
        code = Code(function, partial(record, annotation=annotation, names_classes=True), **limits)
        if undo is not None:
            call.undo = partial(self._undo, call, code, annotation, _checked_undo(call, undo), contextvars.copy_context())
        await self._finish_step(call, code)
        return _value_of(call.part, annotation, reading_of(self._job))

    def _undo(self, step: Call, code: Code, annotation: Annotation, undo: Callable[..., Any], context: contextvars.Context) -> Call:
        """Returns the call that undoes a recorded step."""
        part = self._run.history.require("step", step.name)

        def function(key: str) -> Any:
            return undo(key, None if part["state"] == "failed" else _value_of(part, annotation, reading_of(self._job)))

        call = Call(ASYNC if step.blocked_loop else step.mode, f"undo:{step.name}", step.actor)
        call.is_step = True
        call.undoes = step.name
        call.timeout_seconds = step.timeout_seconds
        attempts = Attempts(self._job, self._run, call, code._replace(function=function, convert=lambda _: None))
        call.start = partial(attempts.start, context)
        return call

    async def _rollback(self, call: Call) -> None:
        call.is_rollback = True
        await self._wait_for(call)

    async def _own_step(self, call: Call, function: Callable[[str], Any]) -> Any:
        await self._finish_step(call, Code(function, _record_response))
        return _value_of(call.part, unchanged, Reading(make_handle=JobReference)) or {}

    async def _finish_step(self, call: Call, code: Code) -> None:
        """Returns once `call.part` has the step's result, or raises the step's failure."""
        attempts = Attempts(self._job, self._run, call, code)
        if call.undo and call.mode.is_async:
            call.start = partial(attempts.start, contextvars.copy_context())
        await attempts.finish()

        if call.part["state"] == "failed":
            failure = rebuild(call.name, call.part.get("output"), self._run.reject)
            # Reuse only the original's traceback. Setting `__cause__` would expose an exception that later runs do not
            # have.
            raise _Raise(failure.with_traceback(attempts.error.__traceback__ if attempts.error else None))

    async def _gather(self, call: Call, jobs: list[NewJob], allow_failures: bool, seconds: Duration | None, cancel: bool) -> list[Any]:
        job = self._job
        run = self._run
        name = call.name
        call.cancels_children = cancel
        call.wait = _wait(name, "gather", seconds)
        call.children = Children(job, run.history, name, jobs, allow_failures)

        run.ask(call)
        if await run.turn(call):
            await call.children.prepare(call.mode, call.seen)
            run.submit(call, None)
            await run.turn(call)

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

    async def _select(self, call: Call, channels: Iterable[str], signals: Iterable[str], seconds: Duration | None) -> Selected | None:
        if isinstance(channels, str) or isinstance(signals, str):
            raise Permanent("invalid", f"the channels and signals of the select {call.name} must be lists of names, not text")
        channels = [_checked_name(each, "a channel") for each in channels]
        signals = [_checked_name(each, "a signal") for each in signals]
        names = [*channels, *signals]
        if not 1 <= len(names) <= SELECT_NAMES_MAX or len(set(names)) < len(names):
            raise Permanent("invalid", f"the select {call.name} takes 1 to {SELECT_NAMES_MAX} different channels and signals, not {names}")

        call.wait = {**_wait(call.name, "select", seconds), "channels": channels, "signals": signals}
        await self._wait_for(call)

        if call.part["type"] != "message":
            return None
        if signal := call.part.get("signal"):
            return Selected(signal, _value_of(self._run.history.require("signal", signal), unchanged, BASIC))
        return Selected(call.part.get("channel", ""), _value_of(call.part, unchanged, BASIC))

    async def _wait_for(self, call: Call) -> None:
        self._run.ask(call)
        await self._run.turn(call)


def _with_frozen_undo(options: StepOptions) -> dict[str, Any]:
    """Returns the options with a copy of the undo that keeps its variables' values, or with the error that prevents such a copy."""
    if not (undo := options.get("undo")):
        return dict(options)
    try:
        return {**options, "undo": frozen(undo)}
    except LateVariable as error:
        return {**options, "undo": error}


def _checked_undo(call: Call, undo: object) -> Callable[..., Any]:
    """Rejects an undo that could not run. Otherwise the mistake would show only after a cancel."""
    name = call.name
    if isinstance(undo, LateVariable):
        problem = f"the undo of the step {name} uses the variable {undo}, which its loop assigns after the step is called"
        raise Permanent("invalid", f"{problem} (try: use the undo's second argument, which is the step's result)")
    if not job_rules.is_part_name(f"undo:{name}"):
        raise Permanent("invalid", f"the name of a step with an undo has up to 123 characters, not {len(name)}")
    if inspect.iscoroutinefunction(undo) and not (call.mode.is_async or call.blocked_loop):
        raise Permanent("async_handler", f"the undo of the step {name} is async (try: await steps.run_async in an async handler)")

    try:
        inspect.signature(cast(Callable[..., Any], undo), follow_wrapped=False).bind("key", "result")
    except TypeError as error:
        raise Permanent("invalid", f"the undo of the step {name} must be a function of a key and a result: {error}") from error
    except ValueError:  # Some built-in functions have no signature.
        pass
    return cast(Callable[..., Any], undo)


def _listed(jobs: Iterable[NewJob]) -> list[NewJob]:
    return list(itertools.islice(jobs, CHILDREN_MAX + 1))  # One extra item detects an excess, even in an infinite iterable.


def _checked_name(name: str, subject: str) -> str:
    if not job_rules.is_part_name(name):
        raise Permanent("invalid", f'the name of {subject} must be 1 to 128 letters, digits and "._-@+:=", not {name!r}')
    return name


def _checked_limits(name: str, limits: dict[str, Any]) -> dict[str, Any]:
    if unknown := limits.keys() - StepOptions.__optional_keys__:
        raise Permanent("invalid", f"the step {name} has no option {min(unknown)}; it takes {', '.join(StepOptions.__annotations__)}")
    try:
        limits = normalize({option: value for option, value in limits.items() if value is not None})
        job_rules.check_options(limits)
    except (TypeError, ValueError) as error:
        raise Permanent("invalid", f"the step {name}: {error}") from error
    return limits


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
