"""The state of one call from a handler to `job.steps`, from registration until the outcome is delivered."""

import asyncio
import math
import time
from collections.abc import Callable
from enum import IntEnum
from typing import Any

from .children import Children
from .delivery import Actor, current_actor
from .history import History, Part, is_abandoned
from .mode import Event, Mode
from .step_states import StepState


class State(IntEnum):
    ASKED = 0  # The call has no recorded outcome, or the parts are not loaded yet.
    RUNNING = 1  # The step's code runs, or the caller prepares the children.
    ADDING = 2  # The children are being sent.
    RECORDING = 3
    WAITING = 4
    ABANDONED = 5  # An earlier run cancelled this step, so this run is expected to cancel it too.
    READY = 6  # The outcome is known, and waits for its turn to be delivered.
    RELEASED = 7  # The caller may continue, but has not returned from the library yet.
    RETRYING = 8  # A failed attempt is being reported.
    PARKED = 9  # The call gets no outcome. The caller stays in it until a rollback returns or the handler is left.


# States of the calls that a run must finish before it reports an outcome or suspends.
WORKING = (State.RUNNING, State.ADDING, State.RECORDING, State.RETRYING)


class Call:
    is_step = False
    is_own = False  # Whether the step records a client call.
    is_rollback = False
    # Whether the call goes on to its outcome, whatever becomes of its caller: a marked step, a rollback, or a call of the engine.
    must_finish = False
    # Whether the caller holds what other calls may need, namely its event loop or a transaction, and so cannot be parked.
    is_in_the_way = False
    # For a step with an undo: returns the call of that undo.
    undo: Callable[[], Call] | None = None
    undoes: str | None = None  # For an undo, the name of its step.
    # For a step that does not run in its caller: starts an attempt, if possible on the thread that waits for the given event.
    start: Callable[[Event | None], None] | None = None
    task: asyncio.Task[None] | None = None  # The task of such an attempt.
    host: Event | None = None  # The event whose waiting thread runs such an attempt.
    began_at = 0.0  # The time at which such an attempt has begun.
    # Whether the handler is giving up the thread or the event loop of this undo. If that interrupts the undo, it moves to a new thread.
    may_move = False
    has_moved = False
    step_state: StepState | None = None
    timeout_seconds: int | None = None
    retry: dict[str, Any] | None = None  # The failed attempt to report.
    has_backed_off = False  # Whether this run has waited for a retry of the step.
    is_announced = False  # Whether the server knows that the step is about to begin.
    is_admitted = False  # Whether the call has been compared with the recorded path.
    starts_branch = False  # Whether this is the first call of a thread or task other than the handler's own.
    cancels_children = False  # The option `cancel` of a gather.

    def __init__(self, mode: Mode, name: str, actor: Actor | None = None):
        self.mode = mode
        self.name = name
        self.actor = actor or current_actor()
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

    @property
    def takes_message(self) -> bool:
        """Whether this is a receive or a select."""
        return self.wait is not None and self.wait["for"] in ("message", "select")

    @property
    def awaits_children(self) -> bool:
        """Whether this is the engine's wait for the end of the cancelled children."""
        return self.wait is not None and self.wait["for"] == "cancelled_children"

    def is_resumed(self) -> bool:
        """Returns whether the server knows the call, although the call has no outcome."""
        if state := self.step_state:
            return self.must_finish or state.has_begun
        return bool(self.children and self.children.exist())

    def abandonment(self, seconds: float) -> Call:
        """Returns the call which records that the handler has cancelled this call after `seconds`."""
        record = Call(self.mode, self.name, self.actor)
        record.has_left = True
        record.seen = self.seen

        error = {"code": "abandoned", "message": "the handler cancelled the call", "permanent": True}
        fields = {"output": error, "failed": "abandoned", "duration_ms": round(seconds * 1000)}
        record.entry = {**fields, "gather": True} if self.children else fields
        return record

    def entry_of(self, fields: dict[str, Any]) -> dict[str, Any]:
        """Returns the step that records `fields` as the call's outcome."""
        return {"name": self.name, **fields, "seen": self.seen}

    def outcome_in(self, history: History) -> Part | None:
        step = history.find("step", self.name)
        if self.is_step or not self.wait or (step and is_abandoned(step)):
            return step
        if self.children:
            return self.children.outcome()
        if self.wait["for"] == "time":
            return history.find("timer", self.name)
        if self.takes_message:
            return history.find("message", self.name) or history.find("timer", self.name)
        if "of" in self.wait:
            return history.find("timer", self.name) or history.find("signal", self.wait["of"])
        return history.find("signal", self.name) if self.wait["for"] == "signal" else None
