"""Runs plain handlers on pooled threads, and async handlers on an event loop. Both are separate from the engine, so both may block."""

import asyncio
import threading
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import Context
from queue import SimpleQueue
from typing import Any

from ..._client.wire.transport import run_now
from ..._replay.branches.activity import job_of
from ..._replay.job import Job
from . import django as _django
from .outcome import Outcome, of_error

Work = Callable[[], Coroutine[Any, Any, Outcome | None]]
Done = Callable[[Outcome | None], None]


class Runners:
    """The threads and the event loop that run handlers. The public methods and the `done` callbacks run on the engine's loop."""

    def __init__(self, threads_kept: int, handler_loop: asyncio.AbstractEventLoop | None):
        self._loop = asyncio.get_running_loop()
        self._work: SimpleQueue[tuple[Work, Done] | None] = SimpleQueue()
        self._threads = self._idle = 0
        self._threads_kept = threads_kept
        self._ended: deque[tuple[Done, Outcome | None, bool]] = deque()
        self._is_woken = False
        self.handler_loop = handler_loop
        self._owns_loop = False
        self._tasks: dict[asyncio.Task[None], Job] = {}  # A loop holds its tasks only weakly.

    def on_thread(self, work: Work, done: Done) -> None:
        if self._idle:
            self._idle -= 1
        else:
            # Use a daemon thread rather than an executor, because a handler that never returns must not keep the
            # process alive.
            threading.Thread(target=self._serve, name="holdfast-handler", daemon=True).start()
            self._threads += 1
        self._work.put((work, done))

    def on_loop(self, job: Job, work: Work, done: Done) -> Callable[[], None]:
        """Starts `work` on the handlers' event loop. Returns a function that cancels the work."""
        loop = self.handler_loop or self._start_loop()
        started: list[asyncio.Task[None]] = []
        has_ended = False

        def start() -> None:
            started.append(loop.create_task(run()))
            started[0].add_done_callback(forget)

        async def run() -> None:
            nonlocal has_ended
            if task := asyncio.current_task():
                self._tasks[task] = job
            try:
                outcome = await work()
            except Exception as error:
                outcome = of_error(error)
            # Report the end here, because a done callback would run only after the next handler, which may block.
            has_ended = True
            self._end(done, outcome, False)

        def forget(task: asyncio.Task[None]) -> None:
            self._tasks.pop(task, None)
            if not has_ended:  # The task was cancelled outside its handler.
                self._end(done, None, False)

        def cancel() -> None:
            with suppress(RuntimeError):  # The application has closed its loop.
                loop.call_soon_threadsafe(lambda: started[0].cancel())

        loop.call_soon_threadsafe(start, context=Context())
        return cancel

    def job_on_loop(self) -> Job | None:
        """Returns the job whose code the handlers' loop is running at this moment, if that is known."""
        task = asyncio.current_task(self.handler_loop)
        if task is None:
            return None
        job: Job | None = self._tasks.get(task) or job_of(task)
        return job and (job._earlier or job)

    def close(self) -> None:
        for _ in range(self._threads):
            self._work.put(None)
        if self.handler_loop and self._owns_loop:
            self.handler_loop.call_soon_threadsafe(self.handler_loop.stop)

    def _start_loop(self) -> asyncio.AbstractEventLoop:
        loop = asyncio.new_event_loop()
        loop.set_default_executor(_django.Executor())
        threading.Thread(target=_run_loop, args=(loop,), name="holdfast-async-handlers", daemon=True).start()
        self.handler_loop = loop
        self._owns_loop = True
        return loop

    def _serve(self) -> None:
        while item := self._work.get():
            work, done = item
            try:
                outcome = Context().run(run_now, work())  # A job must not see the context variables of the previous job.
            except BaseException as error:
                outcome = of_error(error)
            self._end(done, outcome, True)
            del item, work, done, outcome  # An idle thread must not hold a payload.

    def _end(self, done: Done, outcome: Outcome | None, frees_thread: bool) -> None:
        self._ended.append((done, outcome, frees_thread))
        # One wake-up covers all handlers that end before the engine runs, so that their reports share a request.
        if not self._is_woken:
            self._is_woken = True
            with suppress(RuntimeError):  # An abandoned handler has outlived the engine.
                self._loop.call_soon_threadsafe(self._deliver)

    def _deliver(self) -> None:
        self._is_woken = False
        while self._ended:
            done, outcome, frees_thread = self._ended.popleft()
            if frees_thread and self._idle < self._threads_kept:
                self._idle += 1
            elif frees_thread:
                self._threads -= 1
                self._work.put(None)
            done(outcome)


def _run_loop(loop: asyncio.AbstractEventLoop) -> None:
    asyncio.set_event_loop(loop)
    loop.run_forever()
    close_loop(loop)


def close_loop(loop: asyncio.AbstractEventLoop) -> None:
    """Cancels the remaining tasks of a stopped loop, and closes the loop."""
    tasks = asyncio.all_tasks(loop)
    for task in tasks:
        task.cancel()
    if tasks:
        loop.run_until_complete(asyncio.wait(tasks, timeout=1))
    loop.run_until_complete(loop.shutdown_asyncgens())
    loop.close()
