"""The state shared by the attempts of one running worker: settings, slots, circuit breakers, report batchers and runners."""

import asyncio
import logging
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Any

from .._client.async_client import AsyncClient
from .._client.errors import HoldfastError
from .._client.wire.endpoint import Endpoint
from .._client.wire.shortcut import Shortcut
from .._replay.driver import Mailbox
from .._replay.job import Job
from . import health as _health
from .breaker import Breakers
from .checks import Checks
from .handlers.handler import Handler, Hook, Invoker
from .handlers.processes import ProcessPool
from .handlers.runners import Runners
from .histories import Histories
from .kept import Kept
from .pacing import Pacing
from .reports import Reports
from .slots import Slots
from .watchdog import LoopBlocked, Watchdog, Watched

log = logging.getLogger("holdfast")

# Time that a stopped handler has to end before it is considered abandoned.
CLEANUP_SECONDS = 1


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
    on_failure: Hook | None
    until_empty: bool = False


class Shared:
    """The state shared by a worker's attempts. Must be created and used on the engine's loop."""

    def __init__(self, settings: Settings, handler_loop: asyncio.AbstractEventLoop | None):
        self.settings = settings
        self.loop = asyncio.get_running_loop()
        self.mailbox = Mailbox(self.loop)
        self._transport = _health.WatchedTransport(settings.endpoint)
        self.shortcut = Shortcut(settings.endpoint)
        self.client = settings.client._over(lambda _: self._transport)
        self.invoker = Invoker(self.client, settings.middleware)
        self.processes = ProcessPool(settings.module)
        self.breakers = Breakers()
        self.pacing = Pacing()
        self.checks = Checks(self._transport, self.spawn)
        self.runners = Runners(settings.concurrency, handler_loop)
        self.watchdog = Watchdog(self.runners, settings.lease_seconds, self.wake, self.give_up)
        self.slots = Slots(settings.concurrency)
        self.process_slots = Slots(settings.processes)
        self.kept = Kept()
        self.histories = Histories()

        self._shares_loop = handler_loop is not None
        self._open_kinds: set[str | None] = set()
        self._is_crowded = False
        self.reporting = 0  # Number of jobs that have freed their slot, but whose final report is not confirmed yet.

        self._attempts: set[Watched] = set()
        self._stopped_handlers: set[Watched] = set()
        self._abandoned: set[Watched] = set()
        self._reports: dict[tuple[str, bool], Reports] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._changed = asyncio.Event()
        self._deadline: float | None = None
        self._failure: BaseException | None = None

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
        """Sets the crowded flag, which pauses claims. Set when a job could not begin in time, and cleared when a handler ends."""
        self._is_crowded = is_crowded

    def record(self, job: Job, has_failed: bool) -> None:
        """Records a success or a transient failure in the job's circuit breakers."""
        if self.settings.until_empty:  # An open breaker snoozes jobs, so the queue would look empty too early.
            return
        self.breakers.record(job, has_failed)
        if self.breakers.of_kind(job.kind).is_open != (job.kind in self._open_kinds):
            self._open_kinds ^= {job.kind}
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
                if refusal.retryable:  # After any other error the queue may still exist. If not, the retried request fails.
                    raise

    def forget(self, attempt: Watched) -> None:
        self._attempts.discard(attempt)
        self.wake()

    def abandon(self, attempt: Watched) -> None:
        """Tracks a handler that was stopped but is still running."""
        self._stopped_handlers.add(attempt)
        self.loop.call_later(CLEANUP_SECONDS, self._count_abandoned, attempt)

    def recover(self, attempt: Watched) -> None:
        """Notes that a stopped handler has ended."""
        if attempt in self._abandoned:
            log.warning("job %s: its abandoned handler has ended", attempt.job._label)
        self._abandoned.discard(attempt)
        self._stopped_handlers.discard(attempt)
        self.wake()

    def _count_abandoned(self, attempt: Watched) -> None:
        if attempt not in self._stopped_handlers:
            return
        self._abandoned.add(attempt)
        count = len(self._abandoned)
        limit = self.settings.max_abandoned
        job = attempt.job
        limit = max(32, 4 * self.settings.concurrency) if limit is None else limit
        log.warning("job %s: abandoned its handler, which still runs after %s (%d of at most %d)", job._label, job._reason, count, limit)
        if count > limit:
            # Only ending the process frees a thread. Fail loudly, because a worker that silently stopped claiming would
            # not be restarted.
            self.stop(RuntimeError(f"more than {limit} handlers did not stop (try: call job.check() in them, or use process=True)"))

    def _on_task_end(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and task.exception():
            self.stop(task.exception())
