"""The blocking client of the job API."""

import os
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Iterator, Mapping
from typing import Any, TypeVar, Unpack

from .._values.options import Duration, Name
from .async_client import AsyncClient
from .errors import BatchError, HoldfastError
from .filters import Counts, JobFilters, ReplayOptions, State
from .handle import AsyncJobHandle, JobHandle
from .submission import JobOptions, NewJob, Rate, ScheduleOptions, Submission, TaskOptions
from .task import Task, UntypedTask
from .wire.transport import BlockingTransport, run_now

__all__ = ["Client", "HoldfastError"]

M = TypeVar("M", bound=Callable[[Submission], Any])


class Client:
    """A thread-safe client. Omitted settings are read from the environment."""

    def __init__(self, endpoint: str | None = None, *, access_key_id: str | None = None, secret_access_key: str | None = None,
                 region: str | None = None, basic: bool = False, retry_seconds: float = 30, env_proxy: bool = False,
                 middleware: Iterable[Callable[[Submission], Any]] = (), tracing: bool = True, session_token: str | None = None,
                 role_arn: str | None = None, web_identity_token_file: str | os.PathLike[str] | None = None,
                 role_session_name: str | None = None):
        client = AsyncClient(endpoint, access_key_id=access_key_id, secret_access_key=secret_access_key, region=region, basic=basic,
                             retry_seconds=retry_seconds, env_proxy=env_proxy, middleware=middleware, tracing=tracing,
                             session_token=session_token, role_arn=role_arn, web_identity_token_file=web_identity_token_file,
                             role_session_name=role_session_name)
        self._calls = client._over(BlockingTransport)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the idle connections. A later call opens new ones."""
        self._calls._transport.close()

    def use(self, middleware: M) -> M:
        """Adds middleware around each submission: a function that takes the `Submission` and yields once."""
        return self._calls.use(middleware)

    def task(self, kind: str = "", *, queue: str, **options: Unpack[TaskOptions]) -> UntypedTask:
        """Declares a task that `Worker.handle` implements, so that a program can submit its jobs without importing the handler.

        The task takes any arguments by name. As a decorator, it takes its signature from a function whose body is never run.
        """
        return self._calls.task(kind, queue=queue, **options)

    def submit(self, queue: str, id: Name | None = None, kind: str = "", payload: Any = None, **options: Unpack[JobOptions]) -> JobHandle:
        """Submits a job and returns its handle. Generates a random id if `id` is omitted."""
        return self._handle(self._calls.submit(queue, id, kind, payload, **options))

    def submit_many(self, queue: str, jobs: Iterable[NewJob]) -> list[JobHandle]:
        """Submits any number of jobs, in batches of up to 100. If some jobs are rejected, submits the others and raises `BatchError`."""
        try:
            return [JobHandle(job, self._calls) for job in run_now(self._calls.submit_many(queue, jobs))]
        except BatchError as error:
            error.results = [result if isinstance(result, HoldfastError) else JobHandle(result, self._calls) for result in error.results]
            raise

    def job(self, queue: str, id: Name, *, payload: bool = False, output: bool = False, wait: Duration = 0) -> JobHandle:
        """Returns a job with its timeline. With `wait`, first waits that long (at most 20 seconds) for the job to end."""
        return self._handle(self._calls.job(queue, id, payload=payload, output=output, wait=wait))

    get = job

    def cancel(self, queue: str, id: Name, *, force: bool = False) -> JobHandle:
        """Cancels a job. A running job ends when its handler stops, or immediately with `force`."""
        return self._handle(self._calls.cancel(queue, id, force=force))

    def replay(self, queue: str, id: Name, **fields: Any) -> JobHandle:
        """Moves a quarantined job back to its queue. `fields` can set a new `payload`, `payload_version` and `group`.

        A workflow keeps its steps, children and signals. It loses them with `fresh=True`, or if the payload changes without
        `keep_steps=True`.
        """
        return self._handle(self._calls.replay(queue, id, **fields))

    def run(self, queue: str, id: Name) -> JobHandle:
        """Makes a delayed or waiting job due now."""
        return self._handle(self._calls.run(queue, id))

    def discard(self, queue: str, id: Name, *, code: str | None = None) -> JobHandle:
        """Discards a job. `code` records the reason."""
        return self._handle(self._calls.discard(queue, id, code=code))

    def signal(self, queue: str, id: Name, name: str, value: Any = None) -> dict[str, Any]:
        """Sends a signal to a job, which receives `value` from `steps.signal(name)` now or later.

        Each name accepts only one value, but the same value may be sent again.
        """
        return run_now(self._calls.signal(queue, id, name, value))

    def send(self, queue: str, id: Name, channel: str, value: Any = None, *, message_id: Name | None = None) -> dict[str, Any]:
        """Adds a message to a job's inbox. `steps.receive` returns each message of a channel once, in order.

        A message with a known `message_id` is not added again.
        """
        return run_now(self._calls.send(queue, id, channel, value, message_id=message_id))

    def parts(self, queue: str, id: Name, *, output: bool = False, type: str | None = None,
              prefix: str | None = None) -> list[dict[str, Any]]:
        """Returns a job's parts, optionally of one `type`: step, child, signal, message or timer. `prefix` requires `type`."""
        return run_now(self._calls.parts(queue, id, output=output, type=type, prefix=prefix))

    def jobs(self, queue: str, *, state: State | None = None, kind: str | None = None, code: str | None = None, group: Name | None = None,
             payload_version: int | None = None, prefix: str | None = None, limit: int | None = None) -> Iterator[JobHandle]:
        """Yields the queue's jobs that match all given filters, in the order of their ids, and at most `limit`. Reads pages as needed."""
        return self._handles(self._calls.jobs(queue, state=state, kind=kind, code=code, group=group, payload_version=payload_version,
                                              prefix=prefix, limit=limit))

    def counts(self, queue: str) -> Counts:
        """Returns the number of the queue's jobs in each state."""
        return run_now(self._calls.counts(queue))

    def pause(self, queue: str) -> dict[str, Any]:
        """Stops the queue's deliveries until it is resumed. Running jobs continue, and submissions are accepted."""
        return run_now(self._calls.pause(queue))

    def resume(self, queue: str) -> dict[str, Any]:
        """Resumes a paused queue."""
        return run_now(self._calls.resume(queue))

    def cancel_jobs(self, queue: str, *, all: bool = False, **filters: Unpack[JobFilters]) -> int:
        """Cancels the queued, waiting and running jobs that match, and returns their number. Needs a filter, or `all=True`."""
        return run_now(self._calls.cancel_jobs(queue, all=all, **filters))

    def discard_jobs(self, queue: str, *, all: bool = False, **filters: Unpack[JobFilters]) -> int:
        """Discards the quarantined jobs that match, and returns their number. Needs a filter, or `all=True`."""
        return run_now(self._calls.discard_jobs(queue, all=all, **filters))

    def run_jobs(self, queue: str, *, all: bool = False, **filters: Unpack[JobFilters]) -> int:
        """Makes the queued and waiting jobs that match due now, and returns their number. Needs a filter, or `all=True`."""
        return run_now(self._calls.run_jobs(queue, all=all, **filters))

    def replay_jobs(self, queue: str, **options: Unpack[ReplayOptions]) -> dict[str, Any]:
        """Starts a replay of the quarantined jobs that match, which continues in the server. Returns the replay's status."""
        return run_now(self._calls.replay_jobs(queue, **options))

    def create_queue(self, queue: str) -> None:
        """Creates a queue with default settings, unless it exists."""
        run_now(self._calls.create_queue(queue))

    def set_schedule(self, queue: str | Task[..., Any], name: str, kind: str | Task[..., Any] | Mapping[str, Any] | None = None,
                     payload: Any = None, **options: Unpack[ScheduleOptions]) -> dict[str, Any]:
        """Creates or replaces a schedule. The call is idempotent, so an application can make it at every start.

        A task can stand for the queue and the kind, as in `set_schedule(report, "nightly", {"tenant": "acme"}, cron="@daily")`. The
        payload then holds the task's arguments, and the task's options apply.
        """
        return run_now(self._calls.set_schedule(queue, name, kind, payload, **options))

    def schedule(self, queue: str, name: str, *, payload: bool = False) -> dict[str, Any]:
        """Returns a schedule with its next five run times."""
        return run_now(self._calls.schedule(queue, name, payload=payload))

    def schedules(self, queue: str) -> list[dict[str, Any]]:
        """Returns all schedules of a queue."""
        return run_now(self._calls.schedules(queue))

    def pause_schedule(self, queue: str, name: str) -> dict[str, Any]:
        """Stops a schedule's ticks until it is resumed."""
        return run_now(self._calls.pause_schedule(queue, name))

    def resume_schedule(self, queue: str, name: str) -> dict[str, Any]:
        """Resumes a paused schedule."""
        return run_now(self._calls.resume_schedule(queue, name))

    def run_schedule(self, queue: str, name: str, *, id: Name | None = None) -> JobHandle:
        """Submits a schedule's job now."""
        return self._handle(self._calls.run_schedule(queue, name, id=id))

    def delete_schedule(self, queue: str, name: str) -> None:
        """Deletes a schedule. Jobs that the schedule has already submitted are kept."""
        run_now(self._calls.delete_schedule(queue, name))

    def set_limits(self, queue: str, *, concurrency: int | None = None, concurrency_per_group: int | None = None,
                   rate: Rate | None = None, rate_per_group: Rate | None = None,
                   quarantine_seconds: Duration | None = None) -> dict[str, Any]:
        """Replaces all limits of a queue. The limits apply across all workers. A quarantined job is discarded after `quarantine_seconds`.
        """
        return run_now(self._calls.set_limits(queue, concurrency=concurrency, concurrency_per_group=concurrency_per_group, rate=rate,
                                              rate_per_group=rate_per_group, quarantine_seconds=quarantine_seconds))

    def limits(self, queue: str) -> dict[str, Any]:
        """Returns a queue's limits, and how many of its jobs are `running`."""
        return run_now(self._calls.limits(queue))

    def delete_limits(self, queue: str) -> None:
        """Removes a queue's limits."""
        run_now(self._calls.delete_limits(queue))

    def call(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Sends an arbitrary API request, and retries for up to `retry_seconds` while the server is unavailable."""
        return run_now(self._calls.call(method, path, body))

    def _handle(self, call: Coroutine[Any, Any, AsyncJobHandle]) -> JobHandle:
        return JobHandle(run_now(call), self._calls)

    def _handles(self, jobs: AsyncIterator[AsyncJobHandle]) -> Iterator[JobHandle]:
        async def next_job() -> AsyncJobHandle | None:
            return await anext(jobs, None)

        while job := run_now(next_job()):
            yield JobHandle(job, self._calls)
