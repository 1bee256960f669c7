"""The children of one `gather`: the children that are still to be submitted, and the outcomes."""

import hashlib
import json
import secrets
from collections.abc import Iterator
from itertools import count
from typing import Any

from .._client import job_rules
from .._client.async_client import BATCH_BYTES_MAX, BATCH_JOBS_MAX
from .._client.errors import JobFailed
from .._client.submission import NewJob, Submission
from .._values import legacy
from .._values.endings import Permanent, Snooze
from .._values.plain import encode
from .._values.recorded import Unfaithful, copy_of
from . import gather_record
from .delivery import Delivery, key_of, reading_of
from .gather_record import DIGEST_DIGITS, FAILED_STATES, Failures, digest_of
from .history import History, Part, output_of
from .mode import Mode
from .server import NoRoom, Server, first_batch

_OPEN = ("queued", "running", "waiting")
_FAILURES_NAMED = 3


class Children:
    """The children of one `gather`.

    `prepare` and `results` run application code on the caller's thread or task. The engine calls the other methods.
    """

    def __init__(self, job: Delivery, history: History, name: str, jobs: list[NewJob], allow_failures: bool):
        self._job = job
        self._history = history
        self._name = name
        self._jobs = jobs
        self._allows_failures = allow_failures
        self._names = [f"{name}.{place}" for place in range(len(jobs))]
        if self._names and not job_rules.is_part_name(self._names[-1]):
            raise Permanent("invalid", f"the name of the child {self._names[-1]} has more than 128 characters")
        self._digests: list[str] = []
        self._unsent: list[dict[str, Any]] = []
        self._call_size = BATCH_JOBS_MAX
        self._has_outputs_unread = False

    def outcome(self) -> Part | None:
        recorded = self._history.find("timer", self._name) or self._history.find("step", self._name)
        return recorded or (None if self._jobs else {"type": "step", "name": self._name, "state": "succeeded", "output": {"failed": []}})

    async def prepare(self, mode: Mode, seen: int) -> None:
        """Finds the children that the server does not have yet, and validates all of them before the first is submitted."""
        self._refuse_shorter_list()
        self._history.check_room_for_children(self._name, sum(not self._history.find("child", name) for name in self._names))
        known = (self._history.find("child", name) for name in self._names)
        is_finished = legacy.is_finished_gather(known, self._history.steps_and_timers())

        for start in range(0, len(self._jobs), BATCH_JOBS_MAX):
            places = range(start, min(start + BATCH_JOBS_MAX, len(self._jobs)))
            children = {place: self._encoded(place) for place in places}
            self._digests += map(digest_of, children.values())
            if not is_finished:
                missing = {place: child for place, child in children.items() if self._must_send(place, child)}
                self._unsent += await self._entries(missing, seen)
            await mode.give_way()  # Thousands of children must not block the loop of the async handlers.

    async def add_next(self, server: Server) -> bool:
        """Submits the next batch, and returns whether all children are submitted. Halves the batch size if a quota rejects a batch."""
        if batch := list(first_batch(self._unsent[:self._call_size])):
            try:
                await server.add_children(batch)
            except (NoRoom, Snooze):
                if len(batch) == 1:
                    raise
                self._call_size = len(batch) // 2
                return False

            del self._unsent[:len(batch)]
            # The response to a retried request may show a child that has succeeded in the meantime, but never includes
            # the child's output.
            self._has_outputs_unread |= any(_lacks_output(self._history.require("child", entry["name"])) for entry in batch)

        if self._has_outputs_unread and not self._unsent:
            await self.read(server)
        return not self._unsent

    async def read(self, server: Server) -> None:
        await server.read(type="child", prefix=f"{self._name}.")

    def is_open(self) -> bool:
        states = {part["state"] for _, part in self._children()}
        return "lost" not in states and not states.isdisjoint(_OPEN)

    def exist(self) -> bool:
        return bool(self._names and self._history.find("child", self._names[0]))

    def may_be_open(self) -> bool:
        return not self._states().isdisjoint(_OPEN)

    def have_cancelled(self) -> bool:
        return "cancelled" in self._states()

    def are_added(self) -> bool:
        return None not in self._states()

    def have_succeeded(self) -> bool:
        return self._states() == {"succeeded"}

    def _states(self) -> set[str | None]:
        return {(self._history.find("child", name) or {}).get("state") for name in self._names}

    def entry(self) -> dict[str, Any]:
        """Returns the step that records the gather's outcome.

        Once the step is recorded, replaying a child does not change the outcome.
        """
        for _, part in self._children():
            output_of(part)

        failures = self._failures()
        raises = bool(failures) and not self._allows_failures
        record = {"count": len(self._jobs), "digests": "".join(self._digests), **gather_record.pack(failures)}
        if raises:
            record.update(code="child_failed", message=self._describe(failures))
        return {"output": record, "gather": True, **({"failed": "child_failed"} if raises else {})}

    def results(self, outcome: Part) -> list[Any] | Permanent:
        """Returns the outputs, or the error `child_failed`."""
        record = output_of(outcome)
        try:
            failures = gather_record.unpack(record)
        except (TypeError, ValueError, LookupError) as error:
            raise Permanent("job_conflict", f"the name {self._name} belongs to an earlier run's step (try: rename the gather)") from error

        self._refuse_other_list(record)
        if failures and not self._allows_failures:
            return Permanent("child_failed", record.get("message") or self._describe(failures))
        return [_failure(part, *failures[place]) if place in failures else self._output(place, part) for place, part in self._children()]

    def _output(self, place: int, part: Part) -> Any:
        try:
            return self._jobs[place]._restore(copy_of(output_of(part)), reading_of(self._job))
        except Unfaithful as error:
            raise Permanent("invalid_output", f"the child {part['name']}: {error}") from error

    def _failures(self) -> Failures:
        failed = ((place, part) for place, part in self._children() if part["state"] in FAILED_STATES)
        return {place: (part["state"], (part.get("error") or {}).get("code")) for place, part in failed}

    def _refuse_shorter_list(self) -> None:
        before = next(place for place in count(len(self._names)) if not self._history.find("child", f"{self._name}.{place}"))
        self._require_count(before)

    def _require_count(self, before: int) -> None:
        if before != (now := len(self._names)):
            raise Permanent("job_conflict", f"{self._name} had {before} children and now has {now} (try: make the list in a step)")

    def _refuse_other_list(self, record: dict[str, Any]) -> None:
        """Rejects a list of children whose length or order has changed.

        A deploy may change the format of the payloads, but each output must keep its position.
        """
        if "count" not in record:
            self._require_count(next(place for place in count() if not self._history.find("child", f"{self._name}.{place}")))
            return

        self._require_count(record["count"])
        digests = [record["digests"][place * DIGEST_DIGITS:(place + 1) * DIGEST_DIGITS] for place in range(len(self._jobs))]
        known = set(digests)
        for place, recorded in enumerate(digests):
            digest = self._digests[place] if self._digests else digest_of(self._encoded(place))
            if digest != recorded and digest in known:
                moved = f"the child {self._names[place]} was {self._names[digests.index(digest)]} in an earlier run"
                raise Permanent("job_conflict", f"{moved} (try: make the list in a step)")

    def _children(self) -> Iterator[tuple[int, Part]]:
        return ((place, self._history.require("child", name)) for place, name in enumerate(self._names))

    def _encoded(self, place: int) -> NewJob:
        name = self._names[place]
        given = self._jobs[place]
        if not isinstance(given, NewJob):
            raise Permanent("invalid", f"the child {name} is a {type(given).__name__}, not a NewJob (try: task.new_job(...))")
        try:
            return given._encoded()
        except (TypeError, ValueError) as error:
            raise Permanent("invalid", f"the child {name}: {error}") from error

    def _must_send(self, place: int, child: NewJob) -> bool:
        """Returns false if the server already has this exact child. Otherwise assigns the child's id and validates the child.

        A part does not include its child's payload, so the id ends with a digest of the payload. A child whose id does not match is sent
        again for the server to compare. The id starts with random digits, because a fresh replay submits the same children again.
        """
        # More access keys can read ids than can read payloads. Mixing in the parent's digest, which only a claim
        # reveals, makes it harder to confirm a guessed payload.
        identity = [self._job._claim["digest"], child.kind, child.options.get("payload_version"), child.payload]
        digest = hashlib.sha256(json.dumps(identity, sort_keys=True, default=str).encode()).hexdigest()[:16]

        known = self._history.find("child", self._names[place])
        if known and (known["state"] == "lost" or known["id"].endswith(digest)):
            return False

        if not child._has_own_id:
            child.id = secrets.token_hex(8) + digest
        try:
            if child.options.get("unique_key") is not None:
                raise ValueError("a child cannot have a unique_key")
            submission = Submission(self._queue_of(place), child)
            job_rules.check(submission.queue, submission.id, submission._fields({}))
        except (TypeError, ValueError) as error:
            raise Permanent("invalid", f"the child {self._names[place]}: {error}") from error
        return True

    def _queue_of(self, place: int) -> str:
        return self._jobs[place]._queue or self._job.queue

    async def _entries(self, children: dict[int, NewJob], seen: int) -> list[dict[str, Any]]:
        job = self._job
        entries = []
        prepared = await job._prepare([(self._queue_of(place), child) for place, child in children.items()]) if children else []
        for (place, child), fields in zip(children.items(), prepared, strict=False):
            name = self._names[place]
            is_random = not child._has_own_id and fields["id"] == child.id
            entry = {"name": name, "job": fields, "seen": seen, "random_id": is_random}
            fields.update({"returns": True, "key": key_of(job, f"child\n{name}")} if is_random else {"returns": True})

            if (size := len(encode(entry)) + 1) > BATCH_BYTES_MAX:
                raise Permanent("too_large", f"the child {name} has {size} bytes, and the limit is {BATCH_BYTES_MAX}")
            entries.append(entry)
        return entries

    def _describe(self, failures: Failures) -> str:
        named = [self._history.require("child", self._names[place]) for place in sorted(failures)[:_FAILURES_NAMED]]
        first = ", ".join(f"{part['name']} ({part.get('queue')}/{part.get('id')})" for part in named)
        return f"{len(failures)} of {len(self._names)} children failed; replay them, then this job: {first}"


def _lacks_output(part: Part) -> bool:
    return "output_bytes" in part and "output" not in part


def _failure(part: Part, state: str | None, code: str | None) -> JobFailed:
    error = part.get("error") or {}
    is_failed = part["state"] in FAILED_STATES
    if error.get("code") != code and (state or code or not is_failed):  # The child was replayed after the failure was recorded.
        error = {"code": code} if code else {}
    state = state or (part["state"] if is_failed else "quarantined")
    return JobFailed({"queue": part.get("queue"), "id": part.get("id"), "state": state, "error": error})
