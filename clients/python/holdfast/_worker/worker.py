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
from typing import Any, TypeVar, overload

from .._client import job_rules
from .._client.async_client import AsyncClient
from .._client.client import Client
from .._client.middleware import as_context_manager
from .._client.submission import Backoff
from .._replay.job import Job, is_async
from .._values import lazy_imports
from .._values.options import Duration, count, normalize, seconds, whole_seconds
from .._values.output import word
from .handlers.handler import Handler
from .health import parse_address
from .routes import Routes
from .run import Run, wait_for
from .shared import Settings
from .task import P, R, Task, TaskHandler

H = TypeVar("H", bound=Callable[[Job], Any])

QUEUES_MAX = 16


class Worker:
    """A worker for one queue, for a list of queues in strict priority order, or for a mapping from queues to weights.

    `processes` limits the number of handlers with `process=True` that run at once. `max_abandoned` is the number of handlers that may keep
    running after being stopped, before the worker ends with an error. `health` is the `HOST:PORT` on which the worker serves `GET /live`
    and `GET /ready`.
    """

    def __init__(self, client: Client | AsyncClient, queue: str | Sequence[str] | Mapping[str, float], *, concurrency: int = 1,
                 lease_seconds: Duration = 30, stop_seconds: Duration = 25, name: str | None = None, create_queues: bool = False,
                 processes: int | None = None, max_abandoned: int | None = None, middleware: Iterable[Callable[[Job], Any]] = (),
                 health: str | None = None):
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
           process: bool = False, max_attempts: int | None = None) -> Callable[[H], H]:
        """Returns a decorator that registers the handler of a kind. The handler takes the `Job`, and may be async.

        `decode` converts the payload. If `decode` raises anything but `Unsupported`, the job is quarantined. `max_attempts`,
        `timeout_seconds` and `backoff` are defaults for jobs that do not set their own. With `output`, the return value is stored as the
        job's output. With `process`, the handler runs in a child process.
        """

        def register(handler: H) -> H:
            _refuse_generator(handler)
            lazy_imports.register_handler(handler)
            limits = normalize({"max_attempts": max_attempts, "timeout_seconds": timeout_seconds, "backoff": backoff})
            self._routes.add(Handler(kind, handler, is_async(handler), versions, decode, output, process, **limits))
            return handler

        return register

    @overload
    def task(self, function: Callable[P, R], /) -> Task[P, R]: ...

    @overload
    def task(self, /, *, kind: str | None = None, queue: str | None = None, max_attempts: int | None = None,
             timeout_seconds: Duration | None = None, backoff: Backoff | None = None, output: bool = False,
             process: bool = False) -> Callable[[Callable[P, R]], Task[P, R]]: ...

    def task(self, function: Callable[..., Any] | None = None, /, *, kind: str | None = None, queue: str | None = None,
             max_attempts: int | None = None, timeout_seconds: Duration | None = None, backoff: Backoff | None = None,
             output: bool = False, process: bool = False) -> Any:
        """Decorates a function, so that `function.submit(...)` runs it as a job with those arguments.

        `kind` defaults to the function's name, and `queue` to the worker's first queue. The other options are the same as for `on`.
        """
        return self._declare(False, function, kind, queue, max_attempts, timeout_seconds, backoff, output, process)

    @overload
    def workflow(self, function: Callable[P, R], /) -> Task[P, R]: ...

    @overload
    def workflow(self, /, *, kind: str | None = None, queue: str | None = None, max_attempts: int | None = None,
                 timeout_seconds: Duration | None = None, backoff: Backoff | None = None, output: bool = False,
                 process: bool = False, payload_version: int = 1) -> Callable[[Callable[P, R]], Task[P, R]]: ...

    def workflow(self, function: Callable[..., Any] | None = None, /, *, kind: str | None = None, queue: str | None = None,
                 max_attempts: int | None = None, timeout_seconds: Duration | None = None, backoff: Backoff | None = None,
                 output: bool = False, process: bool = False, payload_version: int = 1) -> Any:
        """Works like `task`, for a function with steps. The result is one that the function could return in a process that never crashes.

        Step failures are recorded, results keep their types, and waits may run concurrently. `timeout_seconds` and `max_attempts` apply to
        each step.

        The workflow submits and runs only jobs of its `payload_version`. A run stops before it leaves its recorded path. A cancel lets no
        new work begin, and runs the undos of the steps.
        """
        version = count(payload_version, "payload_version")
        job_rules.check_options({"payload_version": version})

        return self._declare(True, function, kind, queue, max_attempts, timeout_seconds, backoff, output, process, version)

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

    def _declare(self, is_workflow: bool, function: Callable[..., Any] | None, kind: str | None, queue: str | None,
                 max_attempts: int | None, timeout_seconds: Duration | None, backoff: Backoff | None, output: bool, process: bool,
                 version: int = 1) -> Any:
        def register(function: Callable[P, R]) -> Task[P, R]:
            _refuse_generator(function)
            lazy_imports.register_handler(function)
            task = Task(function, self.client, queue or self._default_queue, kind or function.__name__, self._options["create_queues"])
            if max_attempts is not None:
                task._options["max_attempts"] = max_attempts
            if version != 1:
                task._options["payload_version"] = version

            limits = normalize({"max_attempts": max_attempts, "timeout_seconds": timeout_seconds, "backoff": backoff})
            call = TaskHandler(function, task._blocking._make_handle)
            check = task._signature.check
            task._handler = Handler(task.kind, call, is_async(function), (version,), check, output, process, **limits,
                                    is_workflow=is_workflow)
            self._routes.add(task._handler)
            self._task_queues.append(task.queue)
            return task

        return register(function) if function else register

    def _start(self, handler_loop: asyncio.AbstractEventLoop | None, on_end: Callable[[], object] | None = None,
               until_empty: bool = False) -> Run:
        if self._run and not self._run.ended.is_set():
            raise RuntimeError("the worker is running already")

        client = self.client._calls if isinstance(self.client, Client) else self.client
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
