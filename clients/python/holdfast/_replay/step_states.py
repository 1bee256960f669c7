"""The unfinished steps of a delivery: their attempts, checkpoints and marks, and which of them are running."""

import math
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

# Time by which an attempt outlasts a step's own timeout, so that the worker can record the timeout.
_MARGIN_SECONDS = 5
_TIMEOUT_SECONDS_MAX = 30 * 86_400
# Maximum number of running steps that the server keeps from a heartbeat.
_ANNOUNCED_MAX = 100


@dataclass
class StepState:
    attempts: int = 0  # Number of failed attempts.
    checkpoint: str | None = None
    is_interrupted: bool = False  # Whether a crash or a timeout has ended the job's last attempt in this step.

    @property
    def has_begun(self) -> bool:
        return bool(self.attempts or self.is_interrupted or self.checkpoint)


class StepStates:
    """The states that all runs of a delivery share."""

    def __init__(self, claim: dict[str, Any]):
        self._states = {each["name"]: StepState(each["attempts"], each.get("checkpoint"), bool(each.get("interrupted")))
                        for each in claim.get("steps") or ()}
        self.marks: set[str] = set(claim.get("undos") or ())  # The steps that the server has marked as having an undo.
        self._lock = threading.Lock()
        self._deadlines: dict[str, float | None] = {}  # The running steps, each with the end of its own timeout.
        # Called with the result of `announcement` whenever a step begins or ends.
        self.on_change: Callable[[dict[str, Any]], None] | None = None

    def of(self, name: str) -> StepState:
        return self._states.setdefault(name, StepState())

    def begin(self, name: str, timeout_seconds: int | None) -> None:
        with self._lock:
            self._deadlines[name] = _deadline(timeout_seconds)
            self._notify()

    def end(self, name: str) -> None:
        with self._lock:
            if name in self._deadlines:
                del self._deadlines[name]
                self._notify()

    def announcement(self, beginning: Mapping[str, int | None]) -> dict[str, Any]:
        """Returns the heartbeat's fields for the running steps, and for the steps that are `beginning` with these timeouts."""
        deadlines = {name: _deadline(seconds) for name, seconds in beginning.items()} if beginning else {}
        deadlines.update(self._deadlines)
        fields: dict[str, Any] = {"steps": list(deadlines)[:_ANNOUNCED_MAX]}

        if any(deadlines.values()):
            latest = max(filter(None, deadlines.values()))
            seconds = math.ceil(latest - time.monotonic()) + _MARGIN_SECONDS
            fields["step_timeout_seconds"] = min(max(seconds, 1), _TIMEOUT_SECONDS_MAX)
        return fields

    def _notify(self) -> None:
        if self.on_change:
            self.on_change(self.announcement({}))


def _deadline(timeout_seconds: int | None) -> float | None:
    return time.monotonic() + timeout_seconds if timeout_seconds else None
