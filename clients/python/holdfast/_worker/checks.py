"""Polls the server for cancels of running jobs, because a heartbeat would find a cancel only after a third of the lease."""

import asyncio
import itertools
from collections import defaultdict
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, Protocol

from .._client.async_client import BATCH_JOBS_MAX
from .._client.errors import HoldfastError
from .._client.wire.endpoint import Request, path_of
from .._client.wire.transport import Transport
from .._values.plain import encode

# Interval between checks, and the age below which a job is not checked, so that short jobs cost no request.
CHECK_SECONDS = 1
CHECK_TIMEOUT_SECONDS = 5


class Checked(Protocol):
    """The lease of a job that is checked."""

    queue: str
    id: str

    def renew_now(self) -> None: ...


class Checks:
    """The running jobs that are not known to be cancelled. Used on the engine's loop."""

    def __init__(self, transport: Transport, spawn: Callable[[Coroutine[Any, Any, None]], object]):
        self._transport = transport
        self._spawn = spawn
        self._loop = asyncio.get_running_loop()
        self._delivered_at: dict[Checked, float] = {}
        self._is_polling = False

    def add(self, lease: Checked) -> None:
        self._delivered_at[lease] = self._loop.time()
        if not self._is_polling:
            self._is_polling = True
            self._spawn(self._poll())

    def discard(self, lease: Checked) -> None:
        self._delivered_at.pop(lease, None)

    async def _poll(self) -> None:
        while self._delivered_at:
            await asyncio.sleep(CHECK_SECONDS)

            by_queue = defaultdict(list)
            for lease, delivered_at in self._delivered_at.items():
                if self._loop.time() >= delivered_at + CHECK_SECONDS:
                    by_queue[lease.queue].append(lease)

            batches = [batch for leases in by_queue.values() for batch in itertools.batched(leases, BATCH_JOBS_MAX, strict=False)]
            await asyncio.gather(*map(self._check, batches))
        self._is_polling = False

    async def _check(self, leases: tuple[Checked, ...]) -> None:
        """Sends the heartbeat of each job that the server reports as cancelled or ended. Only the heartbeat's response stops a handler."""
        data = encode({"reports": [{"id": lease.id, "step": "check"} for lease in leases]})
        request = Request("POST", path_of("reports", leases[0].queue), data, "results", timeout=CHECK_TIMEOUT_SECONDS, served=True)

        with suppress(HoldfastError):  # The ordinary heartbeats still find a cancel.
            results = (await self._transport.send(request))["results"]
            for lease, result in zip(leases, results, strict=False):
                if result.get("cancel") and lease in self._delivered_at:
                    lease.renew_now()
