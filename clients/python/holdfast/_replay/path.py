"""The comparison of a run's calls with the path that earlier runs have recorded."""

import logging
from collections.abc import Container

from .._values.endings import Permanent
from .._values.failures import Blame, blame
from .call import Call
from .delivery import Delivery
from .history import History, is_abandoned, is_own_name

log = logging.getLogger("holdfast")

_NAMED_STEPS_MAX = 5


class Path:
    """The path of one run. `asked` holds the names of the run's calls so far. Requires the run's lock."""

    def __init__(self, job: Delivery, history: History, asked: Container[str]):
        claim = job._claim
        self._job = job
        self._history = history
        self._asked = asked
        self._is_checked = job._rules.keeps_step_states
        self.is_strict = job._rules.is_strict and not claim.get("accepts_divergence")

        # The wait that woke the job, and the waits that were pending at the claim.
        waits = [claim.get("woken_by"), *(claim.get("wait_names") or ())]
        self._waits = {name: None for name in waits if name and not is_own_name(name)}
        self._unasked_waits = list(self._waits)
        self._unasked_parts: list[tuple[int, str]] | None = None
        self._unfinished = {step["name"] for step in claim.get("steps") or ()}
        # The calls that have begun in front of a recorded part, each with the part that the run had not reached.
        self.added: dict[Call, str] = {}
        self.early_cancel: dict[str, str] | None = None  # The change to report if a cancel has come in front of the job's position.
        self._has_warned = False

    def unasked_wait(self) -> str | None:
        """Returns a wait of the previous delivery that this run has not reached."""
        while self._unasked_waits and self._unasked_waits[-1] in self._asked:
            self._unasked_waits.pop()
        return self._unasked_waits[-1] if self._unasked_waits else None

    def unreached_position(self) -> str | None:
        """Returns a call at which the job stood, unless the run has reached one: a wait or an unfinished step, or else the newest step."""
        names = [*self._waits, *sorted(self._unfinished)]
        if not names:
            steps = (self._history.find("step", name) for _, name in self._history.path)
            names = [step["name"] for step in steps if step and not is_abandoned(step)][-1:]
        return names[0] if names and not any(name in self._asked for name in names) else None

    def ahead_of(self, call: Call) -> str | None:
        """Returns a part or wait that the run has not reached, although an earlier run reached it without this new call."""
        if not self._is_checked or call.is_own or call.name in self._waits:
            return None

        if self._unasked_parts is None:
            self._unasked_parts = list(self._history.path)
        parts = self._unasked_parts
        while parts and parts[-1][1] in self._asked:
            parts.pop()
        return parts[-1][1] if parts and parts[-1][0] > call.seen else self.unasked_wait()

    def is_new(self, call: Call) -> bool:
        """Returns whether no earlier run has begun the call."""
        return not (call.name in self._unfinished or call.is_resumed())

    def refusal(self, call: Call, ahead: str) -> BaseException:
        """Returns the error that stops a strict workflow."""
        problem = f"the new part is in front of {ahead}, which an earlier run reached"
        return blame(Permanent("diverged", f"{problem} (try: restore the old path, or replay the job to accept this)"), Blame(call.name))

    def judge_race(self, names: list[str]) -> Permanent | None:
        """Returns the error for a race that I/O has decided, if the workflow is strict. Otherwise logs a warning."""
        steps = ", ".join(names[:_NAMED_STEPS_MAX])
        message = f"I/O outside steps decided a race after {steps}, so a later run may have another winner (try: move the I/O into steps)"
        if self.is_strict:
            return Permanent("diverged", message)

        if not self._has_warned:
            self._has_warned = True
            log.warning("job %s: %s", self._job._label, message)
        return None

    def change(self, has_returned: bool, is_suspended: bool) -> dict[str, str] | None:
        """Returns the first added call for which the run has passed over a part. A run that ends early may just not have got that far."""
        if self.early_cancel or not self.added:
            return self.early_cancel

        path = self._history.path
        stops = [*self._waits, *self._unfinished]  # The calls at which the previous delivery has ended.
        has_passed_all = has_returned or (stops and all(name in self._asked for name in stops))
        reached = self._history.replayed + 1 if has_passed_all else max((each for each, name in path if name in self._asked), default=0)

        for call, ahead in self.added.items():
            # A call that an earlier run has begun may just follow a removed step.
            if call.was_resumed and ahead not in self._asked:
                continue

            skipped = next((name for sequence, name in path if call.seen < sequence < reached and name not in self._asked), None)
            if not skipped and (has_returned or (is_suspended and not call.is_step)):
                skipped = self.unasked_wait()
            if skipped:
                return {"skipped": skipped, "added": call.name}
        return None

    def note_reported(self, change: dict[str, str]) -> None:
        self.added = {}
        self.early_cancel = None
        log.warning("job %s: its path has changed: it passed over %s, and added %s (try: keep the names, or use a new payload_version)",
                    self._job._label, change["skipped"], change["added"])

    def divergence(self, has_recorded: bool) -> str | None:
        """Describes what a handler that has returned should have reached, if it has missed anything."""
        claim = self._job._claim
        if not self._job._rules.checks_divergence or claim.get("accepts_divergence"):
            return None
        if claim.get("woken_by") and claim["woken_by"] not in self._asked:
            return f"the handler returned without reaching the wait {claim['woken_by']}, which woke it"

        last = None if has_recorded else self._history.last_step()
        return f"the handler returned without reaching the step {last}" if last and last not in self._asked else None
