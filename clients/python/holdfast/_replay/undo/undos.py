"""The undos that a run has declared, and the order of the calls that a rollback or a cancel makes."""

from ..._values.endings import Permanent
from ..call import Call
from ..delivery import Delivery
from ..history import CANCEL_RECORD, ROLLBACK, History, has_failed_for_good, order_of
from ..mode import ASYNC


class Undos:
    """The undos of one run. Requires the run's lock."""

    def __init__(self, job: Delivery, history: History):
        self._job = job
        self._history = history
        self._marks = job._states.marks
        self._steps: dict[str, Call] = {}  # The steps that have an undo.
        self._unmarked: dict[str, Call] = {}
        self.have_children_ended = False  # Whether the wait for cancelled children is over.

    def declare(self, step: Call) -> None:
        self._steps[step.name] = step
        if step.name in self._marks:
            step.must_finish = True
        else:
            self._unmarked[step.name] = step

    def note_marks(self, steps: list[Call], marked: list[str]) -> None:
        """Notes the response to the request that marks these steps."""
        self._marks.update(marked)
        for step in steps:
            self._unmarked.pop(step.name, None)
            step.must_finish = step.name in self._marks

    def to_mark_late(self) -> list[Call]:
        """Returns the steps that have begun without a mark, because a deploy has added their undos since."""
        return [step for step in self._unmarked.values() if self._may_have_had_effect(step)] if self._unmarked else []

    def are_declared(self) -> bool:
        return not self._marks or self._marks <= self._steps.keys()

    def undeclared(self) -> Permanent | None:
        """Returns the error for a mark whose step this run has not called with an undo."""
        if not (names := self._marks - self._steps.keys()):
            return None
        problem = f"the step {min(names)} must be undone, but this run has not declared its undo"
        return Permanent("undo_missing", f"{problem} (try: revert the deploy and replay, or cancel with --force to skip the undos)")

    def next_call(self, rollback: Call | None) -> Call | None:
        """Returns the next call of the rollback, or else of the job's cancel. Returns None once nothing is left to do."""
        history = self._history
        due = [step for step in self._steps.values() if history.find("step", step.name) and self._may_have_had_effect(step)]
        if not (due or rollback):
            return None

        if history.has_children and not self.have_children_ended:
            return self.wait_for_children()
        if not (rollback or history.find("step", CANCEL_RECORD)):
            return self._own(Call(ASYNC, CANCEL_RECORD))
        if not due:
            assert rollback
            return self._own(Call(ASYNC, f"{rollback.name}:done"))

        newest = max(due, key=lambda step: order_of(history.require("step", step.name)))
        assert newest.undo
        return self._own(newest.undo())

    def wait_for_children(self) -> Call:
        call = Call(ASYNC, ROLLBACK)
        call.wait = {"name": ROLLBACK, "for": "cancelled_children"}
        return self._own(call)

    def _own(self, call: Call) -> Call:
        """Makes a call the engine's own, for which no code waits."""
        call.has_left = call.must_finish = call.is_admitted = True
        # A replay clears the failed steps that no later part has seen, and must not run a step again after its undo.
        call.seen = self._history.sequence
        return call

    def _may_have_had_effect(self, step: Call) -> bool:
        if self._history.find("step", f"undo:{step.name}"):
            return False
        if part := self._history.find("step", step.name):
            return not has_failed_for_good(part)
        return bool(step.step_state and step.step_state.has_begun)
