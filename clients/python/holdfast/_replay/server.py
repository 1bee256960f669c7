"""The requests of one run, sent one at a time on an event loop that runs no application code."""

import asyncio
import logging
import math
import os
import threading
import time
from collections.abc import Iterable, Iterator
from contextvars import Context
from functools import cache
from typing import Any

from .._client.async_client import BATCH_BYTES_MAX, BATCH_JOBS_MAX
from .._client.errors import HoldfastError
from .._client.wire.sts import NoSession
from .._client.wire.transport import pause_after
from .._values.endings import Permanent, Snooze, Stopped
from .._values.plain import encode
from .delivery import Delivery
from .driver import Mailbox
from .history import History, Part

log = logging.getLogger("holdfast")

PAGE_PARTS = 1000
# Time for which recording a step result is retried, before the job is suspended until the server has capacity.
RESULT_SECONDS = 2
# Time for which submitting a single child is retried when it hits a request rate limit.
_RATE_SECONDS = 1


class NoRoom(Exception):
    """An error for a request rejected by a quota or for lack of memory or disk. The job should yield to work that frees capacity."""


class Server:
    def __init__(self, job: Delivery, history: History, lock: threading.RLock):
        self._job = job
        self._history = history
        self._lock = lock
        self.mailbox, self._send = job._link or (_background_mailbox(os.getpid()), self._send_blocking)
        self.loop = self.mailbox.loop

    async def load(self) -> None:
        cached, self._job._cached_history = self._job._cached_history, None
        if not (cached and await self._load_from(cached)):
            await self.read()
        with self._lock:
            self._history.note_loaded()

    async def _load_from(self, cached: History) -> bool:
        """Loads the parts of an earlier delivery, and reads only the newer ones. Returns false if the cached parts may be out of date."""
        claim = self._job._claim
        newest = cached.newest
        if not newest or claim.get("children"):
            return False

        # Read the newest cached part again. Its times differ if the job has started over, as after a replay with `fresh`.
        parts = await self._list(since=min(newest["sequence"] - 1, cached.sequence))
        added = [part for part in parts if not cached.find(part["type"], part["name"])]
        if newest not in parts or cached.count + len(added) != claim["parts"]:
            return False

        with self._lock:
            self._history.adopt(cached)
            self._history.keep(parts)
            self._history.note_complete(parts)
        return True

    async def read(self, **filters: Any) -> None:
        """Reads parts from the server. Adds all pages to the history at once, because the pages are not in sequence order."""
        parts = await self._list(**filters)
        with self._lock:
            self._history.keep(parts)
            if "type" not in filters:
                self._history.note_complete(parts)

    async def _list(self, **filters: Any) -> list[Part]:
        query = {"output": "true", "max": PAGE_PARTS, **filters}
        parts = []
        while True:
            page = await self.call("list_parts", query)
            parts += page["parts"]
            if not page.get("next"):
                return parts
            query["after"] = page["next"]

    async def read_news(self) -> None:
        await self.read(since=self._history.sequence)

    async def record(self, entries: list[dict[str, Any]]) -> list[Part]:
        """Records steps, and returns them as stored. A stored step may be from an earlier run."""
        history = self._history
        for entry in entries:
            if entry.get("gather") and not history.find("child", f"{entry['name']}.0"):  # The gather was ended before it began.
                del entry["gather"]

        parts = await self._add(entries, math.inf, RESULT_SECONDS)
        for sequence in sorted(part.get("sequence") or 0 for part in parts):
            if sequence == history.sequence + 1:
                history.sequence = sequence
            elif sequence > history.sequence:  # A signal or a timeout was recorded in between.
                await self.read_news()
        return [history.require("step", entry["name"]) for entry in entries]

    def record_now(self, entry: dict[str, Any]) -> Part | None:
        """Tries to record a step from the calling thread. Returns None unless the step is stored and nothing else has happened.

        After None, `record` repeats the request, which adds nothing twice, and handles the error, the cancel or the other new parts.
        """
        job = self._job
        if not job._add_parts_now or job._is_cancelling:
            return None

        answer = job._add_parts_now({"parts": [entry], "restart_timeout": True})
        if not answer or answer.get("cancel") or answer.get("cancelling"):
            return None

        part: Part = answer["parts"][0]
        with self._lock:
            if part.get("sequence") != self._history.sequence + 1:
                return None
            self._history.sequence += 1
            self._keep_added([part])
        return part

    async def add_children(self, entries: list[dict[str, Any]]) -> None:
        """Submits children. Raises `NoRoom`, or `Snooze` at any other limit, because earlier children may need this job's slot."""
        await self._add(entries, 0 if len(entries) > 1 else _RATE_SECONDS, 0)

    async def announce(self, beginning: dict[str, int | None]) -> None:
        """Sends a heartbeat with the running steps, and with those that are `beginning`, each with its own timeout."""
        fields = self._job._states.announcement(beginning)
        if not self._job.timeout_seconds:
            fields.pop("step_timeout_seconds", None)
        await self.call("announce", fields)

    async def call(self, verb: str, fields: dict[str, Any], rate_seconds: float = math.inf,
                   room_seconds: float = math.inf) -> dict[str, Any]:
        """Sends a request, and by default retries for as long as the job runs, because giving up would lose the result of a step."""
        job = self._job
        tries = 0
        began = time.monotonic()
        while True:
            try:
                answer = await self._send(verb, fields)
                break
            except HoldfastError as error:
                seconds = time.monotonic() - began
                self._raise_unless_repeated(error, seconds >= rate_seconds, seconds >= room_seconds)
                if not tries:
                    log.warning("job %s: cannot save or read its parts, will retry: %s", job._label, error.code)
                pause = pause_after(tries, error)
                await asyncio.sleep(min(pause, room_seconds - seconds) if error._has_no_room else pause)
            tries += 1

        if answer.get("cancel") or answer.get("cancelling"):
            job._note_cancel()
        return answer

    def _raise_unless_repeated(self, error: HoldfastError, is_past_rate: bool, is_past_room: bool) -> None:
        job = self._job
        if error.code == "lease_lost":
            job._stop("lease_lost")
        if job._reason:
            raise Stopped(job._reason)

        if not error.retryable and isinstance(error, NoSession):  # This worker is at fault, so another worker may run the job.
            raise error
        if not error.retryable:
            raise Permanent(error.code, error.message) from error

        if error._has_no_room:
            if is_past_room:
                raise NoRoom from error
        elif error.status == 429 and is_past_rate:
            raise Snooze(max(error.retry_after, 1)) from error

    async def _add(self, entries: list[dict[str, Any]], rate_seconds: float, room_seconds: float) -> list[Part]:
        fields: dict[str, Any] = {"parts": entries, "restart_timeout": True}
        if unwanted := [entry["name"] for entry in entries if entry.get("gather") and entry.get("failed") == "abandoned"]:
            fields["cancel_children"] = unwanted

        parts: list[Part] = (await self.call("parts", fields, rate_seconds, room_seconds))["parts"]
        with self._lock:
            self._keep_added(parts)
        return parts

    def _keep_added(self, parts: list[Part]) -> None:
        # Do not overwrite known parts, because this response lacks the outputs of children.
        if new := [part for part in parts if not self._history.find(part["type"], part["name"])]:
            self._history.keep(new)
            self._job._attempt = 1
            self._job._failures = 0
            self._history.has_grown = True

    async def _send_blocking(self, verb: str, fields: dict[str, Any]) -> dict[str, Any]:
        return self._job._tell(verb, **fields)


def first_batch(entries: Iterable[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Yields as many entries as fit in one request. The first entry is always included."""
    total = 0
    for count, entry in enumerate(entries):
        total += len(encode(entry)) + 1
        if count == BATCH_JOBS_MAX or (count and total > BATCH_BYTES_MAX):
            return
        yield entry


@cache
def _background_mailbox(pid: int) -> Mailbox:
    """Returns the mailbox of the event loop for runs that have no worker loop: in a child process, and under `run_twice`."""
    loop = asyncio.new_event_loop()
    Context().run(threading.Thread(target=loop.run_forever, name="holdfast-replay", daemon=True).start)  # It is no branch of the caller.
    return Mailbox(loop)
