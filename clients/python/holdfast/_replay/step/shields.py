"""The steps with `shield`, which get an outcome before their job ends, even if the handler no longer waits for them."""

from collections.abc import Callable

from ..._values.endings import Cancelled, Permanent
from ..._values.failures import Blame, blame, leaves_of, rebuild
from ..call import Call, State
from ..delivery import Delivery
from ..history import History, is_abandoned, is_cancelled
from ..turns import Allowance, Turns


class Shields:
    """The shielded steps of one run. Requires the run's lock."""

    def __init__(self, job: Delivery, history: History, turns: Turns):
        self._job = job
        self._history = history
        self._turns = turns
        self._unreceived: dict[Call, None] = {}  # The steps whose outcome the handler has not received.
        self._are_expected = job._rules.cleans_up
        self._for_branches = Allowance()
        self.outlast_handler = False  # Whether the handler has ended in a way that would end the job as succeeded or cancelled.

    def add(self, call: Call) -> None:
        self._unreceived[call] = None
        self._are_expected = True

    def note_leave(self, call: Call) -> None:
        if call.state is State.RELEASED and call.part and not (call.deferred_cancels or self._job._has_ended):
            self._unreceived.pop(call, None)

    def note_end(self, error: BaseException | None) -> None:
        self.outlast_handler = self._are_expected and (error is None or all(isinstance(leaf, Cancelled) for leaf in leaves_of(error)))

    def awaits_branches(self) -> bool:
        """Returns whether a branch is still reacting to an outcome, and so may be about to call a shielded step."""
        if self._turns.is_quiet():
            self._for_branches.pause()
            return False
        return self._for_branches.spend()

    def in_backoff(self) -> list[Call]:
        return [call for call in self._unreceived if call.state is State.WAITING and not call.has_left]

    def error(self, stop: Callable[[BaseException], None]) -> BaseException | None:
        """Returns the error that keeps the job from ending: a failure that the handler has not received, or a missing outcome."""
        for call in self._unreceived if self.outlast_handler else ():
            if not (part := self._history.find("step", call.name)):
                message = "the handler ended before this shielded step (try: replay the job)"
                return blame(Permanent("unfinished_step", message), Blame(call.name))
            if part["state"] == "failed" and not (is_abandoned(part) or is_cancelled(part)):
                return rebuild(call.name, part.get("output"), stop)
        return None
