"""Batches the reports of one queue, without a timer: reports that arrive while a request is in flight are sent in the next request."""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any, NamedTuple

from .._client.async_client import BATCH_BYTES_MAX, BATCH_JOBS_MAX
from .._client.errors import HoldfastError
from .._client.wire.endpoint import Request, path_of, refusal
from .._client.wire.transport import Transport
from .._values.plain import encode

# Time for which reports are sent individually after a proxy rejects a batch.
UNBATCHED_SECONDS = 60


class _Report(NamedTuple):
    id: str
    step: str
    data: bytes
    answer: asyncio.Future[dict[str, Any]]


class Reports:
    def __init__(self, transport: Transport, queue: str, timeout: float, spawn: Callable[[Coroutine[Any, Any, None]], object]):
        self._transport = transport
        self._queue = queue
        self._timeout = timeout
        self._spawn = spawn
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[_Report] = deque()
        self._is_sending = False
        self._unbatched_until = 0.0

    def send(self, id: str, step: str, fields: dict[str, Any]) -> asyncio.Future[dict[str, Any]]:
        """Queues one report, and returns a future of the server's response. Does not retry."""
        report = _Report(id, step, encode(fields), self._loop.create_future())
        self._waiting.append(report)
        if not self._is_sending:
            self._is_sending = True
            self._spawn(self._send_all())
        return report.answer

    async def _send_all(self) -> None:
        try:
            while batch := self._take():
                if len(batch) == 1:
                    await self._send_one(batch[0])
                elif time.monotonic() < self._unbatched_until:
                    await asyncio.gather(*map(self._send_one, batch))
                else:
                    await self._send_batch(batch)
        finally:
            self._is_sending = False

    def _take(self) -> list[_Report]:
        batch: list[_Report] = []
        size = 0
        while self._waiting and len(batch) < BATCH_JOBS_MAX:
            size += len(self._waiting[0].data) + len(self._waiting[0].id) + 32
            if batch and size > BATCH_BYTES_MAX:
                break
            report = self._waiting.popleft()
            if not report.answer.cancelled():
                batch.append(report)
        return batch

    async def _send_batch(self, batch: list[_Report]) -> None:
        entries = (b'{"id":%b,"step":"%b",%b' % (encode(report.id), report.step.encode(), report.data[1:]) for report in batch)
        request = Request("POST", path_of("reports", self._queue), b'{"reports":[%b]}' % b",".join(entries), "results", 0, self._timeout)
        try:
            results = (await self._transport.send(request))["results"]
        except HoldfastError as error:
            if error.retryable:
                for report in batch:
                    _settle(report, error)
            # A proxy may reject the path or the size. Fall back to individual requests.
            elif any(await asyncio.gather(*map(self._send_one, batch))) and error.code != "invalid":
                self._unbatched_until = time.monotonic() + UNBATCHED_SECONDS
            return

        for report, result in zip(batch, results, strict=False):
            _settle(report, result if result["status"] < 300 else refusal(result["status"], result["error"]))

    async def _send_one(self, report: _Report) -> bool:
        """Sends a single report, and returns whether the server accepted it."""
        path = path_of("jobs", self._queue, report.id, report.step)
        expect = "cancel" if report.step == "heartbeat" else "state"
        try:
            _settle(report, await self._transport.send(Request("POST", path, report.data, expect, timeout=self._timeout, served=True)))
        except HoldfastError as error:
            _settle(report, error)
            return False
        return True


def _settle(report: _Report, answer: dict[str, Any] | HoldfastError) -> None:
    if report.answer.done():
        return
    if isinstance(answer, HoldfastError):
        report.answer.set_exception(answer)
    else:
        report.answer.set_result(answer)
