"""The conditions under which a call may add a part or a wait: the job's cancel, the recorded path, and the announcement of steps."""

import time
from collections.abc import Callable

from .._values.endings import Permanent
from .branches.activity import Activity
from .branches.races import Races
from .call import WORKING, Call, State
from .calls import Calls
from .delivery import Delivery, is_last_attempt
from .history import History
from .path import Path
from .turns import Allowance, Turns

# Maximum time for which the busy branches of a strict workflow may be slow to reach their recorded parts.
STRICT_SECONDS = 30


class Gate:
    """The gate of one run. Requires the run's lock. Whenever a method reports "not yet", another check of the run is due."""

    def __init__(self, job: Delivery, history: History, calls: Calls, activity: Activity, turns: Turns, path: Path,
                 stop: Callable[[BaseException], None]):
        self._job = job
        self._history = history
        self._calls = calls
        self._activity = activity
        self._turns = turns
        self._path = path
        self._stop = stop
        self._has_step_states = job._rules.keeps_step_states
        self._for_unasked = Allowance()
        self.races = Races(calls.actors)

    @property
    def is_cancel_due(self) -> bool:
        """Whether the job is cancelling, and no call has been interrupted yet."""
        return self._job._is_cancelling and self._has_step_states and not self._history.has_interruption

    def is_open(self, call: Call) -> bool:
        """Returns whether a call may begin immediately. A step must not begin while a pending outcome could make the handler cancel it."""
        if len(self._calls) > 1:
            is_ending_lease = not self._job._rules.waits_as_set and self._calls.count(State.WAITING)
            if is_ending_lease or self._calls.count(State.READY) or self.is_recording_cancelled():
                return False

        if self._activity.is_concurrent and (self._history.expects() or self._history.may_reach()):
            return False
        return not (self.is_cancel_due or self.races.decided_by_io or self.must_announce(call) or self._path.ahead_of(call))

    def is_recording_cancelled(self) -> bool:
        """Returns whether an abandoned call is still being recorded. The handler's next steps must not begin until that is done."""
        return any(call.has_left for call in self._calls.having(State.RECORDING))

    def drop_unwanted(self, keeps_shielded: bool) -> None:
        """Keeps the calls from beginning that the end of the handler has made pointless."""
        for call in self._calls.having(State.ASKED):
            if keeps_shielded and call.has_shield:
                continue
            if call.is_retry or call.cancels_children or (self.is_cancel_due and not call.outlasts_cancel()):
                self._calls.move(call, State.WAITING)

    def check_abandoned(self, look_later: Callable[[float], None]) -> None:
        """Stops the run if the handler waits for too long in a call that an earlier run has cancelled."""
        for call in self._calls.having(State.ABANDONED):
            if (seconds := call.deadline - time.monotonic()) > 0:
                look_later(seconds)
            else:
                subject = "wait" if call.wait else "step"
                self._stop(Permanent("diverged", f"an earlier run cancelled the {subject} {call.name}, and this one waits for it"))

    def must_announce(self, call: Call) -> bool:
        """Returns whether the server must know of a step before it begins. That takes a request, so it is done only if it may matter."""
        if not (self._has_step_states and call.is_step) or call.is_announced:
            return False
        return bool(call.timeout_seconds) or self._job._attempt > 1 or is_last_attempt(self._job)

    def exposed_to_cancel(self) -> list[Call]:
        """Returns the calls that the job's cancel has yet to interrupt."""
        if not self.is_cancel_due:
            return []
        return [call for call in self._calls.having(State.ASKED, State.WAITING) if not call.is_shielded]

    def may_interrupt(self, calls: list[Call]) -> bool:
        """Returns whether the run has reached the one point at which a cancel interrupts all calls.

        Shields the steps that a deploy has put in front of the job's position instead, because the handler's `try` may follow them.
        """
        if self._calls.count(*WORKING) or not self._turns.is_at_rest():
            return False
        if not (position := self._path.unreached_position()):
            return True

        steps = [call for call in calls if call.is_step]
        for step in steps:
            step.is_shielded = True
        if steps or not self.admits(calls):
            return False

        self._path.early_cancel = {"skipped": position, "added": calls[0].name}
        return True

    def admits(self, calls: list[Call]) -> bool:
        """Compares the calls that are about to add a part or a wait with the recorded path. Returns whether they may go on."""
        is_behind = self._history.expects() or self._history.may_reach()
        if (is_behind or self._path.unasked_wait()) and self._turns.awaits_neighbours(counts_threads=False):
            return False

        # A branch that is in I/O may be about to receive a recorded outcome, which made the first run cancel these calls.
        if is_behind and self._activity.is_concurrent and self._turns.busy() != set() and self._for_unasked.spend():
            return False

        self._for_unasked.pause()
        return all(call.is_admitted or self._admits(call) for call in calls)

    def _admits(self, call: Call) -> bool:
        ahead = self._path.ahead_of(call)
        call.was_resumed = bool(ahead) and not self._path.is_new(call)
        if ahead and self._path.is_strict and not call.was_resumed:
            if not self._calls.count(*WORKING) and self._turns.is_at_rest(STRICT_SECONDS):
                self._stop(self._path.refusal(call, ahead))
            return False

        if self._has_step_states and self.races.decided_by_io and (error := self._path.judge_race(self.races.decided_by_io)):
            self._stop(error)
            return False

        if ahead:
            self._path.added[call] = ahead
        call.is_admitted = True
        return True
