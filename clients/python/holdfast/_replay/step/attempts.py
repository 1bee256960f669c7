"""One call of `steps.run`: the attempts of its code, up to the record of its result or of its last failure."""

import asyncio
import logging
import math
import time
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Any, NamedTuple

from ..._client.errors import HoldfastError
from ..._values.endings import Permanent, RetryAfter, Snooze, Unsupported
from ..._values.failures import Blame, blame, blame_of, code_of, describe, leaves_of
from ..._values.output import checked_output
from ..._values.stack import details_of, frames_of, message_of
from .. import transactions
from ..call import Call
from ..delivery import Delivery, Stepping, _current, _stepping, is_last_attempt, key_of
from ..run import Run
from .backoff import DELAY_SECONDS_MAX, delay_seconds
from .timed import call_with_timeout

log = logging.getLogger("holdfast")

# Maximum number of cancellations that a step with `shield` defers. Some libraries repeat theirs in each iteration of the loop.
DEFERRED_CANCELS_MAX = 10


class Code(NamedTuple):
    """A step's code, and the options that only its attempts need."""

    function: Callable[[str], Any]
    convert: Callable[[Any], Any] | None  # Converts the result to its record. None for plain JSON.
    max_attempts: int | None = None
    backoff: Mapping[str, Any] | None = None


class Attempts:
    def __init__(self, job: Delivery, run: Run, call: Call, code: Code):
        self._job = job
        self._run = run
        self._call = call
        self._code = code
        self.error: BaseException | None = None  # The error of the latest attempt.

        self._state = call.step_state = job._states.of(call.name) if job._rules.keeps_step_states else None
        if state := self._state:
            call.may_have_begun = state.is_interrupted or (job._attempt > 1 and state.is_due)

    async def finish(self) -> None:
        """Returns once the call has its outcome."""
        call = self._call
        self._run.ask(call)
        try:
            while await (self._deferring_cancels(partial(self._run.turn, call)) if call.has_shield else self._run.turn(call)):
                await self._attempt()
        finally:
            self._job._states.end(call.name)

        if call.deferred_cancels:
            raise asyncio.CancelledError

    async def _deferring_cancels(self, wait: Callable[[], Awaitable[Any]]) -> Any:
        """Awaits `wait()`, and does so again if the handler cancels the task. A halt by the worker is not deferred."""
        while True:
            try:
                return await wait()
            except asyncio.CancelledError:
                if self._job._reason or self._call.deferred_cancels >= DEFERRED_CANCELS_MAX:
                    raise
                self._run.defer_cancel(self._call)

    async def _shielded(self, code: Awaitable[Any]) -> Any:
        """Runs the code in a task of its own, which the cancellation of the caller's task does not reach."""
        task = asyncio.ensure_future(code)
        try:
            await self._deferring_cancels(partial(asyncio.wait, [task]))
        finally:
            task.cancel()
        return task.result()

    async def _attempt(self) -> None:
        job = self._job
        call = self._call
        if kept := job._claim.get("kept", {}).get(call.name):
            self._run.submit(call, kept)
        elif self._state and self._state.is_interrupted:
            self._run.submit(call, call.ending("step_interrupted"))
        elif entry := await self._execute():
            self._run.submit(call, entry)
        else:
            job._states.end(call.name)

    async def _execute(self) -> dict[str, Any] | None:
        """Runs the code. Returns the entry to record, or None if the step will be retried."""
        job = self._job
        call = self._call
        scope = Stepping(job, call.name, self._state)
        if self._state:
            job._states.begin(call.name, call.timeout_seconds)

        # A thread that the handler has started does not inherit the current job.
        current = _current.set(job)
        stepping = _stepping.set(scope)
        began = time.monotonic()
        try:
            function = self._code.function
            key = key_of(job, call.name)
            if call.timeout_seconds:
                running = call_with_timeout(call.mode, scope, function, key, call.timeout_seconds)
            else:
                running = call.mode.call(function, key)
            value = await (self._shielded(running) if call.has_shield and call.mode.is_async else running)
        except BaseException as error:
            failure = await self._failed(error, scope.has_timed_out, time.monotonic() - began)
            return failure and {**failure, "duration_ms": _millis_since(began)}
        finally:
            _stepping.reset(stepping)
            _current.reset(current)

        duration_ms = _millis_since(began)
        return {"output": await self._output_of(value, duration_ms), "duration_ms": duration_ms}

    async def _output_of(self, value: Any, duration_ms: int) -> Any:
        job = self._job
        call = self._call
        try:
            call.mode.check_result(value)
            if not call.is_own:
                await transactions.refuse_left_open(job, call.mode, call.name)
            return checked_output(value, self._code.convert, "too_large")
        except Permanent as error:
            raise Permanent(error.code, f"step {call.name}: {error}") from error
        except asyncio.CancelledError:
            self._run.cancel(call, duration_ms / 1000)
            raise

    async def _failed(self, error: BaseException, has_timed_out: bool, seconds: float) -> dict[str, Any] | None:
        """Returns the failure to record, or None if the step will be retried. Raises an error that ends the delivery."""
        job = self._job
        run = self._run
        call = self._call
        # Check `cancelling`, because a `CancelledError` may also come from something that the step awaited.
        if isinstance(error, asyncio.CancelledError) and call.mode.is_async and getattr(call.actor, "cancelling", lambda: True)():
            run.cancel(call, seconds)
            raise error

        self.error = error
        if not job._rules.records_failures or isinstance(error, KeyboardInterrupt):
            raise error

        if isinstance(error, Exception) and not job._reason and not any(map(run.has_stopped_for, leaves_of(error))):
            retries_alone = bool(self._state) and not call.is_direct and not run.is_unattended(call)
            if self._is_final(error, retries_alone):
                return self._failure(error, has_timed_out)
            if retries_alone and not _concerns_job(error):
                run.retry(call, self._retry(error, has_timed_out))
                return None

        await run.refuse(call, error if blame_of(error) else blame(error, Blame(call.name)))
        raise error

    def _is_final(self, error: Exception, retries_alone: bool) -> bool:
        if isinstance(error, Permanent) or (self._call.is_own and _is_rejection(error)):
            return True
        if isinstance(error, (Snooze, Unsupported)):
            return False
        if self._state and self._state.attempts + 1 >= (self._code.max_attempts or self._job.max_attempts or 1):
            return True
        return not retries_alone and is_last_attempt(self._job)

    def _failure(self, error: Exception, has_timed_out: bool) -> dict[str, Any]:
        if has_timed_out and self._job._rules.cleans_up:
            return self._call.ending("step_interrupted")

        document = {**describe(error), **({"code": "timeout"} if has_timed_out else {})}
        return {"output": document, "failed": document["code"]}

    def _retry(self, error: Exception, has_timed_out: bool) -> dict[str, Any]:
        """Returns the report of a failed attempt."""
        assert self._state
        name = self._call.name
        attempt = self._state.attempts + 1
        next_delay = partial(delay_seconds, self._code.backoff or self._job._claim.get("backoff"), attempt)
        seconds = math.ceil(max(error.seconds, 0)) if isinstance(error, RetryAfter) else next_delay()

        if not (has_timed_out or isinstance(error, RetryAfter)):
            log.warning("job %s raised at:\n%s", self._job._label, frames_of(error).rstrip())

        code = "timeout" if has_timed_out else code_of(error)
        message = message_of(f"step {name}: {message_of(error)}")
        return {"name": name, "attempt": attempt, "seconds": seconds, "code": code, "message": message, **details_of(error)}


def _concerns_job(error: Exception) -> bool:
    """Returns whether the error ends the delivery. That includes an invalid delay, which the job's report rejects."""
    if isinstance(error, RetryAfter):
        seconds = getattr(error, "seconds", None)
        return not (isinstance(seconds, (int, float)) and seconds <= DELAY_SECONDS_MAX)
    return isinstance(error, (Snooze, Unsupported))


def _is_rejection(error: Exception) -> bool:
    """Returns whether a client call has failed in a way that another attempt would repeat."""
    return not error.retryable if isinstance(error, HoldfastError) else isinstance(error, (TypeError, ValueError))


def _millis_since(began: float) -> int:
    return round((time.monotonic() - began) * 1000)
