"""The in-memory job simulation behind `run_twice`. The simulated worker dies at each point where a crash would repeat code."""

import asyncio
import copy
import hashlib
import json
import threading
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from .._client.async_client import AsyncClient
from .._client.errors import HoldfastError
from .._client.submission import NewJob
from .._client.task import Task
from .._client.wire.transport import run_now
from .._replay.history import OTHER_PARTS_MAX, ROLLBACK, Part
from .._replay.job import Job, is_async
from .._replay.mode import ASYNC, BLOCKING
from .._replay.runs import deliver, output_of
from .._values.endings import Permanent, Snooze, Unsupported
from .._values.failures import blame_of
from .._values.options import Name, normalize
from .._values.output import word
from .._values.plain import exact_json
from .._worker.handlers.handler import Handler

# A part takes up to two deliveries, and a gather takes up to three.
_DELIVERIES_MAX = 3 * OTHER_PARTS_MAX
_ATTEMPTS = 10


def run_twice(handler: Callable[..., Any], payload: Any = None, *, id: str = "test-1", payload_version: int = 1,
              signals: Mapping[str, Any] | None = None, children: Mapping[str, Callable[[Job], Any]] | None = None,
              workflow: bool = False, messages: Mapping[str, Iterable[Any]] | None = None, group: Name | None = None,
              metadata: Mapping[str, Name] | None = None) -> Any:
    """Tests a handler without a server: runs the handler, then runs it again as if the worker had died before reporting success.

    The simulated worker also dies once after each step's code, before the result is recorded. When the handler waits, children,
    `signals` and the `messages` of each channel complete first, and then the earliest sleep, backoff or timeout. A child is run the same
    way, by the handler that `children` has for its kind, or else by its task. Returns the handler's last return value.

    `handler` takes the `Job`, or is a workflow whose arguments are in `payload`. With `workflow=True`, a plain handler is a workflow too,
    and may have steps. A failed step or undo is retried until its last attempt. Other errors propagate to the test. A `select` gets the
    messages of its channels in turn, and then its signals. `group` and `metadata` are the job's, and default to those of a workflow.
    """
    claim = {"id": id, "queue": "test", "kind": "test", "payload": payload, "payload_version": payload_version}
    signals = {name: exact_json(value, f"the signal {name}") for name, value in (signals or {}).items()}
    inbox = {channel: exact_json(list(values), f"the channel {channel}") for channel, values in (messages or {}).items()}
    given: dict[str, Any] = {name: value for name, value in {"group": group, "metadata": metadata}.items() if value is not None}

    if isinstance(handler, Task) and _handler_of(handler).is_workflow:
        job = handler.options(**given).new_job(**payload or {})._encoded()
        claim.update(_fields_of(job.options), kind=job.kind, queue=handler.queue, payload=job.payload)
        claim.update(payload_version=job.options.get("payload_version") or payload_version)
        return Rehearsal(claim, signals, children or {}, inbox).run_task(handler)
    return Rehearsal({**claim, **_fields_of(given)}, signals, children or {}, inbox).run(handler, is_async(handler), workflow)


def _handler_of(task: Task[..., Any]) -> Handler:
    handler: Handler | None = task._implementation.handler
    if not handler:
        raise LookupError(f"the task {task.kind} has no implementation (try: import the module that passes it to worker.handle)")
    return handler


def _fields_of(options: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the fields that the claim of a job with these options would have, if the job were submitted now."""
    given = normalize({name: value for name, value in options.items() if value is not None})
    created = datetime.now(UTC)
    due = datetime.fromisoformat(given["run_at"]) if "run_at" in given else created + timedelta(seconds=given.get("delay_seconds", 0))

    fields = {"created": created.isoformat(), **{name: given.get(name) for name in ("run_at", "group", "metadata")}}
    if "expires_seconds" in given:
        fields["expires_at"] = (due + timedelta(seconds=given["expires_seconds"])).isoformat()
    return fields


class Rehearsal:
    def __init__(self, claim: dict[str, Any], signals: Mapping[str, Any], handlers: Mapping[str, Callable[[Job], Any]],
                 messages: Mapping[str, list[Any]]):
        digest = hashlib.sha256(repr((claim["kind"], claim["payload_version"], claim["payload"])).encode()).hexdigest()[:16]
        self._claim = {**claim, "attempt": 1, "failures": 0, "max_attempts": _ATTEMPTS, "digest": digest, "rehearsal": True}
        self._signals = signals
        self._handlers = handlers
        self._messages = messages
        self._unread = {channel: deque(values) for channel, values in messages.items()}
        self._steps: dict[str, dict[str, Any]] = {}  # The attempts and the checkpoint of each step.
        self._parts: dict[tuple[str, str], Part] = {}
        self._children: dict[str, dict[str, Any]] = {}  # Each child job as first submitted, by name.
        self._tasks: dict[str, Any] = {}  # The task that made each child, by the child's id.
        self._marks: set[str] = set()
        self._won: set[str] = set()  # The signals that a select has returned.
        self._crashed: set[str] = set()
        self._dates: dict[str, float] = {}  # Simulated deadline of each pending wait.
        self._now = 0.0
        self._sequence = 0
        self._lock = threading.Lock()

    def run_task(self, task: Task[..., Any]) -> Any:
        handler = _handler_of(task)
        self._claim["max_attempts"] = handler.max_attempts or _ATTEMPTS
        self._claim["backoff"] = handler.backoff
        return self.run(handler.function, handler.is_async, handler.is_workflow)

    def run(self, handler: Callable[[Job], Any], is_async: bool, is_workflow: bool) -> Any:
        """Delivers the job until the handler has returned twice, and returns its last value."""
        has_returned = False
        deliveries = 0
        while deliveries < _DELIVERIES_MAX:
            claim = copy.deepcopy({**self._claim, "parts": len(self._parts), "steps": list(self._steps.values())})
            claim["undos"] = sorted(self._marks)
            self._job = job = Job(claim, self._tell)
            job._make_handle = lambda record: AsyncClient()._make_handle(record)
            job._prepare = self._prepare
            job._is_workflow = is_workflow
            value, has_failed = self._deliver(job, handler, is_async)

            if not (job._reason or job._is_suspended or has_failed):
                if has_returned:
                    return value
                has_returned = True

            last = job._views()[-1]
            deliveries = deliveries + (not has_failed)
            attempt, failures = (1, 0) if job._is_suspended else (last.attempt + 1, last._failures + has_failed)
            self._claim.update(attempt=attempt, failures=failures)

            for (type, name), part in self._parts.items():
                if type == "child" and part["state"] == "queued":
                    part.update(self._run_child(self._children[name]))

        raise RuntimeError(f"the job did not end in {_DELIVERIES_MAX} deliveries (try: give its steps the same names in every run)")

    def _deliver(self, job: Job, handler: Callable[[Job], Any], is_async: bool) -> tuple[Any, bool]:
        """Returns the handler's value, and whether a step of a workflow is to be retried."""

        async def on_loop() -> Any:
            return await deliver(job, ASYNC, handler)

        try:
            return asyncio.run(on_loop()) if is_async else run_now(deliver(job, BLOCKING, handler)), False
        except BaseException as error:
            if (job._reason or job._is_suspended) and not isinstance(error, KeyboardInterrupt):
                return None, False
            cause = blame_of(error)
            is_transient = isinstance(error, Exception) and not isinstance(error, (Permanent, Snooze, Unsupported))
            if cause and not cause.code and is_transient and job._is_workflow:
                return None, True
            raise

    def _run_child(self, child: dict[str, Any]) -> dict[str, Any]:
        """Runs a child and returns the fields of its part. Errors that a worker would retry propagate to the test."""
        claim: dict[str, Any] = {name: child[name] for name in ("id", "queue", "kind", "payload", "key", "returns") if name in child}
        claim.update(payload_version=child.get("payload_version") or 1, parent={name: self._claim[name] for name in ("queue", "id")})
        claim.update(_fields_of({"group": self._claim["group"], **child}))
        function = self._handlers.get(child["kind"])
        task = self._tasks[child["id"]]
        if not (function or task):
            raise LookupError(f'no task made the child of the kind {child["kind"]} (try: children={{"{child["kind"]}": handler}})')

        rehearsal = Rehearsal(claim, self._signals, self._handlers, self._messages)
        try:
            value = rehearsal.run(function, is_async(function), False) if function else rehearsal.run_task(task)
            has_output = function or _handler_of(task).output or claim.get("returns")
            reader: Any = task._implementation.handler.function if task and task._implementation.handler else function
            return {"state": "succeeded", "output": output_of(rehearsal._job, reader, value) if has_output else None}
        except Exception as error:
            cause = blame_of(error)
            if not (code := (cause and cause.code) or (isinstance(error, Permanent) and word(error.code))):
                raise
            return {"state": "quarantined", "error": {"class": "permanent", "code": code, "message": str(error)}}

    async def _prepare(self, jobs: list[tuple[str, NewJob]]) -> list[dict[str, Any]]:
        self._tasks.update({job.id: job._task for _, job in jobs})
        return [{**job.options, "id": job.id, "queue": queue, "kind": job.kind, "payload": job.payload} for queue, job in jobs]

    def _tell(self, verb: str, **fields: Any) -> dict[str, Any]:
        with self._lock:
            if verb == "parts" and "parts" not in fields:
                return self._report(fields)

            if verb == "parts":
                steps = {entry["name"] for entry in fields["parts"] if "duration_ms" in entry and not entry.get("gather")}
                if first := steps - self._crashed:
                    self._crashed |= first
                    raise HoldfastError(409, "lease_lost", "the worker has died before the record")
                return {"parts": copy.deepcopy([self._add(entry) for entry in fields["parts"]])}

            if verb == "list_parts":
                return {"parts": copy.deepcopy(list(self._parts.values()))}

            if verb == "wait":
                return self._wait(fields["any"], fields.get("stay", False))

            if verb == "result":
                self._claim["result"] = {"key": fields["key"], "state": "reserved"}

            if "checkpoint_step" in fields:
                self._state_of(fields["checkpoint_step"])["checkpoint"] = fields["checkpoint"]
            elif "checkpoint" in fields:
                self._claim["checkpoint"] = fields["checkpoint"]
            return {}

    def _state_of(self, step: str) -> dict[str, Any]:
        return self._steps.setdefault(step, {"name": step, "attempts": 0})

    def _report(self, fields: dict[str, Any]) -> dict[str, Any]:
        for retry in fields.get("retries", ()):
            self._state_of(retry["name"]).update(attempts=retry["attempt"], due=False, date=self._now + retry["seconds"])
        self._marks.update(fields.get("mark", ()))
        return {"parts": [], "marked": fields.get("mark", [])}

    def _date_of(self, wait: dict[str, Any]) -> float:
        if wait["for"] == "retry":
            return float(self._steps[wait["name"]]["date"])
        return float(self._dates.get(wait["name"], self._now + wait["seconds"]))

    def _add(self, entry: dict[str, Any]) -> Part:
        name = entry["name"]
        if entry.get("permanent") or name.startswith("undo:"):
            self._marks.discard(name.removeprefix("undo:"))
        if "failed" in entry:
            return self._keep("step", name, "failed", output=entry["output"], error={"code": entry["failed"]})
        if "job" not in entry:
            return self._keep("step", name, "succeeded", output=entry["output"])

        job = entry["job"]
        first = self._children.setdefault(name, copy.deepcopy(entry["job"]))
        if _identity(job) != _identity(first):
            raise HoldfastError(409, "job_conflict", f"the child {name} had another kind, payload or version in an earlier run")
        return self._keep("child", name, "queued", queue=job["queue"], id=job["id"])

    def _wait(self, waits: list[dict[str, Any]], stays: bool) -> dict[str, Any]:
        """Suspends the job, and completes the first of its waits before the next delivery."""
        if any(wait["for"] == "cancelled_children" for wait in waits):
            for part in self._parts.values():
                if part["state"] == "queued":
                    part["state"] = "cancelled"
            return {"state": "running", "over": [ROLLBACK]}

        self._dates = {wait["name"]: self._date_of(wait) for wait in waits}
        if stays:
            due = [wait["name"] for wait in waits if wait["for"] == "retry" and self._dates[wait["name"]] <= self._now]
            return {"state": "running", "over": due}

        signalled = [wait for wait in waits if wait["for"] == "signal" and wait.get("of", wait["name"]) in self._signals]
        if gathers := [wait for wait in waits if wait["for"] == "gather"]:
            first = gathers[0]
        elif signalled:
            first = signalled[0]
            name = signalled[0].get("of", signalled[0]["name"])
            self._keep("signal", name, "succeeded", output=copy.deepcopy(self._signals[name]))
        elif receivers := [wait for wait in waits if wait["for"] == "message" and self._unread.get(wait["of"])]:
            first = receivers[0]
            self._keep("message", first["name"], "succeeded", output=copy.deepcopy(self._unread[first["of"]].popleft()))
        elif selects := [wait for wait in waits if wait["for"] == "select" and self._select(wait)]:
            first = selects[0]
        else:
            first = min(waits, key=lambda wait: self._dates[wait["name"]])
            self._now = self._dates[first["name"]]
            if first["for"] != "retry":
                self._keep("signal" if first["for"] == "signal" and "of" not in first else "timer", first["name"], "timed_out")

        self._claim["woken_by"] = first["name"]
        return {"state": "waiting"}

    def _select(self, wait: dict[str, Any]) -> Part | None:
        """Records the next event of a select, if there is one."""
        for channel in wait["channels"]:
            if unread := self._unread.get(channel):
                return self._keep("message", wait["name"], "succeeded", channel=channel, output=copy.deepcopy(unread.popleft()))

        for signal in wait["signals"]:
            if signal in self._signals and signal not in self._won:
                self._won.add(signal)
                self._keep("signal", signal, "succeeded", output=copy.deepcopy(self._signals[signal]))
                return self._keep("message", wait["name"], "succeeded", signal=signal)
        return None

    def _keep(self, type: str, name: str, state: str, **fields: Any) -> Part:
        if type != "child" and (type, name) not in self._parts:
            fields["sequence"] = self._sequence = self._sequence + 1
        return self._parts.setdefault((type, name), {"type": type, "name": name, "state": state, **fields})


def _identity(job: dict[str, Any]) -> str:
    return json.dumps([job["kind"], job.get("payload_version") or 1, job["payload"]], sort_keys=True)
