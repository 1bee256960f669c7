"""A function that can be submitted as a job. Arguments are sent by name in a JSON object, so other languages can submit the job too."""

import copy
import functools
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol, Unpack

from .._values.options import Name, require_known
from .._values.signature import Signature
from . import outbox, recording
from .derived import check_task_options, derive
from .handle import AsyncJobHandle, JobHandle, _Calls
from .running import _current, running_job
from .submission import JobOptions, NewJob, TaskOptions, TemplateOptions
from .wire.transport import run_now


class _Submitter(_Calls, Protocol):
    """The parts of a client that a task uses."""

    @property
    def _middleware(self) -> Sequence[object]: ...

    @property
    def _tracing(self) -> object: ...

    def _in_mode(self, is_async: bool) -> _Submitter: ...

    async def _submit_one(self, queue: str, job: NewJob, creates_queue: bool = False) -> AsyncJobHandle: ...


@dataclass
class Implementation:
    """The function that a worker of this process has registered for a task. All copies of the task share this object."""

    function: Callable[..., Any] | None = None
    handler: Any = None  # The worker's `Handler`.
    has_hook: bool = False
    creates_queue: bool = False


class Task[**P, R]:
    """A kind of job with typed arguments, from `Worker.task`, `Worker.workflow` or `Client.task`.

    Calling the task runs its implementation directly.
    """

    def __init__(self, function: Callable[P, R], client: _Submitter, queue: str, kind: str, options: Mapping[str, Any]):
        functools.update_wrapper(self, function, updated=())
        self.function = function
        self.queue = queue
        self.kind = kind
        self._signature = Signature(function)
        self._blocking = client._in_mode(is_async=False)
        self._async = client._in_mode(is_async=True)
        self._implementation = Implementation()
        self._id: Name | None = None
        self._table = outbox.TABLE
        self._using: str | None = None
        self._options: dict[str, Any] = dict(options)

        require_known(options, TaskOptions, "a task")
        check_task_options(options, self._signature.names)

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        function, handler = self._implementation.function, self._implementation.handler
        if not function:
            raise TypeError(f"the task {self.kind} has no implementation in this process (try: submit it, or use worker.handle first)")

        # Under `run_twice`, the first call of a workflow makes the job a workflow.
        if (job := _current.get(None)) and job._claim.get("rehearsal") and not job._steps and handler.is_workflow:
            job._is_workflow = True
            job._make_handle = self._blocking._make_handle
            job.max_attempts = handler.max_attempts or job.max_attempts

        result: R = function(*args, **kwargs) if function is self.function else function(**self._arguments(args, kwargs))
        return result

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
        return str(running_job().follow_up(self._unencoded_job(args, kwargs)))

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
        require_known(options, JobOptions, "a job")
        task = copy.copy(self)
        task.queue = queue or self.queue
        task._options = {**self._options, **options}
        if options.get("run_at") is not None and "delay_seconds" not in options:  # A job has only one start.
            task._options.pop("delay_seconds", None)
        task._id = self._id if id in (None, "") else id
        task._table = table or self._table
        task._using = using or self._using
        return task

    def _arguments(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        """Returns the arguments of a call by name, with the defaults."""
        return {**self._signature.defaults, **self._signature.bind(args, kwargs)}

    def _unencoded_job(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> NewJob:
        arguments = self._signature.bind(args, kwargs)
        options = derive(self._options, {**self._signature.defaults, **arguments})

        job = NewJob(self.kind, arguments, id=self._id, **options)
        job._queue = self.queue
        job._task = self
        job._encode = self._signature.encode
        job._has_hook = self._implementation.has_hook
        return job

    def _schedule_fields(self, arguments: Any, options: Mapping[str, Any]) -> dict[str, Any]:
        """Returns the definition of a schedule for this task. The schedule's own `options` win over the task's."""
        if not isinstance(arguments, (Mapping, type(None))):
            raise TypeError(f"the payload of a task's schedule must be a dict of its arguments, not {type(arguments).__name__}")

        overrides = {name: value for name, value in options.items() if name in TemplateOptions.__optional_keys__}
        job = self.options(**overrides)._unencoded_job((), dict(arguments or {}))._encoded()
        given = {name: value for name, value in {"id": self._id, **job.options}.items() if value is not None and value is not False}
        require_known(given, TemplateOptions, f"the schedule of the task {self.kind}")
        return {"kind": job.kind, "payload": job.payload, **options, **given}

    async def _submit(self, client: _Submitter, job: NewJob) -> AsyncJobHandle:
        return await client._submit_one(self.queue, job, self._implementation.creates_queue)


class UntypedTask(Task[..., Any]):
    """The result of `Client.task`: a task that takes any arguments by name, and a decorator that gives the task a signature."""

    def __init__(self, client: _Submitter, queue: str, kind: str, options: Mapping[str, Any]):
        super().__init__(_any_arguments, client, queue, kind, options)
        self._client = client

    def __call__[**P, R](self, declaration: Callable[P, R], /) -> Task[P, R]:
        """Returns a task with the signature of `declaration`, whose body is never run. The kind defaults to its name."""
        return Task(declaration, self._client, self.queue, self.kind or declaration.__name__, self._options)


def _any_arguments(**arguments: Any) -> Any:
    """The signature of a task without a declaration."""
