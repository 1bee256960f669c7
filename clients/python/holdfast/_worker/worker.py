"""`Worker`, which registers handlers and runs them."""

import asyncio
import inspect
import math
import os
import signal
import socket
import sys
import threading
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from typing import Any, ParamSpec, TypedDict, TypeVar, Unpack, overload

from .._client.async_client import AsyncClient
from .._client.client import Client
from .._client.middleware import as_context_manager
from .._client.submission import Backoff, TaskOptions
from .._client.task import Task, UntypedTask
from .._replay.job import Job, is_async
from .._values import lazy_imports
from .._values.options import Duration, count, normalize, require_known, seconds, whole_seconds
from .._values.output import word
from .handlers.handler import Handler, Hook, check_hook
from .handlers.task import TaskHandler
from .health import parse_address
from .routes import Routes
from .run import Run, wait_for
from .shared import Settings

H = TypeVar("H", bound=Callable[[Job], Any])
P = ParamSpec("P")
R = TypeVar("R")

QUEUES_MAX = 16
_LIMITS = ("max_attempts", "timeout_seconds", "backoff")


class _RunOptions(TypedDict, total=False):
    output: bool
    process: bool
    on_failure: Hook | None


class HandlerOptions(_RunOptions, total=False):
    """The options of `Worker.handle`, which `Worker.on` describes."""

    max_attempts: int | None
    timeout_seconds: Duration | None
    backoff: Backoff | None


class WorkerTaskOptions(TaskOptions, _RunOptions, total=False):
    """The options of `Worker.task` and `Worker.workflow`."""

    kind: str | None
    queue: str | None


class Worker:
    """A worker for one queue, for a list of queues in strict priority order, or for a mapping from queues to weights.

    `processes` limits the number of handlers with `process=True` that run at once. `max_abandoned` is the number of handlers that may keep
    running after being stopped, before the worker ends with an error. `health` is the `HOST:PORT` on which the worker serves `GET /live`
    and `GET /ready`. `on_failure` is the hook of the handlers that have none of their own.
    """

    def __init__(self, client: Client | AsyncClient, queue: str | Sequence[str] | Mapping[str, float], *, concurrency: int = 1,
                 lease_seconds: Duration = 30, stop_seconds: Duration = 25, name: str | None = None, create_queues: bool = False,
                 processes: int | None = None, max_abandoned: int | None = None, middleware: Iterable[Callable[[Job], Any]] = (),
                 health: str | None = None, on_failure: Hook | None = None):
        check_hook(on_failure)
        if health is not None:
            parse_address(health)
        if concurrency < 1:
            raise ValueError("concurrency must be at least 1")
        if processes is not None and processes < 1:
            raise ValueError("processes must be at least 1")

        queues = [queue] if isinstance(queue, str) else list(queue)
        if not 1 <= len(queues) <= QUEUES_MAX or len(set(queues)) < len(queues):
            raise ValueError(f'a worker serves 1 to {QUEUES_MAX} different queues, such as ["urgent", "bulk"]')
        weights = list(queue.values()) if isinstance(queue, Mapping) else None
        if weights and not all(0 < weight < math.inf for weight in weights):
            raise ValueError('weights must be above 0, such as {"urgent": 3, "bulk": 1}')

        self.client = client
        self._queues = queues
        self._default_queue = queues[0]
        self._options: dict[str, Any] = {
            "weights": weights,
            "name": word(name or f"{socket.gethostname()[:50]}-{os.getpid()}"),
            "concurrency": concurrency,
            "lease_seconds": whole_seconds(lease_seconds, "lease_seconds"),
            "stop_seconds": seconds(stop_seconds, "stop_seconds"),
            "create_queues": create_queues,
            "processes": processes or os.cpu_count() or 1,
            "max_abandoned": max_abandoned,
            "health": health,
            "on_failure": on_failure,
        }

        # Remember the calling module. A child process imports it first, because the module may set up the application.
        # `multiprocessing` already imports the main module.
        caller = sys._getframe(1)
        module = caller.f_globals.get("__name__") if caller.f_code.co_name == "<module>" else None
        self._module: str | None = module if module != "__main__" and module in sys.modules else None

        self._middleware = [as_context_manager(layer) for layer in middleware]
        self._handlers: list[Handler] = []
        self._routes = Routes(self._handlers)
        self._task_queues: list[str] = []
        self._is_stopped = False
        self._run: Run | None = None

    def on(self, kind: str | None, *, versions: Container[int] = (1,), decode: Callable[[Any], Any] | None = None,
           timeout_seconds: Duration | None = None, backoff: Backoff | None = None, output: bool = False,
           process: bool = False, max_attempts: int | None = None, on_failure: Hook | None = None) -> Callable[[H], H]:
        """Returns a decorator that registers the handler of a kind. The handler takes the `Job`, and may be async.

        `decode` converts the payload. If `decode` raises anything but `Unsupported`, the job is quarantined. `max_attempts`,
        `timeout_seconds` and `backoff` are defaults for jobs that do not set their own. With `output`, the return value is stored as the
        job's output. With `process`, the handler runs in a child process.

        `on_failure(job, error)` runs at least once before a job is quarantined or expires. It may be async, has 5 minutes, and never
        runs in a child process.
        """

        def register(handler: H) -> H:
            _refuse_generator(handler)
            lazy_imports.register_handler(handler)
            limits = normalize({"max_attempts": max_attempts, "timeout_seconds": timeout_seconds, "backoff": backoff})
            self._routes.add(Handler(kind, handler, is_async(handler), versions, decode, output, process, **limits, on_failure=on_failure))
            return handler

        return register

    @overload
    def task(self, function: Callable[P, R], /, **options: Unpack[WorkerTaskOptions]) -> Task[P, R]: ...

    @overload
    def task(self, /, **options: Unpack[WorkerTaskOptions]) -> Callable[[Callable[P, R]], Task[P, R]]: ...

    def task(self, function: Callable[..., Any] | None = None, /, **options: Unpack[WorkerTaskOptions]) -> Any:
        """Decorates a function, so that `function.submit(...)` runs it as a job with those arguments.

        `kind` defaults to the function's name, and `queue` to the worker's first queue. The other options are those of `on`, and
        those that `Client.task` gives to each job. The task submits and runs only jobs of its `payload_version`.
        """
        return self._declare(function, options, is_workflow=False)

    @overload
    def workflow(self, function: Callable[P, R], /, **options: Unpack[WorkerTaskOptions]) -> Task[P, R]: ...

    @overload
    def workflow(self, /, **options: Unpack[WorkerTaskOptions]) -> Callable[[Callable[P, R]], Task[P, R]]: ...

    def workflow(self, function: Callable[..., Any] | None = None, /, **options: Unpack[WorkerTaskOptions]) -> Any:
        """Works like `task`, for a function with steps. The result is one that the function could return in a process that never crashes.

        Step failures are recorded, results keep their types, and waits may run concurrently. `timeout_seconds` and `max_attempts` apply to
        each step.

        A run stops before it leaves its recorded path. A cancel lets no new work begin, and runs the undos of the steps.
        """
        return self._declare(function, options, is_workflow=True)

    @overload
    def handle[F: Callable[..., Any]](self, task: Task[..., Any], function: F, /, *, workflow: bool = False,
                                      **options: Unpack[HandlerOptions]) -> F: ...

    @overload
    def handle[F: Callable[..., Any]](self, task: Task[..., Any], /, *, workflow: bool = False,
                                      **options: Unpack[HandlerOptions]) -> Callable[[F], F]: ...

    def handle(self, task: Task[..., Any], function: Callable[..., Any] | None = None, /, *, workflow: bool = False,
               **options: Unpack[HandlerOptions]) -> Any:
        """Implements a task from `Client.task` with a function that takes its arguments. Without `function`, returns a decorator.

        With `workflow`, the function may have steps. The other options are the same as for `on`, and default to the task's.
        """
        if not isinstance(task, Task) or not task.kind:
            raise TypeError('handle takes a task with a kind, such as client.task("export", queue="reports")')
        if task.queue not in self._queues:
            raise ValueError(f"the task {task.kind} is for the queue {task.queue}, and this worker serves only {', '.join(self._queues)}")
        require_known(options, HandlerOptions, "a handler")

        def register(function: Callable[..., Any]) -> Callable[..., Any]:
            if not isinstance(task, UntypedTask):
                task._signature.check_implementation(function)
            self._implement(task, function, options, workflow)
            return function

        return register(function) if function else register

    def use(self, middleware: H) -> H:
        """Adds middleware around each attempt: a function that takes the `Job` and yields once. The first one added is outermost."""
        self._middleware.append(as_context_manager(middleware))
        return middleware

    def stop(self) -> None:
        """Stops claiming. Running jobs get `stop_seconds` to finish, and then go back to the queue."""
        self._is_stopped = True
        if self._run:
            self._run.stop()

    def run(self) -> None:
        """Runs until `stop()`, SIGTERM or Ctrl-C. Raises if the queue does not exist or the access key is rejected."""
        signals = (signal.SIGINT, signal.SIGTERM) if threading.current_thread() is threading.main_thread() else ()
        previous = {number: signal.signal(number, lambda *_: self.stop()) for number in signals}
        run = None

        try:
            run = self._start(None)
            wait_for(run.stopping)
        finally:
            for number, handler in previous.items():
                signal.signal(number, handler or signal.SIG_DFL)
            if run:
                self.stop()
                run.join()

    async def run_async(self) -> None:
        """Runs until `stop()` or cancellation, with async handlers on the caller's loop. Installs no signal handlers."""
        loop = asyncio.get_running_loop()
        ended = asyncio.Event()
        run = self._start(loop, lambda: loop.call_soon_threadsafe(ended.set))
        try:
            await ended.wait()
        finally:
            self.stop()
            await ended.wait()
        run.join()

    def drain(self) -> None:
        """Runs the jobs in the queues of the worker and its tasks until none is ready or running, for tests.

        Waiting jobs are left alone.
        """
        self._is_stopped = False
        run = self._start(None, until_empty=True)
        try:
            wait_for(run.ended)
        finally:
            run.stop()
            run.join()

    def __enter__(self) -> Worker:
        """Starts the worker in the background. Raises if the queue does not exist or the access key is rejected."""
        run = self._start(None)
        wait_for(run.ready)
        if run.ended.is_set():
            run.join()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        try:
            if self._run:
                self._run.join()
        finally:
            self._is_stopped = False  # Allow another `with` block to restart the worker.

    def _declare(self, function: Callable[..., Any] | None, options: Mapping[str, Any], is_workflow: bool) -> Any:
        require_known(options, WorkerTaskOptions, "a task")
        queue = options.get("queue") or self._default_queue
        of_handler = {name: value for name, value in options.items() if name in HandlerOptions.__optional_keys__}
        # The timeout and the backoff stay with the handler, because a worker can extend only a handler's timeout.
        of_jobs = {name: value for name, value in options.items() if name not in ("kind", "queue", *of_handler)}
        if options.get("max_attempts") is not None:
            of_jobs["max_attempts"] = options["max_attempts"]

        def register(function: Callable[P, R]) -> Task[P, R]:
            task = Task(function, self._calls, queue, options.get("kind") or function.__name__, of_jobs)
            self._implement(task, function, of_handler, is_workflow)
            return task

        return register(function) if function else register

    def _implement(self, task: Task[..., Any], function: Callable[..., Any], options: Mapping[str, Any], is_workflow: bool) -> None:
        _refuse_generator(function)
        lazy_imports.register_handler(function)

        limits = normalize({name: task._options.get(name) if options.get(name) is None else options[name] for name in _LIMITS})
        version = task._options.get("payload_version")
        versions = (1 if version is None else count(version, "payload_version"),)
        call = TaskHandler(function, function if isinstance(task, UntypedTask) else task.function, task._blocking._make_handle)
        handler = Handler(task.kind, call, is_async(function), versions, call.signature.check, **{**options, **limits},
                          is_workflow=is_workflow)
        self._routes.add(handler)
        self._task_queues.append(task.queue)

        implementation = task._implementation
        implementation.function = function
        implementation.handler = handler
        implementation.has_hook = bool(handler.on_failure or self._options["on_failure"])
        implementation.creates_queue = self._options["create_queues"]

    @property
    def _calls(self) -> AsyncClient:
        return self.client._calls if isinstance(self.client, Client) else self.client

    def _start(self, handler_loop: asyncio.AbstractEventLoop | None, on_end: Callable[[], object] | None = None,
               until_empty: bool = False) -> Run:
        if self._run and not self._run.ended.is_set():
            raise RuntimeError("the worker is running already")

        client = self._calls
        # Pin the endpoint, so that a running worker keeps its server even if a test fixture redirects the client.
        endpoint = client._transport.endpoint.pinned()
        settings = Settings(client, endpoint, self._queues, self._module, middleware=self._middleware, handlers=self._handlers,
                            until_empty=until_empty, **self._options)
        if until_empty:
            settings.queues = list(dict.fromkeys([*self._queues, *self._task_queues]))
            settings.weights = None

        self._run = Run(settings, handler_loop, lambda: self._is_stopped)
        self._run.start(on_end)
        return self._run


def _refuse_generator(function: object) -> None:
    # Calling a generator function does not run its body, so its jobs would succeed without doing anything.
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError("a handler cannot contain `yield`; only middleware does")
