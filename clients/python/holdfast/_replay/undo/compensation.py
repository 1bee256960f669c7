"""The course of a rollback or a cancel, once its other calls are parked: wait for the children, run the undos, and end."""

import asyncio
import threading
import time

from ..._values.endings import Permanent, Suspended
from ..._values.failures import Blame, blame
from ..branches.activity import awaits_semaphore
from ..branches.leaving import interrupt
from ..branches.limiters import is_queued_behind
from ..call import WORKING, Call, State
from ..calls import Calls
from ..delivery import Delivery, key_of
from ..ending import CANCELLED, Ending
from ..history import CANCEL_RECORD, OTHER_PARTS_MAX, History, Part
from ..path import Path
from ..step.running import is_running
from ..thresholds import BUSY_SECONDS, STUCK_SECONDS
from ..turns import Turns
from .undos import Undos


class Compensation:
    """The rollbacks and the cancel of one run. Requires the run's lock."""

    def __init__(self, job: Delivery, history: History, calls: Calls, turns: Turns, path: Path, undos: Undos, ending: Ending):
        self._job = job
        self._history = history
        self._calls = calls
        self._turns = turns
        self._path = path
        self._undos = undos
        self._ending = ending
        self.rollbacks: list[Call] = []  # The rollbacks that have not returned.
        self.rollback: Call | None = None  # The rollback whose turn has come.
        self._has_begun = False  # Whether the handler has come to rest for that rollback, or for the cancel.
        self._undo: Call | None = None  # The latest undo.
        self._delayed_since: float | None = None  # The time since which the next undo has waited for its step's code.
        self._is_unblocking = False  # Whether calls raise instead of staying parked, because an undo may need their limiters.
        self._has_overtaken = False  # Whether calls have raised for the rollback.
        self._late_calls = 0  # The number of calls that have raised for it, other than those that were parked at first.

    def begin_rollback(self, call: Call) -> None:
        self.rollback = call
        self._reset()
        self._history.pass_by(call.name)
        self._calls.move(call, State.PARKED)

    def advance(self) -> bool:
        """Takes the next step of the current rollback, or else of the job's cancel. Returns whether anything has changed."""
        undos = self._undos
        rollback = self.rollback
        if waits := self._calls.having(State.WAITING):
            # A gather of a cancelled job waits for the end of its children.
            if undos.have_children_ended or not any(call.children for call in waits) or any(call.awaits_children for call in waits):
                return False
            self._calls.add(undos.wait_for_children())
            return True
        if self._calls.count(*WORKING, State.ASKED, State.READY, State.ABANDONED) or self.has_outrun_cancel():
            return False

        done = rollback and self._history.find("step", f"{rollback.name}:done")
        missing = None if done else self._missing_undo()
        # A branch that is in I/O may yet declare an undo, or return.
        must_rest = missing or not (self._has_begun or self._ending.ended)
        if must_rest and not self._turns.is_at_rest(STUCK_SECONDS if missing else BUSY_SECONDS):
            return False
        if self._job._has_ended and not self._ending.ended:  # A handler that has just returned seems to be at rest.
            return False
        self._has_begun = True

        if rollback and done:
            return self._end_rollback(rollback, done)
        if not missing and (following := undos.next_call(rollback)):
            return self._add(following)
        self._ending.stop(missing or CANCELLED)
        return True

    def unblock_undo(self) -> None:
        """Makes the parked calls raise if an undo takes so long that it may be queued for a limiter which their branches hold."""
        undo = self._undo
        if not undo or self._ending.reason or not (parked := self._parked()):
            return

        is_active = undo.state is State.RUNNING
        if undo.state is State.ASKED:  # Nothing else has the run checked while the attempt runs.
            self._turns.look_again()
        elif is_active and not self._is_unblocking:
            self._is_unblocking = self._may_be_blocked(undo, parked)
        if not self._is_unblocking:
            return

        if is_active:
            parked = self._free_host(undo, parked)
        if self.rollback:
            if parked and not self._calls.count(State.READY) and self._turns.is_quiet():
                self._overtake(parked, self.rollback.part)
        else:
            self._ending.rejection = self._ending.rejection or CANCELLED
            for call in parked:
                self._calls.release(call, State.RELEASED, Suspended())

    def has_outrun_cancel(self) -> bool:
        """Returns whether the handler of a cancelled job has returned without needing anything that the cancel forbids."""
        ending = self._ending
        if not (self._job._is_cancelling and ending.ended and ending.is_success) or ending.rejection or self._job._follow_ups:
            return False
        if self._has_begun or ending.unawaited or any(call.state is not State.RELEASED for call in self._calls):
            return False
        return not (self._history.find("step", CANCEL_RECORD) or self._path.error_at_end())

    def count_late_calls(self, count: int) -> None:
        """Stops the job once more calls have raised than a job could record, because a branch then catches the error in a loop."""
        self._late_calls += count
        if self._late_calls > OTHER_PARTS_MAX:
            problem = f"the handler has made more than {OTHER_PARTS_MAX} calls that raised rolled_back, so the rollback cannot return"
            self._ending.stop(Permanent("stuck_handler", f"{problem} (try: let that error end its branch)"))

    def _reset(self) -> None:
        self._has_begun = self._has_overtaken = self._is_unblocking = self._undos.have_children_ended = False
        self._undo = None
        self._late_calls = 0

    def _add(self, call: Call) -> bool:
        """Adds the next call, unless it undoes a step whose code is still running. Returns whether anything has changed."""
        if not (call.undoes and is_running(key_of(self._job, call.undoes))):
            self._delayed_since = None
            self._undo = call if call.undoes else None
            self._calls.add(call)
            return True

        self._delayed_since = self._delayed_since or time.monotonic()
        if time.monotonic() - self._delayed_since < self._turns.limited(STUCK_SECONDS):
            self._turns.look_again()
            return False

        problem = f"the undo of the step {call.undoes} cannot begin, because an attempt that has timed out is still running"
        error = Permanent("undo_failed", f"{problem} (try: replay once that code has ended, or restart the worker first)")
        self._ending.stop(blame(error, Blame(call.name, keeps_message=True)))
        return True

    def _parked(self) -> list[Call]:
        """Returns the parked calls that may be made to raise. A rollback that is behind another waits for its own turn."""
        if self.rollback and self._job._is_continuing:
            return []
        return [call for call in self._calls.having(State.PARKED) if not (self.rollback and call.is_rollback)]

    def _may_be_blocked(self, undo: Call, parked: list[Call]) -> bool:
        seconds = min(STUCK_SECONDS, undo.timeout_seconds / 3) if undo.timeout_seconds else self._turns.limited(STUCK_SECONDS)
        if time.monotonic() - undo.began_at >= seconds:
            return True

        self._turns.look_again()
        return bool(undo.task and is_queued_behind(undo.task, [call.actor for call in parked if isinstance(call.actor, asyncio.Task)]))

    def _free_host(self, undo: Call, parked: list[Call]) -> list[Call]:
        """Returns the calls whose threads can raise now. Interrupts the undo if it waits for a semaphore on one of the other threads."""
        others = [call for call in parked if not (undo.host and call.event is undo.host)]
        if undo.task and isinstance(self._job._root, threading.Thread):  # The handler has started the event loop, and will close it.
            undo.may_move = True
        elif len(others) < len(parked) and isinstance(undo.actor, threading.Thread):
            self._turns.look_again()
            if awaits_semaphore(undo.actor):
                undo.may_move = True
                interrupt(self._job, [undo.actor])
        return others

    def _end_rollback(self, rollback: Call, done: Part) -> bool:
        """Makes the overtaken calls raise, and lets the rollback return once the handler is at rest. Returns whether anything has changed.

        An error may release a limiter, and the branches that were queued for that limiter must be overtaken too.
        """
        if parked := self._parked():
            if is_quiet := bool(self._ending.ended) or self._turns.is_quiet():
                self._overtake(parked, done)
            return is_quiet
        if self._has_overtaken and not (self._ending.ended or self._turns.is_at_rest()):
            return False

        self.rollback = None
        self.rollbacks.remove(rollback)
        self._reset()
        for call in self.rollbacks:
            if call.state is State.PARKED:
                self._calls.move(call, State.ASKED)

        rollback.is_rollback = False  # What is left of the call is an ordinary outcome.
        self._calls.resolve(rollback, done)
        return True

    def _overtake(self, calls: list[Call], part: Part) -> None:
        if self._has_overtaken:
            self.count_late_calls(len(calls))
        self._has_overtaken = True

        # The errors are outcomes, which may decide a race. So they take turns, in an order that every run shares.
        for call in sorted(calls, key=lambda call: call.name):
            self._history.pass_by(call.name)
            call.error = rolled_back(call)
            self._calls.resolve(call, part)

    def _missing_undo(self) -> BaseException | None:
        """Returns the error that keeps the undos from beginning, because this run may not know them all."""
        error = self._undos.undeclared()
        if not error and self._job._claim.get("cleanup") and (name := self._path.unasked_part()) and self._history.find("step", name):
            # Version 0.4.0 set no marks, so any recorded step may have an undo.
            error = Permanent("diverged", f"the cancel has not reached the step {name}, which may have an undo (try: revert the deploy)")

        causes = (each for each in (self._ending.rejection, self._ending.error) if isinstance(each, Exception))
        return error and next(causes, error)


def rolled_back(call: Call) -> BaseException:
    return blame(Permanent("rolled_back", "a rollback has overtaken the call"), Blame(call.name, "rolled_back"))
