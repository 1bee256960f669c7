"""The job's parts as known to one run of a handler, and the order in which the parts happened."""

import heapq
import re
from collections import defaultdict
from datetime import datetime
from typing import Any

from .._values import legacy
from .._values.annotations import restore
from .._values.endings import Permanent

Part = dict[str, Any]
# Sort key of a part: sequence number, then end time. Parts stored before the server had sequence numbers sort first.
Order = tuple[int, str]

CHILDREN_MAX = 10_000
OTHER_PARTS_MAX = 1000
# Approximate memory of a decoded part, without its output.
PART_BYTES = 1024
# The name of the wait for cancelled children, and the step which records that a cancel has begun to undo.
ROLLBACK = "rollback"
CANCEL_RECORD = "rollback:cancel"
_ROLLBACK_CALL = re.compile(r"rollback:\d+")
_COMPENSATION = re.compile(r"undo:.+|rollback:(cancel|\d+:done)")


class History:
    def __init__(self, is_loaded: bool):
        self.is_loaded = is_loaded
        self.sequence = 0  # Every part up to this sequence number is known.
        self.replayed = 0  # The last sequence number that existed before this run.
        self.path: list[tuple[int, str]] = []  # The sequence numbers and names of the calls that earlier runs have recorded.
        self.rollbacks: list[str] = []  # The names of the rollbacks among those calls.
        self._passed_sequence = 0  # The highest sequence number of a step that the handler has received, or no longer wants.
        self.has_grown = False  # Whether this run has added a part.
        self.size = 0  # The approximate memory of the parts, in bytes.
        self.newest: Part | None = None  # The step, message or timeout with the highest sequence number.
        self._has_changeable_part = False
        self._compensated_sequence = 0  # The highest sequence number of a step that the engine has recorded for itself.
        self._known: defaultdict[str, dict[str, Part]] = defaultdict(dict)
        # The steps, messages and timeouts. Signals are excluded, because a signal may arrive long before its wait, or never
        # be awaited.
        self._outcomes: list[tuple[Order, str]] = []
        self._expected: list[tuple[Order, str]] = []  # Heap of the outcomes that the handler is expected to reach.
        self._passed: set[str] = set()

    @property
    def count(self) -> int:
        return sum(map(len, self._known.values()))

    @property
    def has_children(self) -> bool:
        return bool(self._known["child"])

    @property
    def passed_sequence(self) -> int:
        """The highest sequence number of a step that the handler will not react to any more."""
        return max(self._passed_sequence, self._compensated_sequence)

    @property
    def is_reusable(self) -> bool:
        """Whether a later delivery may start from these parts. The server changes none of them, unless it drops them all."""
        return self.is_loaded and self.newest is not None and not self._has_changeable_part

    def adopt(self, other: History) -> None:
        """Fills an empty history with the parts of a reusable one."""
        self.sequence = other.sequence
        self.size = other.size
        self.newest = other.newest
        self._compensated_sequence = other._compensated_sequence
        self._known.update({type: dict(parts) for type, parts in list(other._known.items())})
        self._outcomes = sorted(other._outcomes)
        self._expected = list(self._outcomes)

    def find(self, type: str, name: str) -> Part | None:
        return self._known[type].get(name)

    def require(self, type: str, name: str) -> Part:
        """Returns a part that the server has reported to exist. Raises the error `part_lost` if the part is missing."""
        if part := self.find(type, name):
            return part
        raise lost(type, name)

    def keep(self, parts: list[Part]) -> None:
        for part in parts:
            known = self._known[part["type"]]
            name = part["name"]
            if name not in known:
                self.size += PART_BYTES + part.get("output_bytes", 0)
                if part["type"] in ("step", "message") or part["state"] == "timed_out":
                    self._expect(part)
            known[name] = part

            # A child has no sequence number, and a replay of the job may clear a failed step.
            if not part.get("sequence") or part["state"] not in ("succeeded", "timed_out"):
                self._has_changeable_part = True

    def _expect(self, part: Part) -> None:
        name = part["name"]
        order = order_of(part)
        if part["type"] == "step" and is_compensation(name):
            self._compensated_sequence = max(self._compensated_sequence, order[0])
        else:
            self._outcomes.append((order, name))
            heapq.heappush(self._expected, (order, name))

        if order[0] and (not self.newest or order[0] > self.newest["sequence"]):
            self.newest = part

    def note_complete(self, parts: list[Part]) -> None:
        """Notes that every part up to the newest of `parts` is known."""
        self.sequence = max([self.sequence, *(part.get("sequence") or 0 for part in parts)])

    def note_loaded(self) -> None:
        """Marks the known parts as those of earlier runs."""
        if self._has_changeable_part and any(map(legacy.is_cleanup_begun, self._known["step"].values())):
            raise Permanent("diverged", "the job has begun its cleanup under version 0.4.0 (try: finish it with that version's library)")

        self.replayed = self.sequence
        self.path = sorted((order[0], name) for order, name in self._outcomes)
        self.rollbacks = [name for name in self._known["step"] if name.startswith(ROLLBACK) and _ROLLBACK_CALL.fullmatch(name)]
        self.is_loaded = True

    def pass_by(self, name: str) -> None:
        """Marks that the handler has received the outcome of `name`, or no longer wants it."""
        self._passed.add(name)
        if step := self.find("step", name):
            self._passed_sequence = max(self._passed_sequence, step.get("sequence") or 0)

    def pass_next(self, type: str, name: str) -> Part | None:
        """Works like `pass_by` and returns the part, but only if the part has succeeded and is the next one that is expected."""
        expected = self._expected
        while expected and expected[0][1] in self._passed:
            heapq.heappop(expected)
        if not expected or expected[0][1] != name:
            return None

        part = self._known[type].get(name)
        if not part or part["state"] != "succeeded" or (type != "step" and name in self._known["step"]):
            return None

        heapq.heappop(expected)
        self._passed.add(name)
        if type == "step":
            self._passed_sequence = max(self._passed_sequence, part.get("sequence") or 0)
        return part

    def expects(self, before: Order | None = None) -> bool:
        """Returns whether the handler has yet to reach an expected part that precedes `before`, or any expected part if `before` is None.
        """
        expected = self._expected
        while expected and expected[0][1] in self._passed:
            heapq.heappop(expected)
        return bool(expected) and (before is None or expected[0][0] < before)

    def skip(self, before: Order | None) -> None:
        """Stops expecting the parts that precede `before`, which a deploy may have removed or reordered."""
        while self.expects(before):
            heapq.heappop(self._expected)

    def last_step(self) -> str | None:
        steps = (part for name, part in self._known["step"].items() if not is_compensation(name))
        return max(steps, key=order_of, default={}).get("name")

    def steps_and_timers(self) -> list[Part]:
        return [*self._known["step"].values(), *self._known["timer"].values()]

    def check_room(self, name: str, running: int) -> None:
        """Rejects a step before its code runs, if recording the step would exceed the limit on parts."""
        count = running + sum([len(self._known[type]) for type in ("step", "signal", "timer", "message")])
        if count >= OTHER_PARTS_MAX and count - sum(f"{step}.0" in self._known["child"] for step in self._known["step"]) >= OTHER_PARTS_MAX:
            limit = f"a job has up to {OTHER_PARTS_MAX} steps, sleeps, signals and submissions"
            raise Permanent("too_many_parts", f"step {name}: {limit} (try: continue in a follow-up, or use submit_many)")

    def check_room_for_children(self, name: str, count: int) -> None:
        if len(self._known["child"]) + count > CHILDREN_MAX:
            raise Permanent("too_many_parts", f"gather {name}: a job has up to {CHILDREN_MAX} children (try: give each child more work)")


def order_of(part: Part) -> Order:
    return part.get("sequence") or 0, "" if part.get("sequence") else part.get("ended") or ""


def seconds_between(earlier: Part, later: Part) -> float:
    times = [restore(part.get("ended"), datetime, "", "") for part in (earlier, later)]
    return float((times[1] - times[0]).total_seconds()) if all(isinstance(each, datetime) for each in times) else 0


def is_compensation(name: str) -> bool:
    """Returns whether the name is that of a step which the engine records for a rollback or a cancel, and which no handler calls."""
    return ":" in name and bool(_COMPENSATION.fullmatch(name))


def is_abandoned(part: Part) -> bool:
    """Returns whether a handler has cancelled the call. A step's own error may have the same code, but has its own class."""
    if part["state"] != "failed" or part["type"] != "step" or (part.get("error") or {}).get("code") != "abandoned":
        return False
    return not (part.get("output") or {}).get("classes")


def has_failed_for_good(part: Part) -> bool:
    """Returns whether a step has ended in a permanent error, and so has had no effect to undo."""
    return part["state"] == "failed" and bool((part.get("output") or {}).get("permanent")) and not legacy.is_interrupted(part)


def output_of(part: Part) -> Any:
    if part["state"] == "lost":
        raise lost(part["type"], part["name"])
    return part.get("output")


def lost(type: str, name: str) -> Permanent:
    return Permanent("part_lost", f"the {type} {name} is lost, as after a purge of its queue (try: replay the job with fresh)")
