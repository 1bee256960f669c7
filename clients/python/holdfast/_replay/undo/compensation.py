"""The course of a rollback or a cancel, once its other calls are parked: wait for the children, run the undos, and end."""

from ..._values.endings import Permanent
from ..._values.failures import Blame, blame
from ..call import WORKING, Call, State
from ..calls import Calls
from ..delivery import Delivery
from ..ending import CANCELLED, Ending
from ..history import CANCEL_RECORD, History, Part
from ..path import Path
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

    def begin_rollback(self, call: Call) -> None:
        self.rollback = call
        self._has_begun = self._undos.have_children_ended = False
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
        self._has_begun = True

        if rollback and done:
            self._end_rollback(rollback, done)
        elif missing:
            self._ending.stop(missing)
        elif following := undos.next_call(rollback):
            self._calls.add(following)
        else:
            self._ending.stop(CANCELLED)
        return True

    def has_outrun_cancel(self) -> bool:
        """Returns whether the handler of a cancelled job has returned without needing anything that the cancel forbids."""
        ending = self._ending
        if not (self._job._is_cancelling and ending.ended and ending.is_success) or ending.rejection or self._job._follow_ups:
            return False
        if self._has_begun or ending.unawaited or any(call.state is not State.RELEASED for call in self._calls):
            return False
        return not (self._history.find("step", CANCEL_RECORD) or self._path.error_at_end())

    def _end_rollback(self, rollback: Call, done: Part) -> None:
        self.rollback = None
        self.rollbacks.remove(rollback)
        self._has_begun = self._undos.have_children_ended = False

        # The errors are outcomes, which may decide a race. So they take turns, in an order that every run shares.
        for call in sorted(self._calls.having(State.PARKED), key=lambda call: call.name):
            if call in self.rollbacks:
                self._calls.move(call, State.ASKED)
            elif call is not rollback:
                self._history.pass_by(call.name)
                call.error = rolled_back(call)
                self._calls.resolve(call, done)

        rollback.is_rollback = False  # What is left of the call is an ordinary outcome.
        self._calls.resolve(rollback, done)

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
