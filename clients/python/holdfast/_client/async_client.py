"""The asyncio client of the job API. `Client` runs the same code over blocking connections."""

import copy
import itertools
import logging
import math
import os
import secrets
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import AsyncExitStack, suppress
from functools import partial
from typing import Any, TypeVar, Unpack, cast
from urllib.parse import quote, urlencode

from .._values.options import Duration, Name, count, normalize, require_known, seconds, text, whole_seconds
from .._values.plain import deferred_exact_json, encode
from . import middleware as _middleware
from . import recording
from . import tracing as _tracing
from .errors import BatchError, HoldfastError
from .filters import Counts, JobFilters, ReplayOptions, State, bulk_body, list_query, replay_body
from .handle import AsyncJobHandle, JobHandle
from .submission import JobOptions, NewJob, Rate, ScheduleOptions, Submission, TaskOptions
from .task import Task, UntypedTask
from .wire.credentials import Given
from .wire.endpoint import Endpoint, Request, path_of, refusal
from .wire.transport import AsyncTransport, BlockingTransport, Transport

log = logging.getLogger("holdfast")

M = TypeVar("M", bound=Callable[[Submission], Any])

BATCH_JOBS_MAX = 100
# The server accepts a body of 1 MiB. The remainder is reserved for the JSON around the entries.
BATCH_BYTES_MAX = 1_040_000
WAIT_SECONDS_MAX = 20
_SETTLED = ("succeeded", "cancelled", "discarded", "quarantined")


class AsyncClient:
    """A client for asyncio. Omitted settings are read from the environment."""

    def __init__(self, endpoint: str | None = None, *, access_key_id: str | None = None, secret_access_key: str | None = None,
                 region: str | None = None, basic: bool = False, retry_seconds: float = 30, env_proxy: bool = False,
                 middleware: Iterable[Callable[[Submission], Any]] = (), tracing: bool = True, session_token: str | None = None,
                 role_arn: str | None = None, web_identity_token_file: str | os.PathLike[str] | None = None,
                 role_session_name: str | None = None):
        given = Given(access_key_id, secret_access_key, session_token, role_arn, web_identity_token_file, role_session_name)
        self._transport: Transport = AsyncTransport(Endpoint(endpoint, given, region, basic, env_proxy))
        self._retry_seconds = retry_seconds
        self._middleware = [_middleware.as_context_manager(layer) for layer in middleware]
        self._tracing = _tracing.installed() if tracing else None
        self._twins: dict[bool, AsyncClient] = {}  # The clients of recorded handles, by whether they are async.

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Closes the idle connections. A later call opens new ones."""
        self._transport.close()
        await self._transport.sleep(0)

    def use(self, middleware: M) -> M:
        """Adds middleware around each submission: a function that takes the `Submission` and yields once."""
        self._middleware.append(_middleware.as_context_manager(middleware))
        return middleware

    def task(self, kind: str = "", *, queue: str, **options: Unpack[TaskOptions]) -> UntypedTask:
        """Declares a task that `Worker.handle` implements, so that a program can submit its jobs without importing the handler.

        The task takes any arguments by name. As a decorator, it takes its signature from a function whose body is never run.
        """
        return UntypedTask(self, queue, kind, options)

    async def submit(self, queue: str, id: Name | None = None, kind: str = "", payload: Any = None,
                     **options: Unpack[JobOptions]) -> AsyncJobHandle:
        """Submits a job and returns its handle. Generates a random id if `id` is omitted."""
        return await self._submit_one(queue, NewJob(kind, payload, id=id, **options))

    async def submit_many(self, queue: str, jobs: Iterable[NewJob]) -> list[AsyncJobHandle]:
        """Submits any number of jobs, in batches of up to 100. If some jobs are rejected, submits the others and raises `BatchError`."""
        recorder = recording.current()
        results = await (self._record_many(recorder, queue, list(jobs)) if recorder else self._submit_many(queue, jobs))
        if any(isinstance(result, HoldfastError) for result in results):
            raise BatchError(results)
        return results

    async def job(self, queue: str, id: Name, *, payload: bool = False, output: bool = False, wait: Duration = 0) -> AsyncJobHandle:
        """Returns a job with its timeline. With `wait`, first waits that long (at most 20 seconds) for the job to end."""
        return AsyncJobHandle(await self._call(_show(queue, id, payload, output, whole_seconds(wait or 0, "wait"))), self)

    get = job

    async def cancel(self, queue: str, id: Name, *, force: bool = False) -> AsyncJobHandle:
        """Cancels a job. A running job ends when its handler stops, or immediately with `force`."""
        cancel = partial(self._change, path_of("jobs", queue, text(id, "id"), "cancel"), {"force": force})
        if recorder := recording.current():
            return AsyncJobHandle(await recorder.call(recorder.next_name("cancel", None), self._is_async, cancel), self)
        return await cancel()

    async def replay(self, queue: str, id: Name, **fields: Any) -> AsyncJobHandle:
        """Moves a quarantined job back to its queue. `fields` can set a new `payload`, `payload_version` and `group`.

        A workflow keeps its steps, children and signals. It loses them with `fresh=True`, or if the payload changes without
        `keep_steps=True`.
        """
        return await self._change(path_of("jobs", queue, text(id, "id"), "replay"), normalize(fields))

    async def run(self, queue: str, id: Name) -> AsyncJobHandle:
        """Makes a delayed or waiting job due now."""
        return await self._change(path_of("jobs", queue, text(id, "id"), "run"), {})

    async def discard(self, queue: str, id: Name, *, code: str | None = None) -> AsyncJobHandle:
        """Discards a job. `code` records the reason."""
        return await self._change(path_of("jobs", queue, text(id, "id"), "discard"), {"code": code} if code else {})

    async def signal(self, queue: str, id: Name, name: str, value: Any = None) -> dict[str, Any]:
        """Sends a signal to a job, which receives `value` from `steps.signal(name)` now or later.

        Each name accepts only one value, but the same value may be sent again.
        """
        path = path_of("jobs", queue, text(id, "id"), "signals", text(name, "name"))
        checked_value = deferred_exact_json(value, "value")

        def put() -> Awaitable[dict[str, Any]]:
            return self._ask("PUT", path, {"output": checked_value()}, "name")

        if recorder := recording.current():
            return dict(await recorder.call(recorder.next_name("signal", text(name, "name")), self._is_async, put))
        return await put()

    async def send(self, queue: str, id: Name, channel: str, value: Any = None, *, message_id: Name | None = None) -> dict[str, Any]:
        """Adds a message to a job's inbox. `steps.receive` returns each message of a channel once, in order.

        A message with a known `message_id` is not added again.
        """
        channel = text(channel, "channel")
        path = path_of("jobs", queue, text(id, "id"), "inbox", channel)
        given = None if message_id is None else text(message_id, "message_id")
        checked_value = deferred_exact_json(value, "value")

        # Every message gets an id, so that a retried request adds nothing.
        def post(default_id: str) -> Awaitable[dict[str, Any]]:
            return self._ask("POST", path, {"output": checked_value(), "id": default_id if given is None else given}, "channel")

        if recorder := recording.current():
            name = recorder.next_name("send", channel)
            return dict(await recorder.call(name, self._is_async, partial(post, recorder.key(name))))
        return await post(secrets.token_hex(16))

    async def parts(self, queue: str, id: Name, *, output: bool = False, type: str | None = None,
                    prefix: str | None = None) -> list[dict[str, Any]]:
        """Returns a job's parts, optionally of one `type`: step, child, signal, message or timer. `prefix` requires `type`."""
        path = path_of("jobs", queue, text(id, "id"), "parts")
        found = []
        query = {name: value for name, value in {"max": 1000, "output": output and "true", "type": type, "prefix": prefix}.items() if value}

        while True:
            page = await self._ask("GET", f"{path}?{urlencode(query, quote_via=quote)}", None, "parts")
            found += page["parts"]
            if not page.get("next"):
                return found
            query["after"] = page["next"]

    def jobs(self, queue: str, *, state: State | None = None, kind: str | None = None, code: str | None = None, group: Name | None = None,
             payload_version: int | None = None, prefix: str | None = None, limit: int | None = None) -> AsyncIterator[AsyncJobHandle]:
        """Yields the queue's jobs that match all given filters, in the order of their ids, and at most `limit`. Reads pages as needed."""
        query = list_query(state=state, kind=kind, code=code, group=group, payload_version=payload_version, prefix=prefix)
        return self._list(queue, query, math.inf if limit is None else count(limit, "limit"))

    async def counts(self, queue: str) -> Counts:
        """Returns the number of the queue's jobs in each state."""
        page = await self._ask("GET", path_of("jobs", queue) + "?max=0", None, "counts")
        numbers = {**page["counts"], "scheduled": page["scheduled"], "due": page["due"]}
        return cast(Counts, {name: numbers[name] for name in Counts.__annotations__})

    async def pause(self, queue: str) -> dict[str, Any]:
        """Stops the queue's deliveries until it is resumed. Running jobs continue, and submissions are accepted."""
        return await self._ask("POST", path_of("jobs", queue, "pause"), None, "paused")

    async def resume(self, queue: str) -> dict[str, Any]:
        """Resumes a paused queue."""
        return await self._ask("POST", path_of("jobs", queue, "resume"), None, "paused")

    async def cancel_jobs(self, queue: str, *, all: bool = False, **filters: Unpack[JobFilters]) -> int:
        """Cancels the queued, waiting and running jobs that match, and returns their number. Needs a filter, or `all=True`."""
        return await self._act_on_jobs(queue, "cancel", bulk_body(filters, all))

    async def discard_jobs(self, queue: str, *, all: bool = False, **filters: Unpack[JobFilters]) -> int:
        """Discards the quarantined jobs that match, and returns their number. Needs a filter, or `all=True`."""
        return await self._act_on_jobs(queue, "discard", bulk_body(filters, all))

    async def run_jobs(self, queue: str, *, all: bool = False, **filters: Unpack[JobFilters]) -> int:
        """Makes the queued and waiting jobs that match due now, and returns their number. Needs a filter, or `all=True`."""
        return await self._act_on_jobs(queue, "run", bulk_body(filters, all))

    async def replay_jobs(self, queue: str, **options: Unpack[ReplayOptions]) -> dict[str, Any]:
        """Starts a replay of the quarantined jobs that match, which continues in the server. Returns the replay's status."""
        return await self._ask("POST", path_of("quarantine", queue, "replay"), replay_body(options), "status")

    async def create_queue(self, queue: str) -> None:
        """Creates a queue with default settings, unless it exists."""
        body = {"QueueName": queue, "Attributes": {"FifoQueue": "true"} if queue.endswith(".fifo") else {}}
        await self._call(Request("POST", "/", encode(body), expect="QueueUrl", action="CreateQueue"))

    async def set_schedule(self, queue: str | Task[..., Any], name: str, kind: str | Task[..., Any] | Mapping[str, Any] | None = None,
                           payload: Any = None, **options: Unpack[ScheduleOptions]) -> dict[str, Any]:
        """Creates or replaces a schedule. The call is idempotent, so an application can make it at every start.

        A task can stand for the queue and the kind, as in `set_schedule(report, "nightly", {"tenant": "acme"}, cron="@daily")`. The
        payload then holds the task's arguments, and the task's options apply.
        """
        require_known(options, ScheduleOptions, "a schedule")
        if isinstance(queue, Task):
            if kind is not None and payload is not None:
                raise TypeError("a task's schedule has the task's kind, so it takes only a name and a payload")
            queue, kind, payload = queue.queue, queue, payload if kind is None else kind

        fields = kind._schedule_fields(payload, options) if isinstance(kind, Task) else {"kind": kind, "payload": payload, **options}
        put = partial(self._ask, "PUT", path_of("schedules", queue, text(name, "name")), normalize(fields), "name")
        schedule = await self._in_queue(queue, isinstance(kind, Task) and kind._implementation.creates_queue, put)
        if warning := schedule.get("warning"):
            log.warning("schedule %s/%s: %s", queue, name, warning["message"])
        return schedule

    async def schedule(self, queue: str, name: str, *, payload: bool = False) -> dict[str, Any]:
        """Returns a schedule with its next five run times."""
        query = "?payload=true" if payload else ""
        return await self._ask("GET", path_of("schedules", queue, text(name, "name")) + query, None, "name")

    async def schedules(self, queue: str) -> list[dict[str, Any]]:
        """Returns all schedules of a queue."""
        found = []
        query = ""
        while True:
            page = await self._ask("GET", path_of("schedules", queue) + query, None, "schedules")
            found += page["schedules"]
            if not page.get("next"):
                return found
            query = "?after=" + quote(page["next"], safe="")

    async def pause_schedule(self, queue: str, name: str) -> dict[str, Any]:
        """Stops a schedule's ticks until it is resumed."""
        return await self._ask("POST", path_of("schedules", queue, text(name, "name"), "pause"), {}, "name")

    async def resume_schedule(self, queue: str, name: str) -> dict[str, Any]:
        """Resumes a paused schedule."""
        return await self._ask("POST", path_of("schedules", queue, text(name, "name"), "resume"), {}, "name")

    async def run_schedule(self, queue: str, name: str, *, id: Name | None = None) -> AsyncJobHandle:
        """Submits a schedule's job now."""
        id = f"{name}-{secrets.token_hex(16)}" if id in (None, "") else text(id, "id")
        return await self._change(path_of("schedules", queue, text(name, "name"), "run"), {"id": id})

    async def delete_schedule(self, queue: str, name: str) -> None:
        """Deletes a schedule. Jobs that the schedule has already submitted are kept."""
        tries = itertools.count()

        async def delete() -> None:
            is_first = next(tries) == 0
            try:
                await self._transport.send(Request("DELETE", path_of("schedules", queue, text(name, "name")), expect="name"))
            except HoldfastError as error:
                if is_first or error.code != "not_found":  # An earlier attempt whose response was lost may have deleted the schedule.
                    raise

        await self._transport.retry(delete, self._retry_seconds)

    async def set_limits(self, queue: str, *, concurrency: int | None = None, concurrency_per_group: int | None = None,
                         rate: Rate | None = None, rate_per_group: Rate | None = None,
                         quarantine_seconds: Duration | None = None) -> dict[str, Any]:
        """Replaces all limits of a queue. The limits apply across all workers. A quarantined job is discarded after `quarantine_seconds`.
        """
        limits = {"concurrency": concurrency, "concurrency_per_group": concurrency_per_group, "rate": rate,
                  "rate_per_group": rate_per_group, "quarantine_seconds": quarantine_seconds}
        given = {name: limit for name, limit in limits.items() if limit is not None}
        return await self._ask("PUT", path_of("limits", queue), normalize(given), "concurrency")

    async def limits(self, queue: str) -> dict[str, Any]:
        """Returns a queue's limits, and how many of its jobs are `running`."""
        return await self._ask("GET", path_of("limits", queue), None, "concurrency")

    async def delete_limits(self, queue: str) -> None:
        """Removes a queue's limits."""
        await self._ask("DELETE", path_of("limits", queue), None)

    async def call(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Sends an arbitrary API request, and retries for up to `retry_seconds` while the server is unavailable."""
        return await self._ask(method, path, body)

    def _over(self, transport: Callable[[Endpoint], Transport]) -> AsyncClient:
        """Returns a client that shares this client's settings and middleware but uses another transport."""
        twin = copy.copy(self)
        twin._transport = transport(self._transport.endpoint)
        twin._twins = {}
        return twin

    def _in_mode(self, is_async: bool) -> AsyncClient:
        return self if is_async == self._is_async else self._over(AsyncTransport if is_async else BlockingTransport)

    @property
    def _is_async(self) -> bool:
        return not isinstance(self._transport, BlockingTransport)

    def _make_handle(self, record: dict[str, Any]) -> JobHandle | AsyncJobHandle:
        """Returns the handle that a workflow has recorded."""
        is_async = bool(record.get("async"))
        if is_async not in self._twins:
            self._twins[is_async] = self._over(AsyncTransport if is_async else BlockingTransport)
        return (AsyncJobHandle if is_async else JobHandle)({"queue": record["queue"], "id": record["id"]}, self._twins[is_async])

    async def _ask(self, method: str, path: str, body: Mapping[str, Any] | None, expect: str | None = None) -> dict[str, Any]:
        return await self._call(Request(method, path, b"" if body is None else encode(body), expect))

    async def _call(self, request: Request, seconds_max: float = math.inf) -> dict[str, Any]:
        return await self._transport.retry(lambda: self._transport.send(request), min(self._retry_seconds, seconds_max))

    async def _change(self, path: str, body: Mapping[str, Any]) -> AsyncJobHandle:
        return AsyncJobHandle(await self._ask("POST", path, body, "state"), self)

    async def _list(self, queue: str, query: dict[str, Any], left: float) -> AsyncIterator[AsyncJobHandle]:
        while left > 0:
            parameters = urlencode({**query, "max": min(left, BATCH_JOBS_MAX)}, quote_via=quote)
            page = await self._ask("GET", f"{path_of('jobs', queue)}?{parameters}", None, "jobs")
            for job in page["jobs"]:
                yield AsyncJobHandle(job, self)

            if not page.get("next"):
                return
            left -= len(page["jobs"])
            query["after"] = page["next"]

    async def _act_on_jobs(self, queue: str, action: str, body: dict[str, Any]) -> int:
        done = 0
        while True:
            page = await self._ask("POST", path_of("jobs", queue, action), body, "done")
            done += int(page["done"])
            if page.get("next") is None:
                return done
            body["after"] = page["next"]

    async def _wait(self, queue: str, id: Name, timeout: Duration | None, output: bool = False) -> dict[str, Any]:
        timeout = None if timeout is None else seconds(timeout, "timeout")
        left = math.inf if timeout is None else max(timeout, 0)
        deadline = time.monotonic() + left

        while True:
            job = await self._call(_show(queue, id, False, output, int(min(left, WAIT_SECONDS_MAX))), left)
            if job["state"] in _SETTLED:
                return job
            if time.monotonic() >= deadline:
                raise TimeoutError(f"job {queue}/{id} is still {job['state']} after {timeout:g} seconds")

            # Avoid a busy loop: the server waits only whole seconds, and does not wait at all while shutting down.
            await self._transport.sleep(0.05)
            left = max(deadline - time.monotonic(), 0)

    async def _submit_one(self, queue: str, job: NewJob, creates_queue: bool = False) -> AsyncJobHandle:
        job = recording.identified(queue, job)
        submit = partial(self._in_queue, queue, creates_queue, partial(self._submit_now, queue, job))
        if job._step and (recorder := recording.current()):
            return AsyncJobHandle(await recorder.call(job._step, self._is_async, submit), self)
        return await submit()

    async def _submit_now(self, queue: str, job: NewJob) -> AsyncJobHandle:
        submission = Submission(queue, job)
        await self._submit([submission], self._put)
        return AsyncJobHandle(submission.job or {}, self)

    async def _in_queue[T](self, queue: str, creates_queue: bool, call: Callable[[], Awaitable[T]]) -> T:
        """Makes a call about a queue. With `creates_queue`, creates a missing queue and repeats the call."""
        try:
            return await call()
        except HoldfastError as error:
            if error.code != "not_found" or not creates_queue:
                raise

        await self.create_queue(queue)
        return await call()

    async def _submit_many(self, queue: str, jobs: Iterable[NewJob], is_recorded: bool = False) -> list[Any]:
        """Returns each job's handle or error."""
        results: list[Any] = []
        remaining = iter(jobs)
        while batch := [Submission(queue, job, is_recorded) for job in itertools.islice(remaining, BATCH_JOBS_MAX)]:
            await self._submit(batch, self._post)
            results += [submission.error or AsyncJobHandle(submission.job or {}, self) for submission in batch]
        return results

    async def _record_many(self, recorder: recording.Recorder, queue: str, jobs: list[NewJob]) -> list[Any]:
        """Submits a workflow's jobs in one step. The record lists only the jobs that were rejected, or that got another id or queue."""
        name = recorder.next_name("submit", "")
        for place, job in enumerate(jobs):
            if not job._has_own_id:  # Change the caller's object, whose id must stay that of its job.
                job.id = recorder.key(f"{name}\n{place}")
                job._has_own_id = True

        async def submit() -> dict[str, Any]:
            exceptions: dict[str, Any] = {}
            for place, result in enumerate(await self._submit_many(queue, jobs, is_recorded=True)):
                if isinstance(result, HoldfastError):
                    exceptions[str(place)] = {"error": [result.status, result.code, result.message]}
                elif (result.queue, result.id) != (queue, jobs[place].id):
                    exceptions[str(place)] = {"queue": result.queue, "id": result.id}
            return exceptions

        recorded = await recorder.call(name, self._is_async, submit)
        records = [recorded.get(str(place)) or {"queue": queue, "id": job.id} for place, job in enumerate(jobs)]
        return [HoldfastError(*each["error"]) if "error" in each else AsyncJobHandle(each, self) for each in records]

    async def _submit(self, batch: list[Submission], send: Callable[[list[Submission], Mapping[str, str]], Awaitable[None]]) -> None:
        failure = None
        async with AsyncExitStack() as stack:
            trace: Mapping[str, str] = {}
            if self._tracing:
                one = {"messaging.message.id": batch[0].id, "holdfast.job.kind": batch[0].kind}
                attributes = one if len(batch) == 1 else {"messaging.batch.message_count": len(batch)}
                stack.enter_context(self._tracing.span("send", batch[0].queue, attributes))
                trace = self._tracing.current()

            try:
                for submission in batch:
                    await _middleware.enter(stack, self._middleware, submission)
                await send(batch, trace)
            except BaseException as error:
                failure = error
                raise

        if failure:  # Middleware swallowed the exception, but there is no job to return.
            raise failure

        for submission in batch:
            if (job := submission.job) and job["state"] == "quarantined" and job["id"] != submission.id:
                log.warning('job %s/%s was not submitted: the quarantined job %s holds its unique key (try: replay or discard that job, '
                            'and submit with unique_until="failed")', submission.queue, submission.id, job["id"])

    async def _put(self, batch: list[Submission], trace: Mapping[str, str]) -> None:
        for submission in batch:
            path = path_of("jobs", submission.queue, submission.id)
            submission._accept(await self._ask("PUT", path, submission._request_fields(trace), "state"))
            if submission.error:
                raise submission.error

    async def _post(self, batch: list[Submission], trace: Mapping[str, str]) -> None:
        for queue, submissions in itertools.groupby(batch, lambda submission: submission.queue):
            entries = [(submission, encode({"id": submission.id, **submission._request_fields(trace)})) for submission in submissions]
            for part in _split(entries):
                with suppress(_Unavailable):  # The error is already stored on each failed submission.
                    await self._transport.retry(partial(self._post_once, queue, part), self._retry_seconds)

    async def _post_once(self, queue: str, entries: list[tuple[Submission, bytes]]) -> None:
        """Submits `entries` once, and leaves only the retryable failures in the list."""
        data = b'{"jobs":[%b]}' % b",".join(entry for _, entry in entries)
        try:
            results = (await self._transport.send(Request("POST", path_of("jobs", queue), data, "results")))["results"]
        except HoldfastError as error:
            if error.status != 413 or len(entries) > 1:
                raise
            entries[0][0].error = error
            return

        for (submission, _), result in zip(entries, results, strict=False):
            if "error" in result:
                submission.error = refusal(result["status"], result["error"])
            else:
                submission._accept(result["job"])

        entries[:] = [entry for entry in entries if entry[0].error and entry[0].error.retryable]
        if entries:
            raise _Unavailable(503, "unavailable", "some jobs of the batch were not taken")


class _Unavailable(HoldfastError):
    """An error that makes the transport retry a partly accepted batch."""


def _show(queue: str, id: Name, payload: bool, output: bool, wait: int) -> Request:
    parameters = {"output=true": output, "payload=true": payload, f"wait={wait}": wait}
    query = "&".join(parameter for parameter, is_set in parameters.items() if is_set)
    return Request("GET", path_of("jobs", queue, text(id, "id")) + (query and f"?{query}"), expect="state", wait_seconds=wait)


def _split(entries: list[tuple[Submission, bytes]]) -> Iterator[list[tuple[Submission, bytes]]]:
    start = size = 0
    for index, (_, entry) in enumerate(entries):
        if index > start and size + len(entry) > BATCH_BYTES_MAX:
            yield entries[start:index]
            start = index
            size = 0
        size += len(entry)
    yield entries[start:]
