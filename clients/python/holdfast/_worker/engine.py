"""One run of a worker: an event loop on a dedicated thread, which claims jobs, renews their leases and reports their outcomes.

No application code runs on this loop, so a blocking handler cannot stall it. The `attempt` module handles each job.
"""

import asyncio
import logging
import random
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from .._client.errors import HoldfastError
from .._client.wire.endpoint import Request, path_of
from .._client.wire.transport import pause_after
from .._values.plain import encode
from . import health as _health
from .attempt import Attempt
from .hook_attempt import HookAttempt
from .shared import CLEANUP_SECONDS, Shared
from .watchdog import LoopBlocked

log = logging.getLogger("holdfast")

# Long-poll time of a claim. Kept short, because a stopping worker waits for its last claim: jobs in an abandoned
# response would count as crashed.
CLAIM_WAIT_SECONDS = 2
CLAIM_JOBS_MAX = 100
# Maximum number of kinds with a hook that a claim can list.
HOOK_KINDS_MAX = 256
# The lowest feature level of a server that a worker supports, and the release that has that level.
BASELINE = 26
BASELINE_RELEASE = "0.4.0"
# Time allowed for returning unfinished jobs to the server, after `stop_seconds` has passed.
RETURN_SECONDS = 3
# Pause in claiming after a job that could not begin was returned. The pause ends early when a handler ends.
CROWDED_SECONDS = 1
# Claim duration above which the claim must have waited for a job, so the queue was empty.
DRAINED_SECONDS = 0.25
# Interval at which a worker with `until_empty` polls for jobs that its running handlers have submitted.
IDLE_POLL_SECONDS = 0.1


class Engine(Shared):
    """The claim loop and the shutdown of a worker. Must be created and used on its own event loop."""

    async def run(self, on_ready: Callable[[], None], on_stopping: Callable[[], None]) -> None:
        """Runs until `stop`.

        Calls `on_ready` after the first claim, even if that claim is retried, and `on_stopping` after the last claim.
        """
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
            self.shortcut.close()
            await self.client.aclose()

        if self._failure:
            raise self._failure

    async def _claim_jobs(self, on_ready: Callable[[], None]) -> None:
        failures = 0
        served = False
        while True:
            await self._wait(lambda: self.is_stopping() or self._free() > 0)
            if self.is_stopping():
                return

            if self._is_crowded:
                await self._wait(lambda: self.is_stopping() or not self._is_crowded, CROWDED_SECONDS)
                self._is_crowded = False
                continue

            count = min(self._free(), CLAIM_JOBS_MAX)
            asked_at = self.loop.time()
            held = len(self._attempts)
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

            await self._require_baseline(claims)
            for claim in claims:
                attempt = (HookAttempt if claim.get("on_failure") else Attempt)(self, claim)
                self._attempts.add(attempt)
                if self.is_stopping():
                    attempt.halt("shutdown")
                self.spawn(attempt.run())

            if not served:
                on_ready()
            failures = 0
            served = True
            await asyncio.sleep(0)  # Let the new attempts acquire their slots.

            if self.settings.until_empty and not claims:
                await self._stop_if_idle(held)
            if self._open_kinds:
                # A partial batch does not prove that the queue is empty, because the queue's limits may have reduced
                # the batch.
                await self._pace(not claims or self.loop.time() - asked_at > DRAINED_SECONDS)

    async def _require_baseline(self, claims: list[dict[str, Any]]) -> None:
        """Returns the jobs to their queues and raises an error, if the server's feature level is below `BASELINE`."""
        outdated = next((claim for claim in claims if claim.get("feature_level", 0) < BASELINE), None)
        if not outdated:
            return

        # A snooze uses no attempt. If it fails, the job returns when its lease ends.
        snoozes = [self.reports(claim["queue"]).send(claim["id"], "snooze", {"lease": claim["lease"], "seconds": 0}) for claim in claims]
        await asyncio.gather(*snoozes, return_exceptions=True)

        level = f"feature level {outdated['feature_level']}" if "feature_level" in outdated else "no feature level"
        remedy = f"upgrade the server to {BASELINE_RELEASE} or later"
        raise HoldfastError(200, "server_too_old", f"the server reports {level}, and this worker needs {BASELINE} (try: {remedy})")

    async def _stop_if_idle(self, held: int) -> None:
        """Handles an empty claim.

        Stops only if the worker `held` no jobs before the claim, because a held job may have made others ready.
        """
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
        # Allow the next claim to overlap with at most one round of reports.
        free = self.slots.free - max(0, self.reporting - self.slots.size)
        if not self._has_healthy_kinds():
            return min(free, sum(self.breakers.of_kind(kind).probe is None for kind in self._open_kinds))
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
        request = self._claim_request(count, served)
        try:
            answer = await self._transport.send(request)
        except HoldfastError as error:
            # Create queues only at startup, because a queue that disappears later was deleted on purpose.
            if error.code != "not_found" or not self.settings.create_queues or served:
                raise
            for queue in self.settings.queues:
                await self.client.create_queue(queue)
            answer = await self._transport.send(request)
        return list(answer["jobs"])

    def _claim_request(self, count: int, served: bool) -> Request:
        settings = self.settings
        queues = self.settings.queues
        # The first claim does not wait, so that the worker learns immediately whether the endpoint is correct.
        wait_seconds = CLAIM_WAIT_SECONDS if served and self._has_healthy_kinds() and not settings.until_empty else 0
        body = {"worker": settings.name, "max": count, "wait_seconds": wait_seconds, "lease_seconds": settings.lease_seconds}
        if kinds := self._kinds_with_hooks():
            body["on_failure"] = kinds

        if len(queues) == 1:
            return Request("POST", path_of("claims", queues[0]), encode(body), "jobs", wait_seconds, served=served)
        if settings.weights:
            # Weighted shuffle: with exponentially distributed keys, each queue comes first in proportion to its weight.
            queues = [queue for _, queue in sorted(zip(map(random.expovariate, settings.weights), queues, strict=False))]
        return Request("POST", "/claims", encode({**body, "queues": queues}), "jobs", wait_seconds, served=served)

    def _kinds_with_hooks(self) -> list[str]:
        kinds = list(dict.fromkeys(handler.kind for handler in self.settings.handlers if handler.on_failure and handler.kind))
        return ["*"] if self.settings.on_failure or len(kinds) > HOOK_KINDS_MAX else kinds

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
            # Allow the application's own loop a full lease to recover, because giving up on that loop ends the process.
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
