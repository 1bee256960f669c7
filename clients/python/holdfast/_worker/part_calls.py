"""Requests about one job's parts, sent on the engine's loop except by `add_now`. Batched reports cannot carry parts.

Each request is tried once. The replay engine retries, unless the job is stopped.
"""

from collections.abc import Callable
from typing import Any
from urllib.parse import quote, urlencode

from .._client.errors import HoldfastError
from .._client.wire.endpoint import Request, path_of
from .._replay.job import Job
from .._values.plain import encode
from .lease import Lease
from .shared import Shared

VERBS = ("parts", "list_parts", "wait", "keep", "announce", "give_up")


class PartCalls:
    def __init__(self, engine: Shared, job: Job, lease: Lease, halt: Callable[[str], None]):
        self._engine = engine
        self._job = job
        self._lease = lease
        self._halt = halt
        self._path = path_of("jobs", job.queue, job.id)

    async def call(self, verb: str, fields: dict[str, Any]) -> dict[str, Any]:
        if verb == "keep":
            self._engine.kept.put(self._job, fields["steps"])
            return {}
        if verb == "announce":
            return await self._lease.step("heartbeat", fields)

        try:
            if verb == "list_parts":
                return await self._send("GET", f"/parts?{urlencode(fields, quote_via=quote)}", b"", "parts")
            return await (self._wait(fields) if verb == "wait" else self._add(fields))
        except HoldfastError as error:
            if error.code in ("lease_lost", "job_ended"):
                self._halt("lease_lost")
            elif error.code == "not_found":
                await self._confirm_lease()
            raise

    def add_now(self, fields: dict[str, Any]) -> dict[str, Any] | None:
        """Tries to add parts from the handler's thread. Returns None if the request must be sent again with `call`."""
        data = encode({"lease": self._job._claim["lease"], **fields})
        return self._engine.shortcut.send(Request("POST", self._path + "/parts", data, "parts", served=True))

    async def _wait(self, fields: dict[str, Any]) -> dict[str, Any]:
        await self._lease.flush_progress()
        with self._lease.ending():
            answer = await self._post("/wait", fields, "state")
            if answer["state"] != "running":
                self._job._suspend()
                self._lease.release()
                if history := self._job._history():
                    self._engine.histories.put(self._job, history)
        return answer

    async def _add(self, fields: dict[str, Any]) -> dict[str, Any]:
        try:
            answer = await self._post("/parts", fields, "parts")
        except HoldfastError as error:
            if error.code != "not_found" or not self._engine.settings.create_queues:
                raise
            queues = {part["job"]["queue"] for part in fields.get("parts", ()) if "job" in part}
            await self._engine.create_queues(queues - {self._job.queue})
            answer = await self._post("/parts", fields, "parts")
        return answer

    async def _confirm_lease(self) -> None:
        """Sends a heartbeat after `not_found`, which halts the job if the job itself is missing rather than a child's queue."""
        try:
            await self._lease.step("heartbeat", {})
        except HoldfastError as error:
            if error.retryable:
                raise

    async def _post(self, path: str, fields: dict[str, Any], expect: str) -> dict[str, Any]:
        return await self._send("POST", path, encode({"lease": self._job._claim["lease"], **fields}), expect)

    async def _send(self, method: str, path: str, data: bytes, expect: str) -> dict[str, Any]:
        request = Request(method, self._path + path, data, expect, served=True)
        return await self._engine.client._transport.send(request)
