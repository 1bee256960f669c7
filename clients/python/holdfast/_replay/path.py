"""The check of a run's calls against the path that earlier runs have recorded."""

from collections.abc import Callable, Container

from .._values.endings import Permanent
from .._values.failures import Blame, blame
from .branches.activity import Activity
from .branches.races import Races
from .call import WORKING, Call, State
from .calls import Calls
from .delivery import Delivery
from .history import ROLLBACK, History, is_compensation
from .thresholds import STUCK_SECONDS
from .turns import Turns

_NAMED_STEPS_MAX = 5
_ADVICE = "(try: revert the deploy and replay, or replay --accept-path)"


class Path:
    """The path of one run. `asked` holds the names of the run's calls so far. Requires the run's lock."""

    def __init__(self, job: Delivery, history: History, asked: Container[str], calls: Calls, activity: Activity, turns: Turns,
                 stop: Callable[[BaseException], None]):
        self._claim = claim = job._claim
        self._history = history
        self._asked = asked
        self._calls = calls
        self._activity = activity
        self._turns = turns
        self._stop = stop
        self.races = Races(calls.actors)

        # The wait that woke the job, and the waits that were pending at the claim.
        waits = [claim.get("woken_by"), *(claim.get("wait_names") or ())]
        self._waits = {name: None for name in waits if name and name != ROLLBACK and not is_compensation(name)}
        self._unasked_waits = list(self._waits)
        self._unfinished = {step["name"] for step in claim.get("steps") or ()}

    def unasked_wait(self) -> str | None:
        """Returns a wait of the previous delivery that this run has not reached."""
        while self._unasked_waits and self._unasked_waits[-1] in self._asked:
            self._unasked_waits.pop()
        return self._unasked_waits[-1] if self._unasked_waits else None

    def unasked_part(self, after: int = -1) -> str | None:
        """Returns the newest recorded call that this run has not reached, if its sequence number is above `after`."""
        parts = self._history.path
        while parts and parts[-1][1] in self._asked:
            parts.pop()
        return parts[-1][1] if parts and parts[-1][0] > after else None

    def is_clear(self, call: Call) -> bool:
        """Returns whether the call may begin without a look at the handler's branches."""
        return not ((self._activity.is_concurrent and self._history.expects()) or self.races.decided_by_io or self.error_of(call))

    def admits(self, calls: list[Call]) -> bool:
        """Returns whether the calls may add their parts or waits. If not, the run has stopped, or another check is due."""
        is_behind = self._history.expects()
        if (is_behind or self.unasked_wait()) and self._turns.awaits_neighbours(counts_threads=False):
            return False

        # A branch that is in I/O may be about to receive a recorded outcome, which made the first run cancel these calls.
        if is_behind and self._activity.is_concurrent and not self._turns.may_pass_expected():
            return False
        return all(call.is_admitted or self._admits(call) for call in calls)

    def error_of(self, call: Call) -> BaseException | None:
        """Returns the error for a call that would leave the path if it began now."""
        if error := self._missed_rollback():
            return error
        if self._claim.get("accepts_divergence") or call.name in self._waits:
            return None
        if call.is_own and call.name.rpartition(":")[0] in self._asked:  # Version 0.4.0 did not record a second submission of an id.
            return None

        ahead = self.unasked_part(call.seen) or self.unasked_wait()
        if not ahead or call.name in self._unfinished or call.is_resumed():
            return None
        error = Permanent("diverged", f"the new part is in front of {ahead}, which an earlier run reached {_ADVICE}")
        return blame(error, Blame(call.name))

    def error_at_end(self) -> Permanent | None:
        """Returns the error for a handler that has returned or continued, if it has missed a call that it should have reached."""
        if (error := self._missed_rollback()) or self._claim.get("accepts_divergence"):
            return error

        if (wait := self._claim.get("woken_by")) in self._waits and wait not in self._asked:
            return Permanent("diverged", f"the handler returned without reaching the wait {wait}, which woke it {_ADVICE}")
        if not self._history.has_grown and (last := self._history.last_step()) and last not in self._asked:
            return Permanent("diverged", f"the handler returned without reaching the step {last} {_ADVICE}")
        return None

    def _admits(self, call: Call) -> bool:
        if error := self.error_of(call):
            # A branch that is in I/O or in a step may still reach the recorded calls.
            if not self._calls.count(*WORKING, State.READY) and self._turns.is_at_rest(STUCK_SECONDS):
                self._stop(error)
            return False

        if (names := self.races.decided_by_io) and not self._claim.get("accepts_divergence"):
            steps = ", ".join(names[:_NAMED_STEPS_MAX])
            problem = f"I/O outside steps decided a race after {steps}, so a later run may have another winner"
            self._stop(Permanent("diverged", f"{problem} (try: move the I/O into steps)"))
            return False

        call.is_admitted = True
        return True

    def _missed_rollback(self) -> Permanent | None:
        for name in self._history.rollbacks:
            if name not in self._asked:
                problem = f"the handler has passed over {name}, which has undone its steps"
                return Permanent("diverged", f"{problem} (try: revert the deploy and replay, or cancel the job and replay it with --fresh)")
        return None
