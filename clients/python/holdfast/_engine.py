"""One run of a worker: an event loop on a thread of its own, which claims jobs, keeps their leases and reports them.

No application code runs here, so a handler that blocks holds up nothing but itself. `_attempt` has the steps of one job.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from . import _health
from ._attempt import Attempt
from ._breaker import Breaker
from ._endpoint import Endpoint, Request, encode, path_of
from ._handler import Handler, Invoker
from ._pacing import Pacing
from ._processes import ProcessPool
from ._reports import Reports
from ._runners import Runners
from ._slots import Slots
from ._transport import pause_after
from ._watchdog import LoopBlocked, Watchdog
from .async_client import AsyncClient
from .errors import HoldfastError
from .job import Job

log = logging.getLogger("holdfast")

# Short, because a stopping worker waits for its last claim: jobs in an abandoned answer would count as crashed.
CLAIM_WAIT_SECONDS = 2
CLAIM_JOBS_MAX = 100
OLDER_CLAIM_JOBS_MAX = 10
# How long a stopped handler may take to end before it counts as abandoned.
CLEANUP_SECONDS = 1
# After `stop_seconds`: how long it may take to give the unfinished jobs back.
RETURN_SECONDS = 3
# After giving back a job that could not begin: how long claims pause, unless a handler ends first.
CROWDED_SECONDS = 1
# A claim that takes this long has waited for a job, so the queue was empty.
DRAINED_SECONDS = 0.25
# How often a worker that stops once its queues are empty looks for jobs that its running handlers have submitted.
IDLE_POLL_SECONDS = 0.1


@dataclass
class Settings:
    client: AsyncClient
    endpoint: Endpoint
    queues: list[str]
    module: str | None
    weights: list[float] | None
    name: str
    concurrency: int
    lease_seconds: int
    stop_seconds: float
    create_queues: bool
    processes: int
    max_abandoned: int | None
    health: str | None
    middleware: list[Callable[[Job], Any]]
    handlers: list[Handler]
    until_empty: bool = False


class Engine:
    """Made and used on its own loop."""

    def __init__(self, settings: Settings, handler_loop: asyncio.AbstractEventLoop | None):
        self.settings, self.loop = settings, asyncio.get_running_loop()
        self._transport = _health.WatchedTransport(settings.endpoint)
        self.client = settings.client._over(lambda _: self._transport)
        self.invoker = Invoker(self.client, settings.middleware)
        self.processes, self.watchdog, self.pacing = ProcessPool(settings.module), Watchdog(self), Pacing()
        self.runners = Runners(settings.concurrency, handler_loop)
        self.slots, self.process_slots = Slots(settings.concurrency), Slots(settings.processes)
        self._shares_loop = handler_loop is not None
        self._open_kinds: set[str | None] = set()
        self._is_crowded = False
        self.reporting = 0  # Jobs that have freed their slot, and whose end the server has not confirmed.
        self._attempts: set[Attempt] = set()
        self._stopped_handlers: set[Attempt] = set()
        self._abandoned: set[Attempt] = set()
        self._breakers: dict[str | None, Breaker] = {}
        self._reports: dict[tuple[str, bool], Reports] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._changed = asyncio.Event()
        self._claim_max = CLAIM_JOBS_MAX
        self._deadline: float | None = None
        self._failure: BaseException | None = None

    async def run(self, on_ready: Callable[[], None], on_stopping: Callable[[], None]) -> None:
        """Works until `stop`. Calls `on_ready` after the first claim, answered or not, and `on_stopping` after the last."""
        checks = {"/live": self._why_not_live, "/ready": self._why_not_ready}
        probe = await _health.listen(self.settings.health, checks) if self.settings.health else None
        try:
            await self._claim_jobs(on_ready)
        finally:
            on_stopping()
            await self._drain()
            if probe:
                probe.close()
            self.runners.close()
            await self.client.aclose()
        if self._failure:
            raise self._failure

    def stop(self, failure: BaseException | None = None) -> None:
        self._failure = self._failure or failure
        if self._deadline is None:
            self._deadline = self.loop.time() + self.settings.stop_seconds
            for attempt in self._attempts:
                attempt.halt_unless_begun("shutdown")
            self.wake()

    def is_stopping(self) -> bool:
        return self._deadline is not None

    def give_up(self, error: LoopBlocked) -> None:
        log.error("%s; the worker gives its other jobs back and ends", error)
        self.stop(error)

    def set_crowded(self, is_crowded: bool) -> None:
        """Notes that a job could not begin in time, or that a handler has ended and made room."""
        self._is_crowded = is_crowded

    def record(self, kind: str | None, has_failed: bool) -> None:
        """Tells a kind's breaker of a success or a transient failure."""
        if self.settings.until_empty:  # An open breaker snoozes jobs, so the queue would look empty too early.
            return
        breaker = self.breaker_of(kind)
        breaker.record(has_failed)
        if breaker.is_open != (kind in self._open_kinds):
            self._open_kinds ^= {kind}
            self.pacing = Pacing()

    def wake(self) -> None:
        self._changed.set()

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = self.loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._on_task_end)
        return task

    def handler_of(self, job: Job) -> Handler | None:
        for handler in self.settings.handlers:
            if handler.kind == job.kind and job.payload_version in handler.versions:
                return handler
        return None

    def breaker_of(self, kind: str | None) -> Breaker:
        if kind not in self._breakers:
            self._breakers[kind] = Breaker(kind)
        return self._breakers[kind]

    def reports(self, queue: str, is_urgent: bool = False) -> Reports:
        if (queue, is_urgent) not in self._reports:
            timeout = min(max(self.settings.lease_seconds / 3, 1), 10) if is_urgent else 10
            self._reports[queue, is_urgent] = Reports(self._transport, queue, timeout, self.spawn)
        return self._reports[queue, is_urgent]

    async def create_queues(self, queues: set[str]) -> None:
        """Creates the queues of follow-ups or children."""
        for queue in queues:
            try:
                await self.client.create_queue(queue)
            except HoldfastError as refusal:
                if refusal.retryable:  # Otherwise the queue may exist, and the repeated call says if it does not.
                    raise

    def forget(self, attempt: Attempt) -> None:
        self._attempts.discard(attempt)
        self.wake()

    def abandon(self, attempt: Attempt) -> None:
        """Keeps count of a handler that was stopped and is still running."""
        self._stopped_handlers.add(attempt)
        self.loop.call_later(CLEANUP_SECONDS, self._count_abandoned, attempt)

    def recover(self, attempt: Attempt) -> None:
        """Notes that a stopped handler has ended."""
        if attempt in self._abandoned:
            log.warning("job %s: its abandoned handler has ended", attempt.job.key)
        self._abandoned.discard(attempt)
        self._stopped_handlers.discard(attempt)
        self.wake()

    def _count_abandoned(self, attempt: Attempt) -> None:
        if attempt not in self._stopped_handlers:
            return
        self._abandoned.add(attempt)
        count, limit, job = len(self._abandoned), self.settings.max_abandoned, attempt.job
        limit = max(32, 4 * self.settings.concurrency) if limit is None else limit
        log.warning("job %s: abandoned its handler, which still runs after %s (%d of at most %d)", job.key, job._reason, count, limit)
        if count > limit:
            # Only the end of the process frees a thread, and a worker that silently stopped claiming would not be restarted.
            self.stop(RuntimeError(f"more than {limit} handlers did not stop (try: call job.check() in them, or use process=True)"))

    def _on_task_end(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and task.exception():
            self.stop(task.exception())

    async def _claim_jobs(self, on_ready: Callable[[], None]) -> None:
        failures, served = 0, False
        while True:
            await self._wait(lambda: self.is_stopping() or self._free() > 0)
            if self.is_stopping():
                return
            if self._is_crowded:
                await self._wait(lambda: self.is_stopping() or not self._is_crowded, CROWDED_SECONDS)
                self._is_crowded = False
                continue
            count, asked_at, held = min(self._free(), self._claim_max), self.loop.time(), len(self._attempts)
            try:
                claims = await self._claim(max(count, 1), served)
            except HoldfastError as error:
                if not error.retryable:
                    raise
                log.warning("cannot claim from %s, will retry: %s", ", ".join(self.settings.queues), error)
                on_ready()
                await self._wait(self.is_stopping, pause_after(failures, error))
                failures += 1
                continue
            for claim in claims:
                attempt = Attempt(self, claim)
                self._attempts.add(attempt)
                if self.is_stopping():
                    attempt.halt("shutdown")
                self.spawn(attempt.run())
            if not served:
                on_ready()
            failures, served = 0, True
            await asyncio.sleep(0)  # Lets them take their slots.
            if self.settings.until_empty and not claims:
                await self._stop_if_idle(held)
            if self._open_kinds:
                # A short answer does not show the end of the queue: the queue's limits may have cut it.
                await self._pace(not claims or self.loop.time() - asked_at > DRAINED_SECONDS)

    async def _stop_if_idle(self, held: int) -> None:
        """Follows an empty claim, before which the worker held this many jobs. Any of them may have made other jobs ready since."""
        if not held:
            self.stop()
        await self._wait(lambda: self.is_stopping() or len(self._attempts) < held, IDLE_POLL_SECONDS)

    async def _pace(self, is_drained: bool) -> None:
        pacing = self.pacing
        if pause := pacing.pause_after_claim(is_drained, self._has_healthy_kinds()):
            await self._wait(lambda: self.is_stopping() or self.pacing is not pacing, pause)

    def _has_healthy_kinds(self) -> bool:
        return not self._open_kinds or any(handler.kind not in self._open_kinds for handler in self.settings.handlers)

    def _free(self) -> int:
        """Returns how many jobs the worker could start."""
        if self.watchdog.is_blocked and all(handler.is_async for handler in self.settings.handlers):
            return 0
        # The next claim overlaps with one round of reports, and no more.
        free = self.slots.free - max(0, self.reporting - self.slots.size)
        if not self._has_healthy_kinds():
            return min(free, sum(self._breakers[kind].probe is None for kind in self._open_kinds))
        return free

    def _why_not_live(self) -> list[str]:
        return ["a handler blocks the event loop beyond its timeout"] if self.watchdog.overdue_seconds() else []

    def _why_not_ready(self) -> list[str]:
        reasons = self._why_not_live() + sorted(f"the circuit breaker of the kind {kind} is open" for kind in self._open_kinds)
        if self.is_stopping():
            reasons.append("the worker is stopping")
        if not self._transport.reaches_server:
            reasons.append("the server does not answer")
        return reasons

    async def _claim(self, count: int, served: bool) -> list[dict[str, Any]]:
        while True:
            try:
                return await self._claim_creating(count, served)
            except HoldfastError as error:
                if error.code != "invalid" or count <= OLDER_CLAIM_JOBS_MAX:
                    raise
            count = self._claim_max = OLDER_CLAIM_JOBS_MAX

    async def _claim_creating(self, count: int, served: bool) -> list[dict[str, Any]]:
        request = self._claim_request(count, served)
        try:
            answer = await self._transport.send(request)
        except HoldfastError as error:
            # Only at the start: a queue that is deleted later was meant to go.
            if error.code != "not_found" or not self.settings.create_queues or served:
                raise
            for queue in self.settings.queues:
                await self.client.create_queue(queue)
            answer = await self._transport.send(request)
        return list(answer["jobs"])

    def _claim_request(self, count: int, served: bool) -> Request:
        settings, queues = self.settings, self.settings.queues
        # The first claim does not wait, so that the worker knows at once that the endpoint is right.
        wait_seconds = CLAIM_WAIT_SECONDS if served and self._has_healthy_kinds() and not settings.until_empty else 0
        body = {"worker": settings.name, "max": count, "wait_seconds": wait_seconds, "lease_seconds": settings.lease_seconds}
        if len(queues) == 1:
            return Request("POST", path_of("claims", queues[0]), encode(body), "jobs", wait_seconds, served=served)
        if settings.weights:
            # In a race of exponential clocks, each wins in proportion to its rate.
            queues = [queue for _, queue in sorted(zip(map(random.expovariate, settings.weights), queues))]
        return Request("POST", "/claims", encode({**body, "queues": queues}), "jobs", wait_seconds, served=served)

    async def _drain(self) -> None:
        self.stop()
        await self._wait(lambda: not self._attempts, (self._deadline or 0) - self.loop.time())
        for attempt in self._attempts:
            attempt.halt("shutdown")
        await self._wait(lambda: not self._attempts, RETURN_SECONDS)
        if self._attempts:
            log.warning("cannot report %d jobs; they run again when their leases end", len(self._attempts))
        await self._wait(lambda: self._stopped_handlers == self._abandoned, CLEANUP_SECONDS)
        if not isinstance(self._failure, LoopBlocked) and self.watchdog.suspects():
            # The application's own loop gets a lease to recover, since giving up on it ends the process.
            await self._wait(lambda: not self.watchdog.is_blocked, self.settings.lease_seconds if self._shares_loop else CLEANUP_SECONDS)
            if self.watchdog.is_blocked:
                self.give_up(self.watchdog.error("stop_seconds"))

    async def _wait(self, condition: Callable[[], bool], seconds: float | None = None) -> None:
        if seconds is not None:
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._wait(condition), max(seconds, 0))
            return
        while not condition():
            self._changed.clear()
            await self._changed.wait()
