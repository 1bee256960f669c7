"""Monitors the async handlers' loop from the engine's loop. A handler that blocks the loop stalls all others, and cannot be cancelled."""

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

from .._replay.job import Job
from .handlers.runners import Runners

TICK_SECONDS = 0.1
# Time without a response to a ping after which the loop is considered blocked.
BLOCKED_SECONDS = 0.5
# Maximum number of times that a started job is returned to the queue, so that jobs that block each other eventually
# time out.
RETREATS_MAX = 3
RETREATS_KEPT = 1000


class LoopBlocked(RuntimeError):
    """An error that ends the worker, because a handler keeps blocking the event loop."""


class Watched(Protocol):
    """The interface of an attempt that the rest of the worker uses."""

    job: Job
    has_begun: bool

    @property
    def deadline(self) -> float | None: ...

    def halt(self, reason: str) -> None: ...

    def halt_unless_begun(self, reason: str) -> None: ...

    def excuse(self, seconds: float) -> None: ...


class Watchdog:
    def __init__(self, runners: Runners, lease_seconds: int, wake: Callable[[], None], give_up: Callable[[LoopBlocked], None]):
        self._runners = runners
        self._lease_seconds = lease_seconds
        self._wake = wake
        self._give_up = give_up
        self._loop = asyncio.get_running_loop()
        self._attempts: set[Watched] = set()
        self._retreats: deque[str] = deque(maxlen=RETREATS_KEPT)
        self._timer: asyncio.TimerHandle | None = None
        self._pinged_at: float | None = None  # Time of the pending ping. None once the loop has responded.
        self._ticked_at = 0.0
        self._has_given_up = False

    @property
    def is_blocked(self) -> bool:
        return self._unresponsive_seconds() >= BLOCKED_SECONDS

    def add(self, attempt: Watched) -> None:
        self._attempts.add(attempt)
        if not self._timer:
            self._ticked_at = self._loop.time()
            self._timer = self._loop.call_later(TICK_SECONDS, self._tick)

    def discard(self, attempt: Watched) -> None:
        self._attempts.discard(attempt)

    def may_retreat(self, attempt: Watched) -> bool:
        self._retreats.append(attempt.job._label)
        return self._retreats.count(attempt.job._label) <= RETREATS_MAX

    def overdue_seconds(self) -> float:
        """Returns how long the loop has been blocked beyond the timeout of the blocking job."""
        if not self.is_blocked:
            return 0
        deadlines = [attempt.deadline for attempt in self.suspects() if attempt.deadline is not None]
        return max(0, min(self._loop.time() - max(deadlines), self._unresponsive_seconds())) if deadlines else 0

    def suspects(self) -> list[Watched]:
        """Returns the attempt that is running on the loop, or all started attempts if the running code belongs to no known job."""
        job = self._runners.job_on_loop()
        return [each for each in self._attempts if each.job is job] or [each for each in self._attempts if each.has_begun]

    def error(self, beyond: str) -> LoopBlocked:
        jobs = " or ".join(sorted(attempt.job._label for attempt in self.suspects()))
        return LoopBlocked(f"job {jobs} blocks the event loop beyond {beyond} (try: make its handler a plain `def`, or use process=True)")

    def _unresponsive_seconds(self) -> float:
        pinged_at = self._pinged_at
        loop = self._runners.handler_loop
        return 0 if pinged_at is None or not (self._attempts and loop and loop.is_running()) else self._loop.time() - pinged_at

    def _tick(self) -> None:
        now = self._loop.time()
        if self._pinged_at is not None:
            self._on_unresponsive(now - self._ticked_at)
        elif self._runners.handler_loop:
            self._pinged_at = now
            with suppress(RuntimeError):  # The application has closed its loop.
                self._runners.handler_loop.call_soon_threadsafe(self._on_pong)
            self._wake()

        self._ticked_at = now
        self._timer = self._loop.call_later(TICK_SECONDS, self._tick) if self._attempts else None

    def _on_pong(self) -> None:
        self._pinged_at = None

    def _on_unresponsive(self, seconds: float) -> None:
        for attempt in self._attempts.difference(self.suspects()):
            attempt.excuse(seconds)
        if not self._has_given_up and self.overdue_seconds() >= self._lease_seconds:
            self._has_given_up = True
            self._give_up(self.error("its timeout"))
            for attempt in self._attempts:
                attempt.halt("shutdown")
