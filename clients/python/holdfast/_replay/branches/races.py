"""Detection of races between tasks that I/O outside steps decides. No record has the winner of such a race."""

import asyncio
import inspect
from collections.abc import Container
from functools import partial
from typing import Any

from ..delivery import Actor
from ..thresholds import QUIET_TURNS
from .activity import is_waiting


class Races:
    """The races of one run, in `asyncio.wait` or `asyncio.as_completed`. A task is known from its first call."""

    def __init__(self, inside: Container[Actor]):
        self._inside = inside
        # The tasks of each undecided race with the names of their latest calls, by the callback that the race has added to them.
        self._open: dict[object, dict[asyncio.Task[Any], str]] = {}
        self._reactions = 0
        self.decided_by_io: list[str] | None = None  # The latest calls of the branches of the first such race.

    def note_call(self, actor: Actor, name: str) -> None:
        if isinstance(actor, asyncio.Task) and (race := _race_of(actor)):
            tasks = self._open.setdefault(race, {})
            if actor not in tasks:
                actor.add_done_callback(partial(self._on_done, race))
            tasks[actor] = name

    def note_outcome(self, actor: Actor) -> None:
        """Notes that a call has returned. Must be called by the actor."""
        if self._open and isinstance(actor, asyncio.Task) and not actor.get_loop().is_closed():
            self._reactions += 1
            self._count_down(actor.get_loop(), QUIET_TURNS)

    def _count_down(self, loop: asyncio.AbstractEventLoop, turns: int) -> None:
        if turns:
            loop.call_soon(self._count_down, loop, turns - 1)
        else:
            self._reactions -= 1

    def _on_done(self, race: object, winner: asyncio.Task[Any]) -> None:
        tasks = self._open.pop(race, {})
        if self._reactions or winner.cancelled() or self.decided_by_io:
            return
        if any(not (task.done() or task in self._inside or is_waiting(task)) for task in tasks):
            self.decided_by_io = list(tasks.values())


def _race_of(task: asyncio.Task[Any]) -> object:
    """Returns the callback through which the end of the task decides a race, or None."""
    for callback, _ in getattr(task, "_callbacks", None) or ():
        if getattr(callback, "__module__", None) != "asyncio.tasks":
            continue
        if callback.__qualname__.startswith(("as_completed.", "_AsCompletedIterator.")):
            return callback
        if callback.__qualname__.startswith("_wait."):
            if inspect.getclosurevars(callback).nonlocals.get("return_when") == asyncio.FIRST_COMPLETED:
                return callback
    return None
