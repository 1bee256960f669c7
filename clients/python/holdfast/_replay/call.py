"""The state of one call from a handler to `job.steps`, from registration until the outcome is delivered."""

import asyncio
import math
import time
from enum import IntEnum
from typing import Any

from .children import Children
from .delivery import current_actor
from .history import History, Part, is_abandoned, is_cancelled
from .mode import Event, Mode
from .step_states import StepState

_ENDINGS = {
    "abandoned": "the handler cancelled the call",
    "cancelled": "the job was cancelled",
    "step_interrupted": "its last attempt ended in a crash or a timeout",
}


def ending(code: str) -> dict[str, Any]:
    """Returns the fields of a failed step that has one of the library's own codes."""
    return {"output": {"code": code, "message": _ENDINGS[code], "permanent": True}, "failed": code}


class State(IntEnum):
    ASKED = 0  # The call has no recorded outcome, or the parts are not loaded yet.
    RUNNING = 1  # The caller runs the step's code, or prepares the children.
    ADDING = 2  # The children are being sent.
    RECORDING = 3
    WAITING = 4
    ABANDONED = 5  # An earlier run cancelled this step, so this run is expected to cancel it too.
    READY = 6  # The outcome is known, and waits for its turn to be delivered.
    RELEASED = 7  # The caller may continue, but has not returned from the library yet.
    RETRYING = 8  # A failed attempt is being reported.


# States of the calls that a run must finish before it reports an outcome or suspends.
WORKING = (State.RUNNING, State.ADDING, State.RECORDING, State.RETRYING)


class Call:
    is_step = False
    is_own = False  # Whether the step records a client call.
    has_shield = False  # The option `shield` of a step.
    is_shielded = False  # Whether a cancel of the job passes the step: it has the option, or a deploy has added the step.
    deferred_cancels = 0  # Number of times that the task of a step with `shield` was cancelled.
    has_lost_to_timer = False  # Whether the first of those cancellations followed no outcome.
    may_have_begun = False  # Whether a crash may have interrupted the step.
    step_state: StepState | None = None
    timeout_seconds: int | None = None
    retry: dict[str, Any] | None = None  # The failed attempt to report.
    has_backed_off = False  # Whether this run has waited for a retry of the step.
    is_announced = False  # Whether the server knows that the step is about to begin.
    is_admitted = False  # Whether the call has been compared with the recorded path.
    was_resumed = False  # Whether an earlier run had begun the call.
    starts_branch = False  # Whether this is the first call of a thread or task other than the handler's own.
    cancels_children = False  # The option `cancel` of a gather.

    def __init__(self, mode: Mode, name: str):
        self.mode = mode
        self.name = name
        self.actor = current_actor()
        self.blocked_loop = self.actor.get_loop() if not mode.is_async and isinstance(self.actor, asyncio.Task) else None
        self.state = State.ASKED
        self.wait: dict[str, Any] | None = None  # The wait in the server's format. None for a step, except during a backoff.
        self.children: Children | None = None
        self.entry: dict[str, Any] | None = None  # The step to record.
        self.part: Part = {}
        self.error: BaseException | None = None
        # At registration: the highest sequence number delivered to the handler, and the number of outcomes delivered.
        self.seen = self.turn = 0
        self.asked_at = time.monotonic()
        self.deadline = math.inf
        self.has_left = False
        self.event: Event | None = None

    @property
    def is_direct(self) -> bool:
        """Whether this is a client call that blocks an event loop. Nothing else can happen on that loop, so the call takes no turn."""
        return self.is_own and self.blocked_loop is not None

    @property
    def is_retry(self) -> bool:
        """Whether this is a step that has failed, and has attempts left."""
        return bool(self.step_state and self.step_state.attempts and not self.step_state.is_interrupted)

    def is_resumed(self) -> bool:
        """Returns whether the server knows the call, although the call has no outcome."""
        if state := self.step_state:
            return bool(state.attempts or state.is_interrupted or state.checkpoint)
        return bool(self.children and self.children.exist())

    def outlasts_cancel(self) -> bool:
        """Returns whether the call may begin although a cancel is due."""
        return self.is_shielded or self.may_have_begun or bool(self.children and self.children.have_finished())

    def ending(self, code: str) -> dict[str, Any]:
        """Returns the failed step that ends the call without an error of the application."""
        return {**ending(code), **({"gather": True} if self.children else {})}

    def entry_of(self, fields: dict[str, Any]) -> dict[str, Any]:
        """Returns the step that records `fields` as the call's outcome."""
        return {"name": self.name, **fields, "seen": self.seen}

    def outcome_in(self, history: History) -> Part | None:
        step = history.find("step", self.name)
        if self.is_step or not self.wait or (step and (is_abandoned(step) or is_cancelled(step))):
            return step
        if self.children:
            return self.children.outcome()
        if self.wait["for"] == "time":
            return history.find("timer", self.name)
        if self.wait["for"] == "message":
            return history.find("message", self.name) or history.find("timer", self.name)
        if "of" in self.wait:
            return history.find("timer", self.name) or history.find("signal", self.wait["of"])
        return history.find("signal", self.name)
