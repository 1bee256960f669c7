"""One claimed job on the engine's loop: wait for a slot, confirm the lease, run the handler, and report the outcome.

A halt cancels the attempt's task, which frees the slot immediately regardless of what the handler does.
"""

import asyncio
import concurrent.futures
import logging
import random
import threading
from collections.abc import Callable
from functools import cached_property, partial
from typing import Any

from .._client.errors import HoldfastError
from .._client.refused_field import refused_field
from .._client.wire.sts import NoSession
from .._replay.job import Job
from .._replay.step.backoff import delay_seconds
from .._values.endings import Stopped
from .breaker import Breaker
from .handlers.child import Child
from .handlers.handler import Handler
from .handlers.outcome import Outcome, failure
from .lease import Lease
from .part_calls import VERBS, PartCalls
from .shared import Shared
from .slots import Slots
from .timeout import Timeout

log = logging.getLogger("holdfast")

# The feature level from which a snooze may have the field `ran`. A cluster has a lower level until all its nodes are upgraded.
RAN_FEATURE_LEVEL = 27


class Attempt:
    def __init__(self, engine: Shared, claim: dict[str, Any]):
        self._engine = engine
        self._loop = engine.loop
        self.job = Job(claim, self._tell, engine.settings.lease_seconds)

        self._lease = Lease(engine, claim, self.halt)
        self.job._tell_async = self._tell_async
        self.job._on_progress = self._lease.show
        self.job._is_stopping = engine.is_stopping
        self.job._states.on_change = self._note_running_steps
        self.job._link = engine.mailbox, self._call_about_parts
        self.job._add_parts_now = self._add_parts_now

        self._handler = self._prepare()
        self._invoker = engine.invoker
        self._probed: list[Breaker] = []  # The open breakers whose probe this attempt is.
        self._has_step_failed = False
        self._limit: dict[str, int] = {}
        self.timeout: Timeout | None = None
        self.has_begun = False

        # Acquired either by the handler's thread, to begin the job, or by the engine, to return the job. The first one
        # wins, and the lock is never released.
        self._decision = threading.Lock()
        self._wait_timer: asyncio.TimerHandle | None = None
        self._given_up: Outcome | None = None  # The report for a workflow whose handler does not end.
        self._child: Child | BaseException | None = None
        self._slots: list[tuple[Slots, int]] = []
        self._interruptible: asyncio.Task[Any] | None = None
        self._cancel_handler: Callable[[], None] | None = None
        self._handler_ended: asyncio.Future[None] | None = None
        self._is_handler_running = False
        self._outcome: Outcome | None = None

    @property
    def _is_dispatched(self) -> bool:
        return self._handler_ended is not None

    @property
    def deadline(self) -> float | None:
        return self.timeout.end if self.timeout else None

    async def run(self) -> None:
        try:
            outcome = await self._decide()
            self._engine.reporting += 1
            self._engine.wake()
            try:
                if outcome:
                    await self._lease.flush_progress()
                    await self._report(outcome)
            finally:
                self._engine.reporting -= 1
        finally:
            self._lease.release()
            self._engine.forget(self)

    def halt(self, reason: str) -> None:
        """Stops the handler. Only a cancellation waits for the handler to end, because the job may still succeed."""
        if reason in ("cancelled", "cancelling"):
            job = self.job
            # A workflow's run ends by itself, after its undos.
            if job._is_workflow and (self._is_dispatched or job._claim.get("parts") or job._claim.get("undos")):
                job._note_cancel()
                return
            job._is_cancelling |= reason == "cancelling"
            reason = "cancelled"

        if self._is_dispatched and not self._is_handler_running:
            return
        if self.job._is_suspended and reason in ("lease_lost", "cancelled"):  # The wait has ended the lease, and the handler is unwinding.
            return

        # The server measures a job's own timeout from the delivery, so the lease ends shortly before the local timer
        # fires.
        if reason == "lease_lost" and self.timeout and self.timeout.is_near:
            reason = "timeout"
        self.job._stop(reason)

        if self._cancel_handler:
            self._cancel_handler()
            self._cancel_handler = None
        if self._interruptible and not (reason == "cancelled" and self._is_dispatched):
            self._interruptible.cancel()
            self._interruptible = None

    def halt_unless_begun(self, reason: str) -> None:
        if self._decision.acquire(blocking=False):
            self.halt(reason)

    def excuse(self, seconds: float) -> None:
        """Credits the timeout with `seconds` during which another job blocked the event loop."""
        if self.timeout and self.has_begun and not self.job._reason:
            self.timeout.excuse(seconds, self._engine.settings.lease_seconds, self._retreat)

    def _prepare(self) -> Handler | None:
        """Gives the job what this worker has cached for it, and returns the job's handler."""
        job = self.job
        if kept := self._engine.kept.take(job):
            job._claim["kept"] = kept
        job._cached_history = self._engine.histories.take(job)

        handler = self._engine.handler_of(job)
        job._is_workflow = bool(handler and handler.is_workflow)
        return handler

    def _retreat(self) -> None:
        if self._engine.watchdog.may_retreat(self):
            self.halt("crowded")

    def _time_out(self) -> None:
        self.halt("timeout" if self.has_begun else "crowded")

    async def _decide(self) -> Outcome | None:
        """Runs the job if possible, frees its slot, and returns the outcome to report, if any."""
        job = self.job
        handler = self._handler
        if job._claim["cancel"] and not job._is_workflow:
            return failure("transient", "cancelled")
        if not handler:
            return failure("unsupported", "unsupported", "this worker has no handler for the kind and version")
        self._lease.note_cancel(job._claim)
        if job._reason:
            return self._halted()

        self._interruptible = asyncio.current_task()
        try:
            try:
                outcome = await self._work(handler) or self._halted()
            except asyncio.CancelledError:
                if self._interruptible:  # Not a halt: the loop is closing.
                    raise
                outcome = self._halted()

            if job._is_suspended:
                # Treat a suspension as a success, because the next real success of this kind may be days away.
                breakers = self._engine.breakers
                if (breakers.of_kind(job.kind).is_open or breakers.open_for_group(job)) and not self._has_step_failed:
                    self._record(has_failed=False)
                return None

            if outcome and self._is_dispatched and job._reason in (None, "timeout"):
                if outcome.step == "succeed" or outcome.is_transient_failure:
                    self._record(outcome.is_transient_failure)
            return outcome
        finally:
            self._interruptible = None
            if self.timeout:
                self.timeout.cancel()
                self._limit_wait(None)
            self._free_slots()
            for breaker in self._probed:
                breaker.leave(self)
            if not self._is_handler_running:
                self._free_child()
            elif self.has_begun:
                self._engine.abandon(self)

    def _record(self, has_failed: bool) -> None:
        self._engine.record(self.job, has_failed)

    async def _work(self, handler: Handler) -> Outcome | None:
        job = self.job
        engine = self._engine
        self._apply_limits(handler)

        if snooze := await self._wait_for_turn(handler):
            return snooze

        if self.timeout:
            # Exclude the heartbeat from the wait limit. Otherwise no job would ever begin over a slow network.
            self._limit_wait(None)
            self.timeout.announce()

        try:
            # Confirm the lease, because the claim's response may have been delayed until another worker took the job.
            # The heartbeat also proves to the server that the response arrived.
            await self._lease.step("heartbeat", {})
        except HoldfastError as error:
            if not job._reason:
                return failure("transient", "report_refused", error)
        if job._reason:
            await asyncio.sleep(0)  # Let the halt's pending cancellation be raised here.
            return None

        if self.timeout:
            self.timeout.start()
            self._limit_wait(self.timeout.wait_seconds if handler.is_async else None)

        work = partial(self._begin, handler)
        try:
            if handler.is_async:
                self._cancel_handler = engine.runners.on_loop(job, work, self._on_handler_end)
                engine.watchdog.add(self)
            else:
                engine.runners.on_thread(work, self._on_handler_end)
        except RuntimeError as error:  # The system has no more threads, or the application has closed its loop.
            return failure("transient", "no_thread", error)

        self._is_handler_running = True
        self._handler_ended = self._loop.create_future()
        await self._handler_ended
        return self._outcome

    async def _begin(self, handler: Handler) -> Outcome | None:
        """Begins the job on the handler's thread or loop, unless the job was already halted."""
        if self.job._reason or not self._decision.acquire(blocking=False):
            return None
        if self.timeout:
            self.timeout.begin()
        self.has_begun = True
        return await self._invoker.run(handler, self.job, self._child)

    def _apply_limits(self, handler: Handler) -> None:
        job = self.job
        if handler.backoff and not job._claim.get("backoff"):
            job._claim["backoff"] = handler.backoff
        if handler.max_attempts and job.max_attempts and not job._claim.get("own_max_attempts"):
            job.max_attempts = handler.max_attempts
            self._limit = {"max_attempts": handler.max_attempts}
        if seconds := job.timeout_seconds or handler.timeout_seconds:
            self.timeout = Timeout(seconds, bool(job.timeout_seconds), self._lease, self._time_out)
            job.timeout_seconds = seconds
            self._lease.heartbeat.update(self._limit)  # The server may fail the attempt before the worker's report arrives.

    async def _wait_for_turn(self, handler: Handler) -> Outcome | None:
        """Acquires a slot, and a child process if the handler needs one. Returns a snooze if a circuit breaker blocks the job."""
        job = self.job
        engine = self._engine

        # A failing group's jobs are returned or paused before they take a slot, so that they delay no other group.
        if breaker := engine.breakers.open_for_group(job):
            cannot_pause = self.timeout and self.timeout.is_own and breaker.probe_pause > self.timeout.wait_seconds
            if breaker.probe or cannot_pause:
                return Outcome("snooze", {"seconds": breaker.next_snooze()})
            await self._probe(breaker)
        await self._take_slots()

        breaker = engine.breakers.of_kind(job.kind)
        if not breaker.is_open:
            engine.pacing.note_other_work()
        elif (engine.pacing.may_probe(job) or self._counts_snoozes) and not breaker.probe:
            await self._probe(breaker)
        else:
            return self._give_back(engine.pacing.give_back(job), counted_seconds=30)

        if handler.process:
            await self._take(engine.process_slots, 1)
            self._child = await engine.processes.take(handler.function, job.timeout_seconds)
        return None

    async def _probe(self, breaker: Breaker) -> None:
        """Makes this attempt the only one that runs behind an open breaker, and waits for its turn."""
        breaker.probe = self
        self._probed.append(breaker)
        if pause := breaker.probe_pause:
            await asyncio.sleep(pause)

    async def _take_slots(self) -> None:
        # A job that crashed two workers in a row runs alone, so that it cannot take other jobs down with it.
        is_alone = self.job._claim.get("crashes", 0) >= 2
        if self.timeout and self.timeout.is_own:
            # A snooze resets the server's crash count, so a job that has crashed waits longer before it is returned.
            self._limit_wait(self.timeout.seconds / 2 if is_alone else self.timeout.wait_seconds)
        await self._take(self._engine.slots, self._engine.slots.size if is_alone else 1)

    def _limit_wait(self, seconds: float | None) -> None:
        """Returns the job to its queue unless the job begins within `seconds`. None removes the limit."""
        if self._wait_timer:
            self._wait_timer.cancel()
        self._wait_timer = None if seconds is None else self._loop.call_later(seconds, self.halt_unless_begun, "crowded")

    @property
    def _counts_snoozes(self) -> bool:
        """Whether a snooze counts towards a limit, as it does towards the receive count of a plain message."""
        return self.job.kind is None

    def _give_back(self, seconds: int, counted_seconds: int) -> Outcome:
        return Outcome("snooze", {"seconds": random.randint(counted_seconds, 2 * counted_seconds) if self._counts_snoozes else seconds})

    def _free_child(self) -> None:
        child, self._child = self._child, None
        if isinstance(child, Child) or (child is not None and not self.has_begun):
            self._engine.processes.put(child)

    async def _take(self, slots: Slots, count: int) -> None:
        await slots.acquire(count)
        self._slots.append((slots, count))

    def _free_slots(self) -> None:
        while self._slots:
            slots, count = self._slots.pop()
            slots.release(count)

    def _halted(self) -> Outcome | None:
        reason = self.job._reason
        if self.job._is_suspended:
            return None
        if self._given_up:
            return self._given_up
        if reason == "timeout":
            names = self.job._interrupted_steps()
            listed = ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")
            place = f"{'steps' if len(names) > 1 else 'step'} {listed}: " if names else ""
            return failure("transient", "timeout", f"{place}the attempt took more than {self.job.timeout_seconds} seconds")

        if reason == "cancelled":  # Only a permanent failure ends a job that is cancelling.
            return failure("permanent" if self.job._is_cancelling else "transient", "cancelled")
        if reason == "lease_lost" or self.has_begun:
            log.warning("job %s stopped: %s", self.job._label, "other jobs blocked its loop" if reason == "crowded" else reason)
        if reason == "crowded":
            self._engine.set_crowded(True)
            return self._give_back(0, counted_seconds=3)
        return None if reason == "lease_lost" else Outcome("snooze", {"seconds": 0})

    def _on_handler_end(self, outcome: Outcome | None) -> None:
        self._is_handler_running = False
        self._outcome = outcome
        self._cancel_handler = None
        self._free_child()
        self._engine.watchdog.discard(self)
        self._engine.set_crowded(False)

        if self._handler_ended and not self._handler_ended.done():
            self._handler_ended.set_result(None)
            return

        self._engine.recover(self)
        # The server still accepts a success after the lease has expired, unless another worker has claimed the job.
        if outcome and outcome.step == "succeed" and self.job._reason == "lease_lost":
            self._engine.spawn(self._report(outcome))

    async def _report(self, outcome: Outcome, may_replace: bool = True) -> None:
        step, fields = outcome
        if step == "fail":
            self._log_failure(fields["code"], fields["class"])
            if outcome.is_transient_failure and self._handler and self._handler.backoff and may_replace:
                fields = {**fields, "backoff": self._handler.backoff}
            fields = {**fields, **self._limit}
        elif step == "snooze":
            fields = self._snooze_fields(fields)

        try:
            await self._send(step, fields)
        except HoldfastError as error:
            if may_replace and (instead := _replacement_for(outcome, error)):
                await self._report(instead, may_replace=False)
            elif not (self.job._reason == "timeout" and error.code == "lease_lost"):
                log.warning("job %s: cannot report %s: %s", self.job._label, step, error.code)
        except (TypeError, ValueError) as error:
            await self._report(failure("permanent", "report_refused", error), may_replace=False)

    def _snooze_fields(self, fields: dict[str, Any]) -> dict[str, Any]:
        if fields["seconds"] is None:
            fields = {**fields, "seconds": delay_seconds(self.job._claim.get("backoff"), failures=1)}
        # A job whose handler was not called must not use up the rate of its queue or group.
        if not self.has_begun and self.job._claim["feature_level"] >= RAN_FEATURE_LEVEL:
            fields = {**fields, "ran": False}
        return fields

    def _log_failure(self, code: str, failure_class: str) -> None:
        """Logs a failure without its message, which may quote the payload. A workflow's cancel is only reported as a failure."""
        if self.job._is_cancelling and (code, failure_class) == ("cancelled", "permanent"):
            log.info("job %s cancelled", self.job._label)
        else:
            log.warning("job %s failed: %s (%s)", self.job._label, code, failure_class)

    async def _send(self, step: str, fields: dict[str, Any]) -> None:
        send = self._lease.send_once if self.job._reason == "shutdown" else self._lease.send
        try:
            await send(step, fields)
        except HoldfastError as error:
            if error.code != "not_found" or "jobs" not in fields or not self._engine.settings.create_queues:
                raise
            await self._engine.create_queues({follow_up["queue"] for follow_up in fields["jobs"]} - {self.job.queue})
            await send(step, fields)

    def _tell(self, verb: str, **fields: Any) -> dict[str, Any]:
        try:
            return self._ask(verb, fields).result()
        except concurrent.futures.CancelledError:
            raise Stopped("shutdown") from None

    async def _tell_async(self, verb: str, **fields: Any) -> dict[str, Any]:
        return await asyncio.wrap_future(self._ask(verb, fields))

    def _ask(self, verb: str, fields: dict[str, Any]) -> concurrent.futures.Future[dict[str, Any]]:
        if self._loop.is_closed():
            raise Stopped("shutdown")
        return asyncio.run_coroutine_threadsafe((self._call_about_parts if verb in VERBS else self._lease.step)(verb, fields), self._loop)

    @cached_property
    def _part_calls(self) -> PartCalls:
        return PartCalls(self._engine, self.job, self._lease, self.halt)

    async def _call_about_parts(self, verb: str, fields: dict[str, Any]) -> dict[str, Any]:
        if verb == "give_up":
            self._given_up = failure("permanent", fields["code"], fields["message"])
            self._loop.call_soon(self.halt, "stuck")
            return {}

        sent_at = self._loop.time()
        answer = await self._part_calls.call(verb, fields)

        if self.timeout and fields.get("restart_timeout"):
            self.timeout.restart(sent_at)
        for retry in fields.get("retries", ()):
            self._note_retry(retry)
        self._lease.note_cancel(answer)
        return answer

    def _add_parts_now(self, fields: dict[str, Any]) -> dict[str, Any] | None:
        """Tries to add parts without the engine's loop. Called on the handler's thread."""
        if self.timeout or not self._engine.shortcut.is_available:  # Only the engine's loop can restart a timeout.
            return None
        return self._part_calls.add_now(fields)

    def _note_retry(self, retry: dict[str, Any]) -> None:
        details = f"step {retry['name']}, attempt {retry['attempt']}, next in {retry['seconds']} s"
        log.warning("job %s failed: %s (%s)", self.job._label, retry["code"], details)
        self._has_step_failed = True
        self._record(has_failed=True)

    def _note_running_steps(self, announcement: dict[str, Any]) -> None:
        """Adds the running steps to the heartbeats, so that the server can name them after a crash. Called on the handler's thread."""
        self._lease.heartbeat["steps"] = announcement["steps"]
        if self.timeout:
            seconds = announcement.get("step_timeout_seconds")
            self.timeout.step_deadline = self._loop.time() + seconds if seconds else 0


def _replacement_for(outcome: Outcome, error: HoldfastError) -> Outcome | None:
    """Returns a failure to report instead of a rejected report, if any. Otherwise the job would rerun and be rejected again."""
    if error.code in ("lease_lost", "job_ended") or error.status == 0 or isinstance(error, NoSession):
        return None
    if error.retryable:
        # Follow-ups or an output may exceed a quota, but a bare failure does not.
        is_large = "jobs" in outcome.fields or "output" in outcome.fields
        return failure("transient", "report_refused", error) if is_large else None

    if "jobs" in outcome.fields and refused_field(error) != "output":
        return failure("permanent", "invalid_follow_up", error.message)
    if error.status not in (400, 413):
        return None
    return failure("permanent", "invalid_output" if "output" in outcome.fields else "report_refused", error.message)
