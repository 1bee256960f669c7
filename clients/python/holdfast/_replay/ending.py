"""Why a run ends, and how its handler is left.

The losing branch of a race may be waiting while the main line is in long I/O. Suspending then would block the job on the loser. So a
suspension beside busy code is committed only if its `Suspended` is what ends the handler. Otherwise the handler runs again, with more time.
"""

import time
from collections.abc import Callable
from typing import Any

from .._values.endings import Permanent, Stopped, Suspended
from .._values.failures import leaves_of
from .branches.activity import Activity
from .branches.leaving import interrupt
from .call import Call, State
from .calls import Calls
from .delivery import Actor, Delivery
from .mode import Event
from .thresholds import STUCK_SECONDS
from .turns import Turns

# The stops of a run that has not failed. Neither is ever raised.
CANCELLED = Stopped("cancelled")
CONTINUED = Suspended()


class Ending:
    """The ending of one run. Requires the run's lock."""

    def __init__(self, job: Delivery, calls: Calls, activity: Activity, turns: Turns, wake: Callable[[], None]):
        self._job = job
        self._calls = calls
        self._activity = activity
        self._turns = turns
        self._wake = wake

        self.reason: BaseException | None = None  # The stop that ends the run, regardless of what the handler does.
        # The error that would have stopped the run if the job were not cancelled. The undos must run regardless.
        self.rejection: BaseException | None = None
        self.has_missed_cancel = False  # Whether the run has stopped before it knew of a cancel.
        self.must_rerun = False  # Whether the handler must run again in this delivery.
        self.suspension: dict[str, Any] | None = None  # The wait request to send once the handler has been left.
        self._busy: set[Actor] = set()  # The threads and tasks that were in I/O at the suspension.

        self.unwinding: BaseException | None = None  # The error that calls raise once no step is running.
        self.has_raised = False
        self._has_reacted = False  # Whether the handler has been quiet since its calls have raised.
        self._left_at = 0.0

        self.ended: Event | None = None  # The event for which the handler's thread or task waits after the handler's end.
        self.error: BaseException | None = None  # The error with which the handler has ended.
        self.unawaited: set[Call] = set()  # The calls that were pending at that end, unless the handler has cancelled them.

    @property
    def is_success(self) -> bool:
        """Whether the job would succeed or continue, given that the handler has ended."""
        return not self.error and self.reason in (None, CONTINUED)

    def stop(self, reason: BaseException) -> None:
        if not self.reason:
            self.reason = reason
            self.has_missed_cancel = not self._job._is_cancelling
            self._wake()

    def suspend(self, request: dict[str, Any], busy: set[Actor]) -> None:
        if not self.reason:
            self.suspension = request
            self._busy = busy
            self.stop(Suspended())

    def abort(self, error: BaseException) -> None:
        self.reason = error
        self.unwinding = error if isinstance(error, (Exception, Stopped)) else Suspended()
        self.suspension = None
        self._busy = set()
        self.must_rerun = False

    def note_end(self, error: BaseException | None) -> None:
        self.error = None if self._job._is_continuing else error
        self.unawaited = {call for call in self._calls if not (call.has_left or call.state is State.RELEASED)}
        if error is None or not any(isinstance(each, Suspended) for each in leaves_of(error)):
            self.note_late_activity(self._job._root)

    def note_late_activity(self, actor: Actor | None) -> None:
        """Notes a call or the handler's end after a suspension. Unless that is a reaction to `Suspended`, the handler was not waiting."""
        if self._busy and (self._has_reacted or actor in self._busy):
            if self._job._is_patient:
                self.reason = self.stuck()
            self.must_rerun = not self._job._is_patient
            self._job._is_patient = True
            self.suspension = None
            self._busy = set()

    def error_for_calls(self) -> BaseException:
        job = self._job
        is_first = not self.has_raised
        error = self.unwinding or (Suspended() if job._is_continuing else Stopped("ended"))
        self.has_raised = self.has_raised or bool(self.unwinding and not job._has_ended)
        if isinstance(error, Exception):  # Raise the error only once, so that a handler that catches it and retries still ends.
            return error if is_first and not job._has_ended else Suspended()
        return type(error)(*error.args)

    def leave_handler(self) -> bool:
        """Works towards the end of a handler whose run has stopped, and has no running step. Returns false if the handler is stuck."""
        turns = self._turns
        if not self.unwinding:
            # Wait until the handler is quiet: code that has just received an outcome may be about to return.
            if self.suspension or turns.is_quiet():
                self.unwinding = self.reason if isinstance(self.reason, Permanent) else Suspended()
                self._left_at = time.monotonic()
                self.release_calls()
        elif time.monotonic() - self._left_at > STUCK_SECONDS:
            return False
        elif turns.is_quiet():
            self._has_reacted = True
            # Code in I/O may be the main line, or may be cleaning up after the error of its call.
            may_interrupt = turns.busy() == set() if self._busy else not self.has_raised or turns.is_at_rest()
            if may_interrupt:
                self.interrupt_handler()

        turns.look_again()
        return True

    def interrupt_handler(self) -> None:
        self._busy = set()
        self._job._is_left = self.has_raised = True
        self._activity.disturb()
        interrupt(self._job, self._activity.own_actors())

    def release_calls(self) -> None:
        self._activity.disturb()
        for call in self._calls:
            if call.state not in (State.RUNNING, State.RELEASED):
                self._calls.release(call, State.RELEASED, self.error_for_calls())

    def stuck(self) -> Permanent:
        problem = "the handler was left for a wait or a stop, but its code outside steps is still busy"
        if self._busy and self.suspension:
            problem = f"code outside steps is still busy, so the job cannot be suspended for {self.suspension['any'][0]['name']}"
        return Permanent("stuck_handler", f"{problem} (try: move I/O into steps, and await branches instead of polling them)")
