"""The replay engine: one run of a handler, from its first line to its end.

Calls register here under one lock, and then wait. `_next_request` advances the calls and returns the next request to send. It runs on
the loop of `Server.mailbox` whenever something has changed. A handler without concurrent branches takes a fast path: it receives recorded
outcomes, and begins and records steps, without going through that loop.
"""

import logging
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from .._client.async_client import BATCH_JOBS_MAX
from .._values.endings import Permanent, Snooze, Stopped, Suspended
from .._values.failures import Blame, blame, is_final
from .._values.plain import encode
from .branches.activity import Activity
from .branches.suspension import Suspension
from .call import WORKING, Call, State
from .calls import Calls
from .delivery import Delivery, current_actor, is_last_attempt
from .driver import Driver, Request
from .gate import Gate
from .history import History, Part, is_abandoned, lost, seconds_between
from .mode import Event, Mode
from .path import Path
from .server import NoRoom, Server, first_batch
from .step.shields import Shields
from .turns import Allowance, Turns

log = logging.getLogger("holdfast")

# Interval at which a job that cannot be suspended yet polls whether one of its waits is over.
POLL_SECONDS = 1
# Time that a handler has to cancel an abandoned step again, in addition to the time that the step took in the first
# run.
ABANDON_SECONDS = 30
# Maximum number of times in one delivery that a handler is rerun because it was suspended too early.
PATIENT_RUNS_MAX = 3


class Run:
    def __init__(self, job: Delivery):
        self._job = job
        self._rules = job._rules
        self._lock = threading.RLock()
        self.history = History(is_loaded=not job._claim.get("parts"))
        self._server = Server(job, self.history, self._lock)
        self._driver = Driver(self._server.loop, self._server.mailbox, self._lock, self._next_request, self._abort)
        self._activity = Activity(job, self._lock, self._driver.wake)
        self._calls = Calls()
        self._turns = Turns(job, self.history, self._activity, self._calls, self._driver.wake_later)
        self._names: set[str] = set()
        self._path = Path(job, self.history, self._names)
        self._gate = Gate(job, self.history, self._calls, self._activity, self._turns, self._path, self.stop)
        self._shields = Shields(job, self.history, self._turns)
        self._direct: Call | None = None
        self._overdue: list[str] = []  # The gathers that have timed out, and whose children must be cancelled.
        self._cancelled: list[Call] = []  # Abandoned calls, which are recorded only if the handler continues.
        self._stop: BaseException | None = None  # The error that ends the run, regardless of what the handler does.
        self._unwinding: BaseException | None = None  # The error that calls raise once no step is running.
        self._after_steps: list[Callable[[], None]] = []
        self._suspension: Suspension | None = None
        # The waits last sent to the server, with `Activity.changes` and the time of sending.
        self._sent: tuple[list[Call], int, float] = ([], 0, 0)
        self._ended: Event | None = None
        self._has_returned = self._is_final = self._has_raised = self._is_closed = False
        self._for_stragglers = Allowance()
        self.interrupted: list[str] = []  # The steps whose code was running when the worker ended the run.
        # If set, the handler must rerun in this delivery, and idle this many seconds before it is suspended.
        self.patience: float | None = None

    @property
    def is_stalled(self) -> bool:
        return self._turns.is_stalled

    def replay(self, type: str, name: str) -> Part | None:
        """Returns a recorded success without registering a call, if nothing else happens in the run. Otherwise the caller must `ask`."""
        job = self._job
        with self._lock:
            if self._calls or self._driver.is_active or self._stop or self._cancelled or job._reason or job._has_ended:
                return None
            if name in self._names or (actor := current_actor()) is not job._root:
                return None

            if part := self._turns.hand_over_next(actor, type, name):
                self._names.add(name)
                self._activity.disturb()
            return part

    def ask(self, call: Call) -> None:
        """Registers a call. The caller must then await `turn`, and finally call `leave`."""
        with self._lock:
            is_duplicate = call.name in self._names
            self._names.add(call.name)
            self._admit(call)
            if is_duplicate:
                raise Permanent("duplicate_step", f"the name {call.name} is used twice in one run (try: add an id or a number to it)")

            self._record_cancelled()
            if self.history.is_loaded and not self._stop:
                self._look_up(call)
                if call.state is State.ASKED and not self._overdue and self._gate.is_open(call):
                    self._begin(call)

    async def turn(self, call: Call) -> bool:
        """Waits for the call's turn. Returns true if the caller must do the call's work, and false once `call.part` holds the outcome."""
        if call.state is State.READY:
            await call.mode.give_way()

        with self._lock:
            if call.state is State.READY and not self._driver.is_active and self._turns.is_next(call.part):
                self._turns.hand_over(call)
            if call.state not in (State.RUNNING, State.RELEASED):
                call.event = call.mode.event()
                self._driver.wake()
            event = call.event

        if event:
            await event.wait()
        if call.error:
            raise call.error
        return call.state is State.RUNNING

    def submit(self, call: Call, entry: dict[str, Any] | None) -> None:
        """Queues a step's `entry` for recording. If `entry` is None, queues the prepared children of a gather instead."""
        is_alone = not (call.mode.is_async or call.blocked_loop or self._activity.is_concurrent or self._driver.is_active or self._stop)
        part = self._server.record_now(call.entry_of(entry)) if entry and is_alone else None

        with self._lock:
            if self._is_closed:
                self._calls.release(call, State.RELEASED, self._error_for_calls())
            elif part:
                self._calls.resolve(call, part)
            elif entry:
                self._queue(call, entry)
            else:
                self._calls.move(call, State.ADDING)

    def retry(self, call: Call, report: dict[str, Any]) -> None:
        """Queues the report of a step's failed attempt. The step's next turn is its next attempt."""
        with self._lock:
            if self._is_closed:
                self._calls.release(call, State.RELEASED, self._error_for_calls())
            else:
                call.retry = report
                self._calls.move(call, State.RETRYING)

    def is_unattended(self, call: Call) -> bool:
        """Returns whether the handler has started a step and has ended without awaiting anything, so that the step has lost no race."""
        return self._job._has_ended and call.starts_branch and not call.has_shield and call.turn == self._turns.count

    async def refuse(self, call: Call, error: BaseException) -> None:
        """Handles an error that is not recorded.

        In a workflow, the error stops the run. In a task, this returns and the caller raises the error.
        """
        with self._lock:
            if call.error:
                return
            if not self._rules.records_failures:
                if call.state is State.RUNNING and not call.children:
                    self._fail_waits(error)
                return

            self.stop(error)
            if self._unwinding or self._is_closed:
                raise self._error_for_calls()
            if call.blocked_loop:  # The running steps may need this loop.
                raise error

            self._calls.add(call)
            self._calls.move(call, State.ASKED)
        await self.turn(call)

    def cancel(self, call: Call, seconds: float) -> None:
        """Notes that the handler has cancelled a call whose work has begun, or has cancelled a wait through its own timer."""
        with self._lock:
            if self._rules.records_failures and not (self._stop or call.has_shield):
                record = Call(call.mode, call.name)
                record.has_left = True
                record.entry = {**call.ending("abandoned"), "duration_ms": round(seconds * 1000)}
                record.seen = call.seen
                self._cancelled.append(record)

    def defer_cancel(self, call: Call) -> None:
        """Notes that the task of a step with `shield` was cancelled, and stays in the call until the step has its outcome."""
        with self._lock:
            if not call.deferred_cancels:
                call.has_lost_to_timer = call.turn == self._turns.count
            call.deferred_cancels += 1

    def leave(self, call: Call) -> None:
        with self._lock:
            if call not in self._calls:
                return
            self._calls.leave(call)
            if call is self._direct:
                self._direct = None

            if call.has_shield:
                self._shields.note_leave(call)
                if call.has_lost_to_timer and call.entry and not self._job._has_ended:
                    self._run_again()  # A later run receives the outcome before the timer fires.

            if call.state is State.RELEASED:
                self._gate.races.note_outcome(call.actor)
            elif self._rules.records_failures:
                self._note_cancellation(call)

            self.history.pass_by(call.name)
            self._activity.disturb()
            if self._calls or self._stop or self._ended or self._overdue:
                self._driver.wake()

    def note_cancelling(self) -> None:
        self._driver.wake()

    def stop(self, error: BaseException) -> None:
        """Prevents further steps from beginning, and ends the run with `error`."""
        with self._lock:
            if not self._stop:
                self._stop = error
                self._driver.wake()

    def has_stopped_for(self, error: BaseException) -> bool:
        return self._stop is error

    def halt(self, reason: str) -> None:
        """Stops the run at the worker's request. Running steps are still recorded only if the reason is `cancelled`."""
        with self._lock:
            if reason == "cancelled":
                self.stop(Stopped(reason))
            else:
                self._abort(Stopped(reason))

    def after_steps(self, callback: Callable[[], None]) -> None:
        """Calls `callback` once the stopped run has no unfinished step, unless the handler ends first."""
        with self._lock:
            if self._unwinding or self._is_closed:
                callback()
            else:
                self._after_steps.append(callback)

    async def finish(self, mode: Mode, error: BaseException | None) -> BaseException | None:
        """Waits for the pending steps after the handler has ended. Returns the error that replaces the handler's outcome, if any."""
        with self._lock:
            self._has_returned = error is None
            self._is_final = error is None or is_final(error, is_last_attempt(self._job))
            self._shields.note_end(error)
            self._after_steps = []
            if self._suspension:
                self._suspension.note_end(self._job._root, error)
            if self._has_returned:
                self._record_cancelled()

            self._activity.disturb()
            has_reports = self._overdue or self._cancelled or self._path.added or self._path.early_cancel
            if not (self._calls or self._suspension or has_reports or self._divergence()) and self.history.is_loaded:
                self._close()
            elif not self._is_closed:
                self._ended = mode.event()
                self._driver.wake()

        if self._ended:
            await self._ended.wait()
        with self._lock:
            if unfinished := self._shields.error(self.stop):
                return self._stop or unfinished

        # Ignore a stop from the worker that no call has raised: the handler has already done all its work.
        return None if isinstance(self._stop, Stopped) and not self._has_raised else self._stop

    def _admit(self, call: Call) -> None:
        job = self._job
        call.starts_branch = self._activity.add(call.actor)
        if job._reason:
            self.halt(job._reason)

        if self._suspension and self._unwinding:
            self._suspension.note_call(call.actor)
        if call.has_shield:
            self._shields.add(call)

        may_be_late = call.has_shield and self._shields.outlast_handler and not (self._stop or self._is_closed)
        if self._unwinding or (job._has_ended and not may_be_late):
            call.error = self._error_for_calls()
            self._driver.wake()
            raise call.error

        if call.is_direct:
            self._direct = call
        elif call.blocked_loop and self._calls:  # The calls that this call waits for may need the blocked loop.
            raise Permanent("async_handler", f"{call.name} would block the event loop, which other calls need (try: use the _async forms)")

        call.seen = self._turns.seen
        call.turn = self._turns.count
        self._calls.add(call)
        self._activity.disturb()
        if call.actor is not job._root:
            self._gate.races.note_call(call.actor, call.name)

    def _note_cancellation(self, call: Call) -> None:
        """Handles a call whose task was cancelled before the call had returned."""
        seconds = time.monotonic() - call.asked_at
        is_open = call.state in (State.ASKED, State.WAITING, State.RETRYING) or (call.children and call.state is State.RUNNING)

        if self._rules.keeps_step_states and (call.state is State.ADDING or (is_open and (call.is_resumed() or call.retry))):
            self._calls.discard(call)
            self.cancel(call, seconds)
        elif call.state in (State.RECORDING, State.WAITING, State.READY) and not self._job._has_ended:
            # If a timer caused the cancellation rather than another outcome, a later run would diverge, because it
            # would receive this call's outcome before the timer fires.
            if call.entry and call.turn == self._turns.count:
                self._run_again()
            elif call.wait and not call.entry and not self._turns.may_have_caused(call):
                self.cancel(call, seconds)

    def _error_for_calls(self) -> BaseException:
        is_first = not self._has_raised
        error = self._unwinding or Stopped("ended")
        self._has_raised = self._has_raised or not self._job._has_ended
        if isinstance(error, Exception):  # Raise the error only once, so that a handler that catches it and retries still ends.
            return error if is_first and not self._job._has_ended else Suspended()
        return type(error)(*error.args)

    def _look_up(self, call: Call) -> None:
        if part := call.outcome_in(self.history):
            if call.cancels_children and part["type"] == "timer" and call.children and call.children.may_be_open():
                self._overdue.append(call.name)
            if not is_abandoned(part):
                self._calls.resolve(call, part)
            else:
                self._calls.move(call, State.ABANDONED)
                call.deadline = time.monotonic() + seconds_between({"ended": part.get("started")}, part) + ABANDON_SECONDS
        elif call.wait and not call.children:
            self._calls.move(call, State.WAITING)
        elif call.is_retry and not (call.has_backed_off or call.is_direct or (call.may_have_begun and self._gate.is_cancel_due)):
            # A retry that is due is a wait too, because the server then records the timers that have run out meanwhile.
            self._calls.await_retry(call)

    def _begin(self, call: Call) -> None:
        if self._rules.works_by_step and self._job._is_stopping():
            self.stop(Snooze(0))
            return

        if not call.children:
            try:
                self.history.check_room(call.name, self._calls.count(*WORKING))
            except Permanent as error:
                self._fail(call, error)
                return
        self._calls.release(call, State.RUNNING)

    def _queue(self, call: Call, entry: dict[str, Any]) -> None:
        call.entry = call.entry_of(entry)
        self._calls.add(call)
        self._calls.move(call, State.RECORDING)

    def _record_cancelled(self) -> None:
        while self._cancelled and not self._stop:
            call = self._cancelled.pop(0)
            self._queue(call, call.entry or {})

    def _fail(self, call: Call, error: BaseException) -> None:
        """Fails a call with an error that the library raised."""
        with self._lock:
            if call.has_left:
                self._calls.discard(call)
            if self._rules.records_failures or isinstance(error, (Stopped, Suspended)):
                self.stop(error)
                if call.state is not State.RELEASED:
                    self._calls.move(call, State.ASKED)
            else:
                self._calls.release(call, State.RELEASED, error)

    def _fail_waits(self, error: BaseException) -> None:
        """Fails a task's waits when a concurrent step fails.

        Otherwise a wait would hide the error and delay the retry until the wait ends.
        """
        for call in self._calls.having(State.WAITING, State.ASKED, State.ADDING) if isinstance(error, Exception) else ():
            if call.wait:
                self._fail(call, error)

    def _run_again(self) -> None:
        if not self._stop:
            self.stop(Suspended())
            self.patience = self._job._patience

    def _next_request(self) -> Request:
        if self._is_closed:
            return None
        if self._direct:
            return self._next_of_direct(self._direct)

        # Fast path for each step of a handler without branches.
        if len(self._calls) == 1 and not (self._stop or self._ended or self._overdue):
            [call] = self._calls
            if call.state is State.RECORDING:
                return partial(self._record, [call])
            if call.state is State.READY and self._turns.is_next(call.part):
                self._turns.hand_over(call)
                return None

        if not self._stop:
            if not self.history.is_loaded:
                return self._load
            for call in self._calls.having(State.ASKED, State.WAITING):
                self._look_up(call)
        if self._overdue:
            return self._cancel_overdue

        self._turns.begin_check()
        unannounced = self._begin_asked() if self._turns.hand_over_ready(bool(self._ended)) else []
        if recording := self._calls.having(State.RECORDING):
            return partial(self._record, recording)
        if retrying := self._calls.having(State.RETRYING):
            return partial(self._report_retries, retrying[:BATCH_JOBS_MAX])
        if unannounced:
            return partial(self._announce, unannounced)

        for call in self._calls.having(State.ADDING):
            if not self._stop:
                return partial(self._add_children, call)
            self._fail(call, self._stop)

        self._gate.check_abandoned(self._driver.wake_later)
        if self._turns.must_give_way() and not self._ended:
            self.stop(Snooze(1))
        if self._shields.outlast_handler and not self._stop:
            return self._next_of_shields()
        return self._next_of_end() if self._stop or self._ended else self._next_of_waits()

    def _next_of_direct(self, call: Call) -> Request:
        if call.state is State.ASKED and not self._stop:
            if not self.history.is_loaded:
                return self._load
            self._look_up(call)
            if call.state is State.ASKED:
                self._begin(call)

        if call.state is State.ASKED:
            self._has_raised = True
            self._calls.release(call, State.RELEASED, Suspended())
        return partial(self._record, [call]) if call.state is State.RECORDING else None

    def _begin_asked(self) -> list[Call]:
        """Lets the new steps and gathers begin, or a cancel interrupt them. Returns the steps that must be announced first."""
        if self._stop or self._gate.is_recording_cancelled():
            return []
        if self._ended:
            self._gate.drop_unwanted(self._shields.outlast_handler)

        asked = self._calls.having(State.ASKED)
        if exposed := self._gate.exposed_to_cancel():
            if not (self._ended or any(call.outlasts_cancel() for call in asked)) and self._gate.may_interrupt(exposed):
                self._record_cancelled()
                for call in exposed:
                    call.seen = self._turns.seen
                    self._queue(call, call.ending("cancelled"))
            asked = [call for call in self._calls.having(State.ASKED) if call.outlasts_cancel()]

        if not asked or not (self._ended or not self._activity.is_concurrent or self._turns.is_quiet()) or not self._gate.admits(asked):
            return []
        if any(map(self._gate.must_announce, asked)):
            return [call for call in asked if call.is_step]

        for call in asked:
            if not self._stop:
                self._begin(call)
        return []

    def _next_of_waits(self) -> Request:
        waits = self._calls.having(State.WAITING)
        is_working = self._calls.count(*WORKING, State.ABANDONED)
        if not waits:  # A wait that the handler has cancelled must not time out during a later step.
            return partial(self._poll, []) if is_working and self._sent[0] else None

        if self._calls.count(State.READY, State.ASKED) or self._gate.exposed_to_cancel() or not self._turns.is_quiet():
            return None
        if not self._rules.waits_as_set:
            return None if is_working else partial(self._wait_for_one, waits[0])

        if self._cancelled:
            self._record_cancelled()
            return self._next_request()

        # A request that lacks a wait of the previous delivery would restart the clock of that wait.
        if (self._path.unasked_wait() and not self._turns.is_at_rest()) or not self._gate.admits(waits):
            return self._next_of_end() if self._stop else None

        sent, changes, sent_at = self._sent
        seconds = sent_at + POLL_SECONDS - time.monotonic()
        if waits != sent or seconds <= 0 or (not is_working and changes != self._activity.changes):
            return partial(self._poll, waits)

        self._driver.wake_later(seconds)
        if is_working or (busy := self._turns.busy()) is None or self._turns.awaits_neighbours():
            return None

        limit = self._turns.busy_seconds() if busy else 0
        if (waited := self._turns.seconds_unchanged()) < max(limit, self._job._patience):
            self._turns.look_again()
            return None

        self._suspend(Suspension([call.wait or {} for call in waits], self._turns.seen, busy, waited))
        return self._next_of_end()

    def _next_of_shields(self) -> Request:
        """Waits for the retries of the shielded steps that have outlasted the handler."""
        if self._calls.count(*WORKING, State.READY, State.ASKED) or (self._activity.is_concurrent and self._shields.awaits_branches()):
            return None

        if waits := self._shields.in_backoff():
            if waits != self._sent[0]:
                return partial(self._poll, waits)
            self._suspend(Suspension([call.wait or {} for call in waits], self._turns.seen))
        return self._next_of_end()

    def _suspend(self, suspension: Suspension) -> None:
        if not self._stop:
            self._suspension = suspension
            suspension.has_seen_cancel = self._gate.is_cancel_due and bool(self._ended or not self._gate.exposed_to_cancel())
            self.stop(Suspended())

    def _next_of_end(self) -> Request:
        if self._calls.count(*WORKING, State.READY) or (not self._stop and self._calls.count(State.ASKED)):
            return None

        if not self._ended:
            # Wait until the handler is quiet: code that has just received an outcome may be about to return.
            if not self._unwinding and (self._suspension or self._turns.is_quiet()):
                self._unwind()
            elif self._suspension and self._suspension.needs_watching and self._activity.is_concurrent:
                self._suspension.is_unaffected = self._turns.busy() == set()
            return None

        # A branch that has lost a race may still be in I/O, and reach a missing part afterwards.
        is_premature = self._suspension and self._suspension.patience is not None
        change = None if is_premature else self._path.change(self._has_returned and not self._stop, bool(self._suspension))
        message = self._divergence()
        if (change or message) and not self._stop and self._turns.busy() != set() and self._for_stragglers.spend():
            return None

        if change and not self._job._reason:
            return partial(self._report_change, change)
        if self._suspension:
            return self._end_suspended

        if message:
            self._stop = Permanent("diverged", f"{message} (try: branch only on recorded values; a replay accepts this path)")
        elif self._is_final and not self._stop and self._abandon_gathers():
            return self._next_request()

        for call in self._calls.having(State.WAITING) if self._has_returned and not self._stop else ():
            if call.is_retry:
                log.warning("job %s: the handler has ended, so the failed step %s gets no further attempt", self._job._label, call.name)
        self._close()
        return None

    def _abandon_gathers(self) -> bool:
        """Queues the records that cancel the children which must not outlast the handler. Returns whether there are any."""
        for call in self._calls.having(State.WAITING):
            if call.cancels_children and call.is_resumed():
                call.cancels_children = False
                self.cancel(call, time.monotonic() - call.asked_at)

        self._cancelled = [call for call in self._cancelled if call.entry and call.entry.get("gather") and self._rules.keeps_step_states]
        has_any = bool(self._cancelled)
        self._record_cancelled()
        return has_any

    def _divergence(self) -> str | None:
        return self._path.divergence(self._server.has_recorded) if self._has_returned and not self._stop else None

    def _unwind(self) -> None:
        """Raises an error in the pending calls.

        Except on an abort, this follows the running steps, because a task group would cancel them.
        """
        stop = self._stop
        self._unwinding = self._unwinding or (stop if isinstance(stop, (Permanent, Stopped)) else Suspended())
        self._release_pending()
        while self._after_steps:
            self._after_steps.pop()()

    def _release_pending(self) -> None:
        self._activity.disturb()
        for call in self._calls:
            if call.state not in (State.RUNNING, State.RELEASED):
                self._calls.release(call, State.RELEASED, self._error_for_calls())

    def _abort(self, error: BaseException) -> None:
        """Ends the run without waiting for its steps, whose results could not be recorded."""
        if not self._is_closed:
            self.interrupted = [call.name for call in self._calls.having(State.RUNNING) if not call.children]
            self._stop = error
            self._suspension = None
            self.patience = None
            self._unwinding = error if isinstance(error, Exception) else None
            self._unwind()
            self._close()

    def _close(self) -> None:
        self._is_closed = self._driver.is_closed = True
        self._release_pending()
        if self._ended:
            self._ended.set()

    async def _load(self) -> None:
        try:
            await self._server.load()
        except Exception as error:
            self.stop(error)

    async def _announce(self, calls: list[Call]) -> None:
        try:
            await self._server.announce({call.name: call.timeout_seconds for call in calls})
        except Exception as error:
            self.stop(error)
        for call in calls:
            call.is_announced = True

    async def _report_retries(self, calls: list[Call]) -> None:
        try:
            await self._server.report(retries=[call.retry for call in calls], restart_timeout=True)
        except Exception as error:
            for call in calls:
                self._fail(call, blame(error, Blame(call.name)))
            return

        with self._lock:
            for call in calls:
                assert call.step_state
                call.step_state.attempts += 1
                call.step_state.is_due = call.may_have_begun = False
                if call.state is State.RETRYING:
                    self._calls.await_retry(call)

    async def _cancel_overdue(self) -> None:
        with self._lock:
            names, self._overdue = self._overdue[:BATCH_JOBS_MAX], self._overdue[BATCH_JOBS_MAX:]
        try:
            await self._server.report(cancel_children=names)
        except Exception as error:
            self.stop(error)

    async def _report_change(self, change: dict[str, str]) -> None:
        self._path.note_reported(change)
        with suppress(Exception):  # The warning is logged, and the event is not worth failing the job for.
            await self._server.report(path_changed=change)

    async def _record(self, calls: list[Call]) -> None:
        entries = [call.entry or {} for call in calls]
        if len(calls) > 1:
            entries = list(first_batch(entries))

        try:
            parts = await self._server.record(entries)
        except NoRoom:
            await self._wait_for_room(calls)
        except Exception as error:
            if len(entries) > 1 and isinstance(error, Permanent):  # Retry one by one, because only one entry may be at fault.
                for call in calls[:len(entries)]:
                    await self._record([call])
                return
            for call in calls[:len(entries)]:
                self._fail(call, blame(error, Blame(call.name)))
        else:
            with self._lock:
                for call, part in zip(calls, parts, strict=False):
                    if call.has_left:
                        self._calls.discard(call)
                        self.history.pass_by(call.name)
                    elif call.state is State.RECORDING:
                        self._calls.resolve(call, part)

    async def _wait_for_room(self, calls: list[Call]) -> None:
        """Suspends the job until the server has capacity.

        The worker keeps the step results, so that a redelivery to the same worker need not rerun the steps.
        """
        kept = {call.name: call.entry for call in calls if call.entry and not call.children and not call.has_left}
        if kept:
            self._job._claim.setdefault("kept", {}).update(kept)
            await self._server.call("keep", {"steps": kept})

        room: dict[str, Any] = {"name": calls[0].name, "for": "room"}
        if calls[0].entry:
            room["bytes"] = len(encode(calls[0].entry["output"]))

        with self._lock:
            waits = [call.wait or {} for call in self._calls.having(State.WAITING) if self._rules.waits_as_set]
            self._suspend(Suspension([room, *waits], self._turns.seen))
            for call in calls:
                self._fail(call, Suspended())

    async def _add_children(self, call: Call) -> None:
        assert call.children
        try:
            if await call.children.add_next(self._server):
                await self._conclude(call)
        except NoRoom:
            await self._wait_for_room([call])
        except Exception as error:
            self._fail(call, error)

    async def _conclude(self, call: Call) -> None:
        """Makes a gather wait for its children, or records the outcome if all children have ended."""
        assert call.children
        if self._rules.cleans_up and not self._job._is_cancelling and call.children.have_cancelled():
            await self._server.announce({})  # The response shows whether the children were cancelled with the job.

        with self._lock:
            if call.has_left:
                self._calls.discard(call)
            elif call.state in (State.ADDING, State.WAITING):
                # An operator may replay a child between the end of the wait and the read, which reopens the gather.
                if call.children.is_open() or (self._gate.is_cancel_due and call.children.have_cancelled()):
                    self._calls.move(call, State.WAITING)
                elif entry := call.children.entry():
                    self._queue(call, entry)
                else:
                    self._calls.resolve(call, call.children.unrecorded_outcome())

    async def _poll(self, waits: list[Call]) -> None:
        self._sent = (waits, self._activity.changes, time.monotonic())
        try:
            seen = max((call.seen for call in waits), default=0)
            if any(call.wait and call.wait["for"] == "message" for call in waits):
                # The server binds a message only if the handler has seen every step.
                seen = max(self._turns.seen, self.history.passed_sequence)

            fields = {"any": [call.wait for call in waits], "seen": seen, "stay": True}
            over = set((await self._server.call("wait", fields))["over"])
            await self._read_outcomes([call for call in waits if call.name in over])
        except Exception as error:
            self.stop(error)

    async def _wait_for_one(self, call: Call) -> None:
        fields = {**(call.wait or {}), "seen": call.seen}
        try:
            if (await self._server.call("wait", fields))["state"] == "running":
                await self._read_outcomes([call])
            else:
                self._job._suspend()
                self.stop(Suspended())
        except Exception as error:
            self._fail(call, error)

    async def _read_outcomes(self, calls: list[Call]) -> None:
        if not calls:
            return
        self._sent = ([call for call in self._sent[0] if call not in calls], 0, 0)
        await self._server.read_news()

        for call in calls:
            if call.is_step:
                with self._lock:
                    self._calls.end_backoff(call)
                continue

            wait = call.wait or {}
            type = "signal" if wait["for"] == "signal" else "timer"
            name = wait.get("of", call.name)
            if not call.outcome_in(self.history) and not call.children:
                await self._server.read(type=type, prefix=name)

            if call.outcome_in(self.history):
                continue
            if not call.children:
                raise lost(type, name)
            await call.children.read(self._server)
            await self._conclude(call)

    async def _end_suspended(self) -> None:
        suspension = self._suspension
        assert suspension
        self.patience = suspension.patience if self._job._patient_runs < PATIENT_RUNS_MAX else None

        if self.patience is None:
            fields: dict[str, Any] = {"any": suspension.waits} if self._rules.waits_as_set else suspension.waits[0]
            if suspension.has_seen_cancel:
                fields["cancelling"] = True
            if (await self._server.call("wait", {**fields, "seen": suspension.seen}))["state"] == "running":
                self.patience = self._job._patience
            else:
                self._job._suspend()

        with self._lock:
            if not self._is_closed:
                self._close()
