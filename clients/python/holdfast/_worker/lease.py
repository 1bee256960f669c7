"""The lease of one claimed job: heartbeats, progress reports, and other requests that need the lease. Used on the engine's loop."""

import asyncio
import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from .._client.errors import HoldfastError
from .._replay.job import is_lease_lost
from .shared import Shared

log = logging.getLogger("holdfast")

PROGRESS_INTERVAL_SECONDS = 1


class Lease:
    def __init__(self, engine: Shared, claim: dict[str, Any], halt: Callable[[str], None]):
        self._engine = engine
        self._loop = engine.loop
        self._halt = halt
        self.queue = claim["queue"]
        self.id = claim["id"]
        self._token = claim["lease"]
        self._seconds = engine.settings.lease_seconds
        self.heartbeat: dict[str, Any] = {"lease_seconds": self._seconds}  # The fields sent with each heartbeat.
        self._expires = self._loop.time() + self._seconds
        self._timer = self._loop.call_later(self._seconds / 3, self._start_renewal)
        self._renewal: asyncio.Task[None] | None = None
        self._is_released = self._is_changed = False
        self._progress: dict[str, Any] | None = None
        self._progress_sent: dict[str, Any] | None = None
        self._progress_at = 0.0
        self._is_progress_due = self._is_ending = self._is_lost = False
        # A plain message cannot be cancelled, and a cancel does not stop a hook.
        if claim["kind"] is not None and not claim.get("on_failure"):
            engine.checks.add(self)

    async def send(self, step: str, fields: dict[str, Any]) -> dict[str, Any]:
        """Sends a report, and retries while the server is unavailable."""
        reports = self._engine.reports(self.queue)
        fields = {"lease": self._token, **fields}
        client = self._engine.client
        return await client._transport.retry(lambda: reports.send(self.id, step, fields), client._retry_seconds)

    async def send_once(self, step: str, fields: dict[str, Any]) -> dict[str, Any]:
        """Sends a report once, with a short timeout. Bypasses the queue of ordinary reports, which may be large or hang."""
        return await self._engine.reports(self.queue, is_urgent=True).send(self.id, step, {"lease": self._token, **fields})

    async def step(self, step: str, fields: dict[str, Any]) -> dict[str, Any]:
        """Sends a report for a running job, and halts the job if it was cancelled or has lost its lease."""
        try:
            answer = await self.send(step, {**self.heartbeat, **fields} if step == "heartbeat" else fields)
        except HoldfastError as error:
            if is_lease_lost(error):
                self._lose()
            raise
        self.note_cancel(answer)
        return answer

    def note_cancel(self, answer: dict[str, Any]) -> None:
        """Passes on the cancel that a response reports, if any."""
        if answer.get("cancel") or answer.get("cancelling"):
            self._engine.checks.discard(self)
            self._halt("cancelled" if answer.get("cancel") else "cancelling")

    def show(self, progress: dict[str, Any]) -> None:
        """Stores the latest progress and schedules a heartbeat to send it. Called on the handler's thread."""
        self._progress = progress
        if not self._is_progress_due:
            self._is_progress_due = True
            with suppress(RuntimeError):  # The engine has ended.
                self._loop.call_soon_threadsafe(self._renew_for_progress)

    async def flush_progress(self) -> None:
        if self._progress is None:
            return
        if self._renewal:  # Wait for the heartbeat in flight, or its older progress could arrive last.
            await self._renewal
        if self._progress is not self._progress_sent:
            await self._renew()

    def renew_now(self) -> None:
        """Sends a heartbeat immediately, because the fields in `heartbeat` have changed, or a check has found a cancel."""
        self._is_changed = True
        if not self._renewal:
            self._renew_at(self._loop.time())

    def release(self) -> None:
        """Ends the heartbeats and the checks."""
        self._engine.checks.discard(self)
        self._is_released = True
        self._timer.cancel()

    @contextmanager
    def ending(self) -> Iterator[None]:
        """Defers handling a lost lease during a wait request, because a heartbeat may find the lease gone before the response explains why.
        """
        self._is_ending = True
        try:
            yield
        finally:
            self._is_ending = False
            if self._is_lost:
                self._lose()

    def _lose(self) -> None:
        self._is_lost = True
        if not self._is_ending:
            self._halt("lease_lost")

    def _renew_for_progress(self) -> None:
        at = self._progress_at + PROGRESS_INTERVAL_SECONDS
        if not self._renewal and at < self._timer.when():
            self._renew_at(at)

    def _renew_at(self, at: float) -> None:
        self._timer.cancel()
        if not self._is_released:
            self._timer = self._loop.call_at(at, self._start_renewal)

    def _start_renewal(self) -> None:
        self._renewal = self._engine.spawn(self._renew())

    async def _renew(self) -> None:
        self._is_progress_due = self._is_changed = False
        sent = self._loop.time()
        progress = self._progress
        pause = self._seconds / 3
        news = {} if progress is self._progress_sent else {"progress": progress}
        if news:
            self._progress_at = sent

        try:
            self.note_cancel(await self.send_once("heartbeat", {**self.heartbeat, **news}))
            self._expires = sent + self._seconds
            self._progress_sent = progress
        except HoldfastError as error:
            pause = min(pause / 4, 1)
            if news and not is_lease_lost(error) and self._loop.time() < self._expires:
                # The progress may have caused the error. Drop this value, because renewing the lease matters more.
                self._progress_sent = progress
                log.warning("job %s/%s: cannot report progress: %s", self.queue, self.id, error.code)
            elif not error.retryable or self._loop.time() >= self._expires:
                self.release()
                self._lose()

        self._renewal = None
        self._renew_at(self._loop.time() + (0 if self._is_changed else pause))
        if self._progress is not self._progress_sent:
            self._renew_for_progress()
