"""One step or undo: the attempts of its code, up to the record of its result or of its last failure."""

import asyncio
import contextvars
import logging
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from ..._client.errors import HoldfastError
from ..._client.running import _current
from ..._client.wire.transport import run_now
from ..._values.delays import read_delay
from ..._values.endings import Permanent, RetryAfter, Snooze, Suspended, Unsupported
from ..._values.failures import Blame, blame, blame_of, code_of, describe, leaves_of
from ..._values.output import checked_output
from ..._values.stack import details_of, frames_of, message_of
from .. import transactions
from ..call import Call
from ..delivery import Delivery, Stepping, _stepping, is_last_attempt, key_of
from ..mode import Event
from ..run import Run
from .backoff import delay_seconds
from .running import tracked
from .timed import call_with_timeout

log = logging.getLogger("holdfast")

_INTERRUPTED = {"code": "interrupted", "message": "its last attempt ended in a crash or a timeout", "permanent": False}


class Code(NamedTuple):
    """A step's code, and the options that only its attempts need."""

    function: Callable[[str], Any]
    convert: Callable[[Any], Any]  # Converts the result to its record.
    max_attempts: int | None = None
    backoff: Mapping[str, Any] | None = None


class Attempts:
    def __init__(self, job: Delivery, run: Run, call: Call, code: Code):
        self._job = job
        self._run = run
        self._call = call
        self._code = code
        self._state = call.step_state = job._states.of(call.name)
        self.error: BaseException | None = None  # The error of the latest attempt.

    async def finish(self) -> None:
        """Returns once the call has its outcome."""
        call = self._call
        self._run.ask(call)
        try:
            while await self._run.turn(call):
                await self._attempt()
        finally:
            if not call.start:
                self._job._states.end(call.name)

    def start(self, context: contextvars.Context, host: Event | None) -> None:
        """Starts an attempt that no cancellation of a caller reaches: in a new task, on the thread of `host`, or on a new thread."""
        call = self._call

        def in_task() -> None:
            call.task = asyncio.create_task(self._attempt())

        def on_thread() -> None:
            with transactions.own_thread():
                asyncio.run(self._attempt()) if call.mode.is_async else run_now(self._attempt())

        if isinstance(call.actor, asyncio.Task) and call.actor.get_loop().is_running() and not call.has_moved:
            call.actor.get_loop().call_soon_threadsafe(in_task, context=context.copy())
        elif host:
            host.lend(lambda: context.copy().run(run_now, self._attempt()))
        else:
            threading.Thread(target=on_thread, name="holdfast-step", daemon=True, context=context.copy()).start()

    async def _attempt(self) -> None:
        """Makes one attempt, and passes its outcome to the run."""
        job = self._job
        call = self._call
        if kept := job._claim.get("kept", {}).get(call.name):
            self._run.submit(call, kept)
            return
        if self._state.is_interrupted:
            self._run.submit(call, {"output": _INTERRUPTED, "failed": "interrupted"})
            return

        scope = Stepping(job, call.name, self._state, is_undo=bool(call.undoes))
        job._states.begin(call.name, call.timeout_seconds)
        began = time.monotonic()
        has_returned = False
        entry: dict[str, Any] | None
        try:
            value = await self._execute(scope)
            has_returned = True
            entry = {"output": await self._output_of(value)}
        except BaseException as error:
            # Check `cancelling`, because a `CancelledError` may also come from something that the step awaited.
            if isinstance(error, asyncio.CancelledError) and not call.start and getattr(call.actor, "cancelling", bool)():
                self._run.abandon(call, time.monotonic() - began)
                raise
            if isinstance(error, KeyboardInterrupt):
                raise
            if call.may_move and isinstance(error, (asyncio.CancelledError, Suspended)) and self._run.move(call):
                return
            entry = self._rejected(error) if has_returned else self._failed(error, scope.has_timed_out)

        if entry:
            self._run.submit(call, {**entry, "duration_ms": round((time.monotonic() - began) * 1000)})

    async def _execute(self, scope: Stepping) -> Any:
        call = self._call
        function = tracked(call.mode, self._code.function) if call.undo else self._code.function
        key = key_of(self._job, call.name)

        # A thread that the handler has started does not inherit the current job.
        current = _current.set(self._job)
        stepping = _stepping.set(scope)
        try:
            if call.timeout_seconds:
                return await call_with_timeout(call.mode, scope, function, key, call.timeout_seconds)
            return await call.mode.call(function, key)
        finally:
            _stepping.reset(stepping)
            _current.reset(current)

    async def _output_of(self, value: Any) -> Any:
        call = self._call
        try:
            call.mode.check_result(value)
            if not call.is_own:
                await transactions.refuse_left_open(self._job, call.mode, call.name)
            return checked_output(value, self._code.convert, "too_large")
        except Permanent as error:
            raise Permanent(error.code, f"step {call.name}: {error}") from error

    def _failed(self, error: BaseException, has_timed_out: bool) -> dict[str, Any] | None:
        """Handles an error of the step's code. Returns the failure to record, if any."""
        run = self._run
        call = self._call
        self.error = error
        if isinstance(error, Exception) and not self._job._reason and not any(map(run.has_rejected, leaves_of(error))):
            retries_alone = not call.is_direct and not run.is_unattended(call)
            if self._is_final(error, retries_alone):
                return self._failure(error, has_timed_out)
            if retries_alone and not isinstance(error, (Snooze, Unsupported)):
                run.retry(call, self._retry(error, has_timed_out))
                return None
        return self._rejected(error if blame_of(error) else blame(error, Blame(call.name)))

    def _rejected(self, error: BaseException) -> dict[str, Any] | None:
        """Handles an error that is not the step's own failure, such as a result that cannot be recorded."""
        call = self._call
        if call.undo and self._job._is_cancelling and isinstance(error, Permanent):
            # Stopping would keep the job from ever being undone. The step may have had its effect.
            return {"output": {**describe(error), "permanent": False}, "failed": code_of(error)}

        self._run.fail(call, error)
        return None

    def _is_final(self, error: Exception, retries_alone: bool) -> bool:
        if isinstance(error, Permanent) or (self._call.is_own and _is_rejection(error)):
            return True
        if isinstance(error, (Snooze, Unsupported)):
            return False
        if self._state.attempts + 1 >= (self._code.max_attempts or self._job.max_attempts or 1):
            return True
        return not retries_alone and is_last_attempt(self._job)

    def _failure(self, error: Exception, has_timed_out: bool) -> dict[str, Any] | None:
        call = self._call
        if step := call.undoes:  # The failure is not recorded, so that a replay runs the undo again.
            cause = ": ".join(filter(None, (code_of(error), message_of(error))))
            message = f"the undo of the step {step} has failed: {cause} (try: fix the cause, and replay)"
            self._run.fail(call, blame(Permanent("undo_failed", message), Blame(call.name, details=details_of(error), keeps_message=True)))
            return None

        document = {**describe(error), **({"code": "timeout"} if has_timed_out else {})}
        return {"output": document, "failed": document["code"], **({"permanent": True} if call.undo and document["permanent"] else {})}

    def _retry(self, error: Exception, has_timed_out: bool) -> dict[str, Any]:
        """Returns the report of a failed attempt."""
        name = self._call.name
        attempt = self._state.attempts + 1
        seconds = read_delay(error.seconds) if isinstance(error, RetryAfter) else None
        if seconds is None:
            seconds = delay_seconds(self._code.backoff or self._job._claim.get("backoff"), attempt)

        if not (has_timed_out or isinstance(error, RetryAfter)):
            log.warning("job %s raised at:\n%s", self._job._label, frames_of(error).rstrip())

        code = "timeout" if has_timed_out else code_of(error)
        message = message_of(f"step {name}: {message_of(error)}")
        return {"name": name, "attempt": attempt, "seconds": seconds, "code": code, "message": message, **details_of(error)}


def _is_rejection(error: Exception) -> bool:
    """Returns whether a client call has failed in a way that another attempt would repeat."""
    return not error.retryable if isinstance(error, HoldfastError) else isinstance(error, (TypeError, ValueError))
