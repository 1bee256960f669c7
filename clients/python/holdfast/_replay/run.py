"""The replay engine: one run of a handler, from its first line to its end.

Calls register here under one lock, and then wait. `_next_request` advances the calls and returns the next request to send. It runs on
the loop of `Server.mailbox` whenever something has changed. A handler without concurrent branches takes a fast path: it receives recorded
outcomes, and begins and records steps, without going through that loop.

A cancel, a rollback, a continuation and the end of the handler all work alike: they park every call that need not finish.
"""

import asyncio
import logging
import threading
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any

from .._client.async_client import BATCH_JOBS_MAX
from .._values.endings import Permanent, Snooze, Stopped, Suspended
from .._values.failures import Blame, blame, is_final
from .._values.plain import encode
from .branches.activity import Activity
from .branches.leaving import interrupt
from .call import WORKING, Call, State
from .calls import Calls
from .delivery import Actor, Delivery, current_actor, is_last_attempt
from .driver import Driver, Request
from .ending import CANCELLED, CONTINUED, Ending
from .history import History, Part, is_abandoned, lost, seconds_between
from .mode import Event, Mode
from .path import Path
from .server import NoRoom, Server, first_batch
from .thresholds import BUSY_SECONDS, STUCK_SECONDS
from .turns import Turns
from .undo.compensation import Compensation, rolled_back
from .undo.undos import Undos

log = logging.getLogger("holdfast")

# Interval at which a job that cannot be suspended yet polls whether one of its waits is over.
POLL_SECONDS = 1


class Run:
    def __init__(self, job: Delivery):
        self._job = job
        self._lock = threading.RLock()
        self.history = History(is_loaded=not job._claim.get("parts"))
        self._server = Server(job, self.history, self._lock)
        self._driver = Driver(self._server.loop, self._server.mailbox, self._lock, self._next_request, self._abort)
        self._activity = Activity(job, self._lock, self._driver.wake)
        self._calls = Calls()
        self._undos = Undos(job, self.history)
        self._turns = Turns(job, self.history, self._activity, self._calls, self._undos, self._driver.wake_later)
        self._names: set[str] = set()
        self._path = Path(job, self.history, self._names, self._calls, self._activity, self._turns, self.stop)
        self._ending = Ending(job, self._calls, self._activity, self._turns, self._driver.wake)
        self._compensation = Compensation(job, self.history, self._calls, self._turns, self._path, self._undos, self._ending)
        self._direct: Call | None = None
        self._overdue: list[str] = []  # The gathers that have timed out, and whose children must be cancelled.
        self._abandoned: list[Call] = []  # The records of cancelled calls, which are sent only if the handler continues.
        # The waits last sent to the server, with `Activity.changes` and the time of sending.
        self._sent: tuple[list[Call], int, float] = ([], 0, 0)
        self._is_closed = False
        self.interrupted: list[str] = []  # The steps whose code was running when the worker ended the run.

    @property
    def must_rerun(self) -> bool:
        return self._ending.must_rerun

    @property
    def is_stalled(self) -> bool:
        return self._turns.is_stalled

    def replay(self, type: str, name: str) -> Part | None:
        """Returns a recorded success without registering a call, if nothing else happens in the run. Otherwise the caller must `ask`."""
        job = self._job
        with self._lock:
            if self._calls or self._driver.is_active or self._ending.reason or self._abandoned or job._reason or job._has_ended:
                return None
            if name in self._names or job._is_continuing or (actor := current_actor()) is not job._root:
                return None

            if part := self._turns.hand_over_next(actor, type, name):
                self._names.add(name)
                self._activity.disturb()
            return part

    def ask(self, call: Call) -> None:
        """Registers a call. The caller must then await `turn`, and finally call `leave`."""
        with self._lock:
            names = (call.name, f"undo:{call.name}") if call.undo else (call.name,)
            duplicates = self._names.intersection(names)
            self._names.update(names)
            self._admit(call)
            if duplicates:
                raise Permanent("duplicate_step", f"the name {min(duplicates)} is used twice in one run (try: add an id or a number to it)")

            if call.undo:
                self._undos.declare(call)
            if call.is_rollback:
                call.must_finish = True
                self._compensation.rollbacks.append(call)

            self._record_abandoned()
            if self.history.is_loaded and not self._ending.reason:
                self._look_up(call)
                if call.state is State.ASKED and self._may_begin_at_once(call):
                    self._begin(call)

    async def turn(self, call: Call) -> bool:
        """Waits for the call's turn. Returns true if the caller must do the call's work, and false once `call.part` holds the outcome."""
        if call.state is State.RUNNING and not call.start:
            return True
        try:
            return await self._turn(call)
        except asyncio.CancelledError:
            if not call.must_finish or self._ending.unwinding:
                raise
            self._note_cancellation(call)

        # The task stays in the call, so that its blocks stay open. After a second cancellation, the call goes on without the task.
        with suppress(Exception):
            await self._turn(call)
        raise asyncio.CancelledError

    def submit(self, call: Call, entry: dict[str, Any] | None) -> None:
        """Queues a step's `entry` for recording. If `entry` is None, queues the prepared children of a gather instead."""
        is_alone = not (call.mode.is_async or call.blocked_loop or call.start or self._activity.is_concurrent or self._driver.is_active)
        part = self._server.record_now(call.entry_of(entry)) if entry and is_alone and not self._ending.reason else None

        with self._lock:
            if self._is_closed:
                self._park(call)
            elif part:
                self._calls.resolve(call, part)
            elif entry:
                self._queue(call, entry)
            else:
                self._calls.move(call, State.ADDING)
            if call.start:
                self._driver.wake()

    def retry(self, call: Call, report: dict[str, Any]) -> None:
        """Queues the report of a step's failed attempt. The step's next turn is its next attempt."""
        self._job._states.end(call.name)
        with self._lock:
            if self._is_closed:
                self._park(call)
            else:
                call.retry = report
                self._calls.move(call, State.RETRYING)
                self._driver.wake()

    def move(self, undo: Call) -> bool:
        """Has an interrupted undo begin again on a new thread. Returns false if the run has stopped, or the undo has moved before."""
        with self._lock:
            if self._ending.reason or undo.has_moved:
                return False
            undo.has_moved = True
            self._calls.move(undo, State.ASKED)
            self._driver.wake()
            return True

    def is_unattended(self, call: Call) -> bool:
        """Returns whether the handler has started a step and has ended without awaiting anything, so that the step has lost no race."""
        return self._job._has_ended and call.starts_branch and not call.must_finish and call.turn == self._turns.count

    def fail(self, call: Call, error: BaseException) -> None:
        """Parks a call, and stops the run with an error that is not recorded."""
        self._job._states.end(call.name)
        with self._lock:
            if call.must_finish and not call.part:
                self.stop(error)
            else:
                self.reject(error)
            self._calls.add(call)
            self._park(call)
            self._driver.wake()

    def reject(self, error: BaseException) -> None:
        """Stops the run for a mistake of the handler, unless the job is cancelled."""
        with self._lock:
            if self._job._is_cancelling:
                self._ending.rejection = self._ending.rejection or error
            else:
                self.stop(error)

    def has_rejected(self, error: BaseException) -> bool:
        return error is self._ending.reason or error is self._ending.rejection

    def abandon(self, call: Call, seconds: float) -> None:
        """Notes that the handler has cancelled a call whose work has begun, or has cancelled a wait through its own timer."""
        with self._lock:
            if not self._ending.reason:
                self._abandoned.append(call.abandonment(seconds))

    def leave(self, call: Call) -> None:
        with self._lock:
            if call not in self._calls:
                return
            self._calls.leave(call)
            if call is self._direct:
                self._direct = None

            if call.state is State.RELEASED:
                self._path.races.note_outcome(call.actor)
            elif not call.must_finish:
                self._ending.unawaited.discard(call)
                self._note_cancellation(call)

            self.history.pass_by(call.name)
            self._activity.disturb()
            is_ending = self._ending.reason or self._ending.ended or self._job._is_cancelling or self._job._is_continuing
            if self._calls or self._overdue or is_ending:
                self._driver.wake()

    def wake(self) -> None:
        """Has the run checked, because its job has been cancelled or continued."""
        self._driver.wake()

    def stop(self, error: BaseException) -> None:
        """Prevents further steps from beginning, and ends the run with `error`."""
        with self._lock:
            self._ending.stop(error)

    def halt(self, reason: str) -> None:
        """Ends the run at the worker's request."""
        with self._lock:
            self._abort(Stopped(reason))

    async def finish(self, mode: Mode, error: BaseException | None) -> BaseException | None:
        """Waits for the pending steps after the handler has ended. Returns the error that replaces the handler's outcome, if any."""
        job = self._job
        with self._lock:
            self._ending.note_end(error)
            if not self._ending.error:
                self._record_abandoned()

            self._activity.disturb()
            has_work = self._calls or self._overdue or self._abandoned or job._is_cancelling or self._undos.to_mark_late()
            if self.history.is_loaded and not (has_work or self._ending.reason or self._divergence()):
                self._close()
            elif not self._is_closed:
                self._ending.ended = mode.event()
                self._driver.wake()

        if self._ending.ended:
            await self._ending.ended.wait()

        if self._ending.reason is CANCELLED:
            return Stopped("cancelled")
        # Ignore a stop from the worker that no call has raised: the handler has already done all its work.
        is_too_late = isinstance(self._ending.reason, Stopped) and not (self._ending.has_raised or self._ending.ended)
        return None if is_too_late or self._ending.reason is CONTINUED else self._ending.reason

    async def _turn(self, call: Call) -> bool:
        if call.state is State.READY:
            await call.mode.give_way()

        with self._lock:
            if call.state is State.READY and not self._driver.is_active and self._is_next(call):
                self._turns.hand_over(call)
            if call.state is not State.RELEASED and (call.start or call.state is not State.RUNNING):
                call.event = call.mode.event()
                self._driver.wake()
            event = call.event

        if event:
            await event.wait()
        if call.error:
            raise call.error
        return call.state is State.RUNNING

    def _admit(self, call: Call) -> None:
        job = self._job
        call.starts_branch = self._activity.add(call.actor)
        if job._reason:
            self.halt(job._reason)

        if self._ending.unwinding or job._has_ended or job._is_continuing:
            if self._ending.unwinding:
                self._ending.note_late_activity(call.actor)
            call.error = self._ending.error_for_calls()
            self._driver.wake()
            raise call.error

        if call.is_direct:
            self._direct = call
        elif call.blocked_loop and (self._calls or call.is_rollback):  # The calls that this call waits for may need the blocked loop.
            raise Permanent("async_handler", f"{call.name} would block the event loop, which other calls need (try: use the _async forms)")

        call.seen = self._turns.seen
        call.turn = self._turns.count
        self._calls.add(call)
        self._activity.disturb()
        if call.actor is not job._root:
            self._path.races.note_call(call.actor, call.name)

    def _is_next(self, call: Call) -> bool:
        """Returns whether a call's outcome may be delivered without a check of the run."""
        return len(self._calls) == 1 and not (self._compensation.rollbacks or self._job._is_continuing) and self._turns.is_next(call.part)

    def _may_begin_at_once(self, call: Call) -> bool:
        # A step must not begin while a pending outcome could make the handler cancel it.
        if len(self._calls) > 1 and (self._calls.count(State.READY) or self._is_recording_abandoned()):
            return False
        if self._job._is_cancelling or self._compensation.rollbacks or self._overdue or call.undo or self._undos.to_mark_late():
            return False
        return not self._must_announce(call) and self._path.is_clear(call)

    def _is_recording_abandoned(self) -> bool:
        return any(call.has_left for call in self._calls.having(State.RECORDING))

    def _must_announce(self, call: Call) -> bool:
        """Returns whether the server must know of a step before it begins. That takes a request, so it is done only if it may matter."""
        if not call.is_step or call.is_announced:
            return False
        return bool(call.timeout_seconds) or self._job._attempt > 1 or is_last_attempt(self._job)

    def _note_cancellation(self, call: Call) -> None:
        """Handles a call whose task was cancelled before the call had returned."""
        with self._lock:
            seconds = time.monotonic() - call.asked_at
            is_open = call.state in (State.ASKED, State.WAITING, State.RETRYING) or (call.children and call.state is State.RUNNING)

            if not call.must_finish and (call.state is State.ADDING or (is_open and (call.is_resumed() or call.retry))):
                self._calls.discard(call)
                self.abandon(call, seconds)
            elif self._job._has_ended or self._ending.reason:
                return
            elif (call.entry or (call.start and call.state is State.RUNNING)) and call.state is not State.PARKED:
                # If a timer caused the cancellation rather than another outcome, a later run would diverge, because it
                # would receive this call's outcome before the timer fires.
                if call.turn == self._turns.count and not call.is_rollback:
                    self.stop(Suspended())
                    self._ending.must_rerun = True
            elif call.wait and not call.is_step and call.state in (State.WAITING, State.READY) and not self._turns.may_have_caused(call):
                self.abandon(call, seconds)

    def _look_up(self, call: Call) -> None:
        if part := call.outcome_in(self.history):
            if call.cancels_children and part["type"] == "timer" and call.children and call.children.may_be_open():
                self._overdue.append(call.name)
            if not is_abandoned(part):
                self._resolve(call, part)
            else:
                self._calls.move(call, State.ABANDONED)
                call.deadline = time.monotonic() + seconds_between({"ended": part.get("started")}, part) + STUCK_SECONDS
        elif call.wait and not call.children:
            self._calls.move(call, State.WAITING)
        elif call.is_retry and not (call.has_backed_off or call.is_direct):
            # A retry that is due is a wait too, because the server then records the timers that have run out meanwhile.
            self._calls.await_retry(call)

    def _resolve(self, call: Call, part: Part) -> None:
        if call.start:
            self._job._states.end(call.name)
        if call.has_left and not call.is_rollback:
            self._calls.discard(call)
            self.history.pass_by(call.name)
        else:
            self._calls.resolve(call, part)

    def _begin(self, call: Call) -> None:
        if self._job._is_stopping():
            self.stop(Snooze(0))
            return

        if not (call.children or call.must_finish):
            try:
                self.history.check_room(call.name, self._calls.count(*WORKING))
            except Permanent as error:
                self.fail(call, error)
                return

        if call.start:
            self._calls.move(call, State.RUNNING)
            call.began_at = time.monotonic()
            # Code with a timeout runs on a thread of its own anyway.
            call.host = None if call.timeout_seconds or call.has_moved else self._event_of(call.actor)
            call.start(call.host)
        elif call.is_step or call.children:
            self._calls.release(call, State.RUNNING)
        else:
            self._queue(call, {"output": None})

    def _event_of(self, actor: Actor) -> Event | None:
        """Returns the event for which a parked thread waits. An undo runs on its step's thread, to which connections may be bound."""
        if not isinstance(actor, threading.Thread):
            return None
        if self._ending.ended and actor is self._job._root:
            return self._ending.ended
        return next((call.event for call in self._calls.having(State.PARKED) if call.actor is actor and call.event), None)

    def _queue(self, call: Call, entry: dict[str, Any]) -> None:
        call.entry = call.entry_of(entry)
        self._calls.add(call)
        self._calls.move(call, State.RECORDING)

    def _record_abandoned(self) -> None:
        while self._abandoned and not self._ending.reason:
            call = self._abandoned.pop(0)
            self._queue(call, call.entry or {})

    def _park(self, call: Call) -> None:
        if call.has_left and not call.is_rollback:
            self._calls.discard(call)
        elif self._ending.unwinding or self._is_closed:
            self._calls.release(call, State.RELEASED, self._ending.error_for_calls())
        elif not call.is_in_the_way:
            self._calls.move(call, State.PARKED)
        elif self._compensation.rollbacks and not self._ending.reason:
            self._calls.release(call, State.RELEASED, rolled_back(call))
            self._compensation.count_late_calls(1)
        else:
            self._ending.rejection = self._ending.rejection or CANCELLED
            self._calls.release(call, State.RELEASED, Suspended())

    def _park_unwanted(self) -> None:
        job = self._job
        is_overtaken = self._compensation.rollback or job._is_continuing
        if is_overtaken or job._is_cancelling or self._ending.ended:
            for call in self._calls.having(State.ASKED, State.WAITING, State.ABANDONED, *([State.READY] if is_overtaken else [])):
                if not self._may_go_on(call):
                    self._park(call)

    def _may_go_on(self, call: Call) -> bool:
        job = self._job
        if call.is_rollback:
            return not self._compensation.rollback and (call.state is State.READY or not job._is_cancelling)
        if call.state is State.READY:  # Only an overtaken call has an error at this point.
            return bool(call.error) and not job._is_continuing
        if call.must_finish or (call.undo and call.is_resumed()):
            # After the handler's failure, the mark stays, and a replay or a cancel makes the next attempt.
            return not (self._ending.error and call.is_retry) or job._is_cancelling or bool(self._compensation.rollbacks)

        if self._compensation.rollback or job._is_continuing:
            return False
        if self._ending.ended:
            return call.state is State.ASKED and not (job._is_cancelling or call.is_retry or call.cancels_children)
        return call.state is State.ABANDONED or bool(call.children and call.children.are_added())

    def _next_request(self) -> Request:
        if self._is_closed:
            return None
        if not (self.history.is_loaded or self._ending.reason):
            return partial(self._send, self._server.load)
        if self._direct:
            return self._next_of_direct(self._direct)

        # Fast path for each step of a handler without branches.
        if len(self._calls) == 1 and not (self._ending.reason or self._ending.ended or self._overdue):
            [call] = self._calls
            if call.state is State.RECORDING:
                return partial(self._record, [call])
            if call.state is State.READY and self._is_next(call):
                self._turns.hand_over(call)
                return None

        for call in self._calls.having(State.ASKED, State.WAITING) if not self._ending.reason else ():
            self._look_up(call)
        if self._overdue:
            return partial(self._send, self._cancel_overdue)

        self._turns.begin_check()
        self._park_unwanted()
        self._compensation.unblock_undo()
        preparation = self._begin_asked() if self._hand_over_ready() else None
        if recording := self._calls.having(State.RECORDING):
            return partial(self._record, recording)
        if retrying := self._calls.having(State.RETRYING):
            return partial(self._report_retries, retrying[:BATCH_JOBS_MAX])
        if preparation:
            return partial(self._send, preparation)

        for call in self._calls.having(State.ADDING):
            if not self._ending.reason:
                return partial(self._add_children, call)
            self._park(call)

        self._check_abandoned()
        if self._turns.must_give_way() and not self._ending.ended:
            self.stop(Snooze(1))
        if not self._ending.reason and (self._compensation.rollback or self._job._is_cancelling) and self._compensation.advance():
            return self._next_request()

        if self._job._is_cancelling:
            is_over = self._compensation.has_outrun_cancel()
        else:
            is_unfinished = self._compensation.rollbacks or self._calls.has_unfinished()
            is_over = bool(self._ending.ended or self._job._is_continuing) and not is_unfinished
        if is_over and not self._ending.ended:
            self.stop(CONTINUED)
        return self._next_of_end() if self._ending.reason or is_over else self._next_of_waits()

    def _next_of_direct(self, call: Call) -> Request:
        """Advances a client call that blocks the handler's loop."""
        if call.state is State.ASKED and not self._ending.reason:
            self._look_up(call)

        if call.state is State.ASKED:
            if self._ending.reason or self._job._is_cancelling or self._compensation.rollbacks:
                self._park(call)
            elif late := self._undos.to_mark_late():
                return partial(self._send, partial(self._mark, late))
            elif error := self._path.error_of(call):  # No other branch can move, so waiting for one would not help.
                self.fail(call, error)
            else:
                self._begin(call)
        return partial(self._record, [call]) if call.state is State.RECORDING else None

    def _hand_over_ready(self) -> bool:
        """Delivers the ready outcomes in order, and returns whether none is left. After the handler's end, none is held back."""
        if not (self._ending.reason or self._ending.ended or self._compensation.rollback) and (pair := self._calls.receive_beside_wait()):
            if not self._turns.is_quiet():
                return False
            problem = f"{pair[0].name} waits for a message while {pair[1].name} is pending too, so events could be lost or reordered"
            advice = "(try: wait for all of them in one select, with seconds for a timeout)"
            self.reject(blame(Permanent("concurrent_receive", f"{problem} {advice}"), Blame(pair[0].name, keeps_message=True)))
            for wait in pair:
                if wait.state not in WORKING:
                    self._park(wait)

        while call := self._calls.first_ready():
            if not (self._ending.ended or self._turns.may_hand_over(call)):
                return False
            if call.is_rollback:
                self._compensation.begin_rollback(call)
                self._park_unwanted()
            else:
                self._turns.hand_over(call)
        return True

    def _begin_asked(self) -> Request:
        """Lets the new steps and gathers begin. Returns the request that must be sent first, if any."""
        is_blocked = self._ending.ended or self._calls.count(State.ASKED, State.WAITING, State.PARKED)
        if is_blocked and (late := self._undos.to_mark_late()):
            return partial(self._mark, late)
        if self._ending.reason or self._is_recording_abandoned():
            return None

        asked = self._calls.having(State.ASKED)
        if self._compensation.rollbacks:
            asked = [call for call in asked if call is self._compensation.rollbacks[0] or (call.must_finish and not call.is_rollback)]
        if not asked or not (self._ending.ended or not self._activity.is_concurrent or self._turns.is_quiet()):
            return None
        if not (self._job._is_cancelling or self._compensation.rollback or self._path.admits(asked)):
            return None

        if unmarked := [call for call in asked if call.undo and call.name not in self._job._states.marks]:
            for call in unmarked:  # The server may store the mark whatever the handler does meanwhile.
                call.must_finish = True
            return partial(self._mark, unmarked)
        if any(map(self._must_announce, asked)):
            return partial(self._announce, [call for call in asked if call.is_step])

        for call in asked:
            if not self._ending.reason:
                self._begin(call)
        return None

    def _check_abandoned(self) -> None:
        """Fails a call that an earlier run has cancelled, if the handler waits in it for too long."""
        for call in self._calls.having(State.ABANDONED):
            if (seconds := call.deadline - time.monotonic()) > 0:
                self._driver.wake_later(seconds)
            else:
                subject = "wait" if call.wait else "step"
                self.fail(call, Permanent("diverged", f"an earlier run cancelled the {subject} {call.name}, and this one waits for it"))

    def _next_of_waits(self) -> Request:
        job = self._job
        waits = [call for call in self._calls.having(State.WAITING) if not (job._is_cancelling and call.children)]
        is_working = self._calls.count(*WORKING, State.ABANDONED)
        if not waits:  # A wait that the handler has cancelled must not time out during a later step.
            return partial(self._send, partial(self._poll, [])) if is_working and self._sent[0] else None

        if self._calls.count(State.READY, State.ASKED) or not self._turns.is_quiet():
            return None
        if any(call.takes_message for call in waits) and not self._turns.may_take_message():
            return None
        if self._abandoned:
            self._record_abandoned()
            return self._next_request()

        # A request that lacks a wait of the previous delivery would restart the clock of that wait.
        if not (job._is_cancelling or self._compensation.rollback):
            if (self._path.unasked_wait() and not self._turns.is_at_rest()) or not self._path.admits(waits):
                return self._next_of_end() if self._ending.reason else None

        sent, changes, sent_at = self._sent
        seconds = sent_at + POLL_SECONDS - time.monotonic()
        if waits != sent or seconds <= 0 or (not is_working and changes != self._activity.changes):
            return partial(self._send, partial(self._poll, waits))

        self._driver.wake_later(seconds)
        if is_working or not self._turns.is_at_rest(STUCK_SECONDS if job._is_patient else BUSY_SECONDS):
            return None

        if self._activity.has_timer and (timed := [call for call in waits if not (call.is_step or call.must_finish)]):
            problem = "a timeout of asyncio or of a future surrounds the wait, and would never fire while the job is suspended"
            self.stop(blame(Permanent("invalid", f"{problem} (try: pass seconds to the wait, or use select)"), Blame(timed[0].name)))
        else:
            self._suspend([call.wait or {} for call in waits], set() if self._ending.ended else self._turns.busy() or set())
        return self._next_of_end()

    def _suspend(self, waits: list[dict[str, Any]], busy: set[Actor]) -> None:
        self._ending.suspend({"any": waits, "seen": self._turns.seen, **self._knowledge()}, busy)

    def _knowledge(self) -> dict[str, Any]:
        """Returns the field without which the server does not suspend a cancelled job."""
        return {"cancelling": True} if self._job._is_cancelling else {}

    def _next_of_end(self) -> Request:
        if self._calls.count(*WORKING, State.READY) or (not self._ending.reason and self._calls.count(State.ASKED)):
            return None
        if not self._ending.ended:
            return None if self._ending.leave_handler() else self._give_up

        if self._ending.has_missed_cancel and self._job._is_cancelling:
            self._ending.must_rerun = True
        elif self._ending.suspension:
            return self._end_suspended
        elif error := self._divergence():
            # A branch that has lost a race may still be in I/O, and reach the missing part afterwards.
            if not self._turns.is_at_rest():
                return None
            self._ending.reason = error
        elif self._abandon_gathers():
            return self._next_request()

        for call in self._calls.having(State.PARKED) if not (self._ending.error or self._ending.reason) else ():
            if call.is_retry and not call.part:
                log.warning("job %s: the handler has ended, so the failed step %s gets no further attempt", self._job._label, call.name)
        self._close()
        return None

    def _abandon_gathers(self) -> bool:
        """Queues the records that cancel the children which must not outlast the handler. Returns whether there are any."""
        error = self._ending.error
        if self._ending.reason not in (None, CONTINUED) or (error and not is_final(error, is_last_attempt(self._job))):
            return False

        for call in self._calls.having(State.PARKED):
            if call.cancels_children and call.is_resumed() and not call.part:
                call.cancels_children = False
                self._abandoned.append(call.abandonment(time.monotonic() - call.asked_at))

        records = [call for call in self._abandoned if call.entry and call.entry.get("gather")]
        self._abandoned = []
        for call in records:
            self._queue(call, call.entry or {})
        return bool(records)

    def _divergence(self) -> Permanent | None:
        return self._path.error_at_end() if self._ending.is_success else None

    def _abort(self, error: BaseException) -> None:
        """Ends the run without waiting for its steps, whose results could not be recorded."""
        if self._is_closed:
            return

        running = self._calls.having(State.RUNNING)
        self.interrupted = [call.name for call in running if not call.children]
        interrupt(self._job, [call.task for call in running if call.task])

        self._ending.abort(error)
        self._close()

    def _close(self) -> None:
        self._is_closed = self._driver.is_closed = True
        if self._ending.unwinding and self._ending.ended:  # The remaining branches may hold limiters, and wait for what will never happen.
            interrupt(self._job, self._activity.own_actors() - self._calls.actors.keys() - {self._job._root})
        self._ending.release_calls()
        if self._ending.ended:
            self._ending.ended.set()

    async def _send(self, request: Callable[[], Awaitable[None]]) -> None:
        """Sends a request whose failure stops the run."""
        try:
            await request()
        except Exception as error:
            self.stop(error)

    async def _mark(self, steps: list[Call]) -> None:
        marked = []
        try:
            marked = (await self._server.call("parts", {"mark": [call.name for call in steps]}))["marked"]
        finally:
            with self._lock:
                self._undos.note_marks(steps, marked)
                unmarked = [call for call in steps if not call.must_finish and call.state in (State.ASKED, State.WAITING)]
                for call in unmarked:
                    self._park(call)

        if unmarked and not self._job._is_cancelling:
            raise Permanent("diverged", f"the step {unmarked[0].name} has been undone, and cannot run again (try: replay with --fresh)")

    async def _announce(self, calls: list[Call]) -> None:
        for call in calls:
            call.is_announced = True
        await self._server.announce({call.name: call.timeout_seconds for call in calls})

    async def _report_retries(self, calls: list[Call]) -> None:
        try:
            await self._server.call("parts", {"retries": [call.retry for call in calls], "restart_timeout": True})
        except Exception as error:
            for call in calls:
                self.fail(call, blame(error, Blame(call.name)))
            return

        with self._lock:
            for call in calls:
                assert call.step_state
                call.step_state.attempts += 1
                if call.state is State.RETRYING:
                    self._calls.await_retry(call)

    async def _cancel_overdue(self) -> None:
        with self._lock:
            names, self._overdue = self._overdue[:BATCH_JOBS_MAX], self._overdue[BATCH_JOBS_MAX:]
        await self._server.call("parts", {"cancel_children": names})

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
                self.fail(call, blame(error, Blame(call.name)))
        else:
            with self._lock:
                for call, part in zip(calls, parts, strict=False):
                    if call.state is State.RECORDING:
                        self._resolve(call, part)

    async def _wait_for_room(self, calls: list[Call]) -> None:
        """Suspends the job until the server has capacity.

        The worker keeps the step results, so that a redelivery to the same worker need not rerun the steps.
        """
        if kept := {call.name: call.entry for call in calls if call.entry and call.is_step}:
            self._job._claim.setdefault("kept", {}).update(kept)
            await self._server.call("keep", {"steps": kept})

        room: dict[str, Any] = {"name": calls[0].name, "for": "room"}
        if calls[0].entry:
            room["bytes"] = len(encode(calls[0].entry["output"]))

        with self._lock:
            waits = [call for call in self._calls.having(State.WAITING) if call.must_finish or not self._job._is_cancelling]
            self._suspend([room, *(call.wait or {} for call in waits)], set())
            for call in calls:
                self._park(call)

    async def _add_children(self, call: Call) -> None:
        assert call.children
        try:
            if self._job._is_cancelling and not call.children.are_added():
                with self._lock:
                    self._park(call)
            elif await call.children.add_next(self._server):
                await self._conclude(call)
        except NoRoom:
            await self._wait_for_room([call])
        except Exception as error:
            self.fail(call, error)

    async def _conclude(self, call: Call) -> None:
        """Makes a gather wait for its children, or records the outcome if all children have ended."""
        children = call.children
        assert children
        if children.have_cancelled() and not self._job._is_cancelling:
            await self._server.announce({})  # The response shows whether the children were cancelled with the job.

        with self._lock:
            if call.has_left:
                self._calls.discard(call)
            elif call.state in (State.ADDING, State.WAITING):
                # An operator may replay a child between the end of the wait and the read, which reopens the gather.
                if children.is_open() and not self._undos.have_children_ended:
                    self._calls.move(call, State.WAITING)
                elif self._job._is_cancelling and not children.have_succeeded():
                    self._park(call)
                else:
                    self._queue(call, children.entry())

    async def _poll(self, waits: list[Call]) -> None:
        self._sent = (waits, self._activity.changes, time.monotonic())
        seen = max((call.seen for call in waits), default=0)
        if any(call.takes_message for call in waits):  # The server binds a message only if the handler has seen every step.
            seen = max(self._turns.seen, self.history.passed_sequence)

        fields = {"any": [call.wait for call in waits], "seen": seen, "stay": True, **self._knowledge()}
        over = set((await self._server.call("wait", fields))["over"])
        if ended := [call for call in waits if call.name in over]:
            self._sent = ([call for call in waits if call.name not in over], 0, 0)
            await self._server.read_news()
            for call in ended:
                await self._read_outcome(call)

    async def _read_outcome(self, call: Call) -> None:
        if call.is_step:
            with self._lock:
                self._calls.end_backoff(call)
        elif call.awaits_children:
            with self._lock:
                self._calls.discard(call)
                self._undos.have_children_ended = True
                gathers = [each for each in self._calls.having(State.WAITING) if each.children]
            if not self._compensation.rollback:
                await self._server.read(type="child")
            for gather in gathers:
                await self._conclude(gather)
        elif call.outcome_in(self.history):
            return
        elif call.children:
            await call.children.read(self._server)
            await self._conclude(call)
        else:
            wait = call.wait or {}
            type = "signal" if wait["for"] == "signal" else "timer"
            name = wait.get("of", call.name)
            await self._server.read(type=type, prefix=name)
            if not call.outcome_in(self.history):
                raise lost(type, name)

    async def _end_suspended(self) -> None:
        assert self._ending.suspension
        if (await self._server.call("wait", self._ending.suspension))["state"] == "running":
            self._ending.must_rerun = True
        else:
            self._job._suspend()

        with self._lock:
            if not self._is_closed:
                self._close()

    async def _give_up(self) -> None:
        """Has the worker abandon a handler that does not end, and report the run's outcome."""
        error = self._ending.reason if isinstance(self._ending.reason, Permanent) else self._ending.stuck()
        code = "cancelled" if self._ending.reason is CANCELLED else error.code
        await self._server.call("give_up", {"code": code, "message": str(error)})
        with self._lock:
            self._abort(error)
            self._ending.interrupt_handler()
