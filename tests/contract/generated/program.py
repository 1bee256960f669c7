"""A generated workflow, with the options of its job and what happens to it from outside."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

Op = dict[str, Any]

DAY = 86_400
# The first day on which the worker is of release 2.
DEPLOY_DAY = 2
# The start of an undo's name, which ends with the name of its step.
UNDO = "undo:"


class Event(NamedTuple):
    """A message for the channel `name`, or the signal `name`."""

    day: int
    name: str
    value: str
    is_signal: bool = False


class Cancel(NamedTuple):
    """The point at which a job is cancelled.

    - `day`: when nothing else is left to happen on that day.
    - `quarantine`: when the job is quarantined, for whatever reason.
    - `step`: while the code of `step` runs. Its field `hold` keeps it running until then.
    - `crash`: after the worker was killed at the crash of `step`, and before the job is delivered again.
    """

    at: Literal["day", "quarantine", "step", "crash"]
    day: int = 0
    step: str = ""


@dataclass(frozen=True)
class Program:
    seed: int
    ops: list[Op]
    # The signals and messages, in the order in which they are sent.
    events: list[Event] = field(default_factory=list)
    cancel: Cancel | None = None
    # The job's attempts and backoff, which a step inherits unless it has its own.
    max_attempts: int = 5
    backoff_days: int = 0

    def __str__(self) -> str:
        plain = vars(Program(self.seed, self.ops))
        details = {name: value for name, value in vars(self).items() if value != plain[name]}
        return f"seed {self.seed}\n  ops: {json.dumps(self.ops)}\n  {details}"

    def ops_with(self, name: str) -> list[Op]:
        """Returns the operations that have the field `name`."""
        return [op for op in walk(self.ops) if name in op]

    def step(self, name: str) -> Op:
        """Returns the fields of the step or undo that runs under this name, in any round of a loop."""
        step = next(op for op in self.ops_with("run") if op["run"] == name.removeprefix(UNDO).split("-")[0])
        return undo_of(step) if name.startswith(UNDO) else step

    def failures(self, step: Op) -> int:
        """Returns how many attempts of a step fail and are retried."""
        if step.get("fail"):
            return step.get("max_attempts", self.max_attempts) - 1
        return step.get("errors", 0) + ("stop_at" in step)

    def has_branches(self) -> bool:
        return any(self.ops_with(name) for name in ("parallel", "race", "settle", "queue"))

    def spawned_steps(self) -> list[str]:
        """Returns the step of each job that the program submits or adds as a follow-up."""
        return [spawned_step(op) for op in self.ops_with("submit") + self.ops_with("follow")]


def undo_of(step: Op) -> Op:
    """Returns the fields of a step's undo, with the options that the undo takes from the step."""
    return {**{name: step[name] for name in ("max_attempts", "backoff") if name in step}, **step["undo"]}


def spawned_step(op: Op) -> str:
    """Returns the name of the only step of a submitted job or a follow-up, which no other program uses."""
    ops = op["follow"] if "follow" in op else op["payload"]["ops"]
    return ops[0]["run"]


def walk(op: Any) -> Iterator[Op]:
    """Yields the operations and undos in `op`, except those of other jobs."""
    if isinstance(op, dict):
        yield op
        op = [value for name, value in op.items() if name not in ("children", "payload", "follow")]
    if isinstance(op, list):
        for each in op:
            yield from walk(each)
