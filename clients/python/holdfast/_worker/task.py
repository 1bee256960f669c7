"""A function that can be submitted as a job. Arguments are sent by name in a JSON object, so other languages can submit the job too."""

import functools
import importlib
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar, Unpack

from .._client import outbox, recording
from .._client.async_client import AsyncClient
from .._client.client import Client
from .._client.handle import AsyncJobHandle, JobHandle
from .._client.submission import JobOptions, NewJob
from .._client.wire.transport import AsyncTransport, BlockingTransport, run_now
from .._replay.delivery import _current
from .._replay.job import Job, current_job
from .._values.options import Name
from .._values.references import HandleMaker, JobReference
from .._values.signature import Signature

if TYPE_CHECKING:
    from .handlers.handler import Handler

P = ParamSpec("P")
R = TypeVar("R")

# The maker of recorded handles for each declared function, by module and name. A child process gets only those names.
_handle_makers: dict[tuple[str, str], HandleMaker] = {}


class Task[**P, R]:
    """A function decorated with `Worker.task` or `Worker.workflow`. Calling the task runs the function directly."""

    _handler: Handler

    def __init__(self, function: Callable[P, R], client: Client | AsyncClient, queue: str, kind: str, create_queue: bool):
        functools.update_wrapper(self, function, updated=())
        self.function = function
        self.queue = queue
        self.kind = kind
        self._signature = Signature(function)
        self._blocking = client._calls if isinstance(client, Client) else client._over(BlockingTransport)
        self._async = client._calls._over(AsyncTransport) if isinstance(client, Client) else client
        self._create_queue = create_queue
        self._id: Name | None = None
        self._table = outbox.TABLE
        self._using: str | None = None
        self._options: JobOptions = {}

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        # Under `run_twice`, the first call of a workflow makes the job a workflow.
        if (job := _current.get(None)) and job._claim.get("rehearsal") and not job._steps and self._handler.is_workflow:
            job._is_workflow = True
            job._make_handle = self._blocking._make_handle
            job.max_attempts = self._handler.max_attempts or job.max_attempts
        return self.function(*args, **kwargs)

    def submit(self, /, *args: P.args, **kwargs: P.kwargs) -> JobHandle:
        """Submits a job that calls the function with these arguments."""
        job = run_now(self._submit(self._blocking, self.new_job(*args, **kwargs)))
        return JobHandle(job, self._blocking, self._signature.decode_output)

    async def submit_async(self, /, *args: P.args, **kwargs: P.kwargs) -> AsyncJobHandle:
        """Works like `submit`, for asyncio."""
        job = await self._submit(self._async, self.new_job(*args, **kwargs))
        return AsyncJobHandle(job, self._async, self._signature.decode_output)

    def submit_on_commit(self, /, *args: P.args, **kwargs: P.kwargs) -> str:
        """Submits the job after Django's transaction commits, and returns its id. Unlike with `enqueue`, a crash can lose the job."""
        job = recording.identified(self.queue, self.new_job(*args, **kwargs))
        outbox.on_commit(self.queue, job, lambda job: run_now(self._submit(self._blocking, job)), self._using)
        return job.id

    def enqueue(self, connection: Any, /, *args: P.args, **kwargs: P.kwargs) -> str:
        """Writes the job into the outbox table, in the connection's transaction. Returns its id."""
        return outbox.insert(connection, self.queue, self.new_job(*args, **kwargs), self._table, bool(self._async._tracing))

    async def enqueue_async(self, connection: Any, /, *args: P.args, **kwargs: P.kwargs) -> str:
        """Works like `enqueue`, for an async connection."""
        return await outbox.insert_async(connection, self.queue, self.new_job(*args, **kwargs), self._table, bool(self._async._tracing))

    def follow_up(self, /, *args: P.args, **kwargs: P.kwargs) -> str:
        """Submits the job atomically with the running job's success, and returns its id. Must be called inside a handler."""
        return current_job().follow_up(self._unencoded_job(args, kwargs))

    def new_job(self, /, *args: P.args, **kwargs: P.kwargs) -> NewJob:
        """Returns the job for `submit_many` or `gather`. Raises `TypeError` or `ValueError` for an argument that would arrive changed."""
        job = self._unencoded_job(args, kwargs)
        try:
            job.payload = self._signature.encode(job.payload)
            job._encode = None
        except (TypeError, ValueError):
            if not self._async._middleware:  # Middleware may convert the argument, and the submission then checks it again.
                raise
        return job

    def options(self, *, id: Name | None = None, queue: str | None = None, table: str | None = None, using: str | None = None,
                **options: Unpack[JobOptions]) -> Task[P, R]:
        """Returns a copy of the task with other job options: `send.options(delay_seconds=60).submit(42)`.

        `table` is the outbox table of `enqueue`, and `using` is the alias of the Django database that `submit_on_commit` waits for.
        """
        task: Task[P, R] = Task.__new__(Task)
        vars(task).update(vars(self), queue=queue or self.queue, _options={**self._options, **options})
        task._id = self._id if id in (None, "") else id
        task._table = table or self._table
        task._using = using or self._using
        return task

    def _unencoded_job(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> NewJob:
        job = NewJob(self.kind, self._signature.bind(args, kwargs), id=self._id, **self._options)
        job._queue = self.queue
        job._task = self
        job._encode = self._signature.encode
        return job

    async def _submit(self, client: AsyncClient, job: NewJob) -> AsyncJobHandle:
        return await client._submit_one(self.queue, job, self._create_queue)


class TaskHandler:
    """Calls a task's function with the arguments in a job's payload."""

    def __init__(self, function: Callable[..., Any], make_handle: HandleMaker):
        self._function = function
        self.make_handle = make_handle
        self._signature = Signature(function)
        self.decode_output = self._signature.decode_output
        self.__qualname__ = getattr(function, "__qualname__", "")
        _handle_makers[getattr(function, "__module__", ""), self.__qualname__] = make_handle

    def __call__(self, job: Job) -> Any:
        return self._function(**self._signature.decode(job.payload or {}))

    def __reduce__(self) -> tuple[Any, ...]:
        # The function itself cannot be pickled, because its name in the module now refers to the `Task`.
        return _import_handler, (self._function.__module__, self.__qualname__)


@functools.cache
def _import_handler(module: str, name: str) -> TaskHandler:
    found: Any = functools.reduce(getattr, name.split("."), importlib.import_module(module))
    return TaskHandler(found, _handle_makers.get((module, name), _handle_from_environment))


def _handle_from_environment(record: dict[str, Any]) -> JobReference:
    return AsyncClient()._make_handle(record)
