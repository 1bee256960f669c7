"""The pool of a worker's child processes. A child starts independently of any job, so that its imports do not count towards a timeout."""

import asyncio
import atexit
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from ..._replay.job import Job
from . import django as _django
from .child import Child, ProcessDied

# Time allowed for a child's imports: `START_SECONDS` plus the job's timeout, or `UNTIMED_START_SECONDS` if the job has
# no timeout.
START_SECONDS = 60
UNTIMED_START_SECONDS = 3600


class ProcessPool:
    """A pool that starts children on demand and reuses them.

    Created and used on the engine's loop, which limits the number of busy children.
    """

    def __init__(self, worker_module: str | None):
        self._worker_module = worker_module
        self._loop = asyncio.get_running_loop()
        self._lock = threading.Lock()
        self._all: set[Child] = set()
        # Idle children, and the errors of failed starts. The job that triggered a start may have been returned, so the
        # next job reports the error.
        self._idle: list[Child | BaseException] = []
        self._changed = asyncio.Event()
        self._starting = self._waiting = 0
        self._is_closed = False

    async def take(self, function: Callable[[Job], Any], timeout_seconds: int | None) -> Child | BaseException:
        """Returns a child that is ready for a job, or the error that prevented a child from starting."""
        self._waiting += 1
        try:
            while True:
                while self._idle:
                    child = self._idle.pop()
                    if isinstance(child, BaseException) or child.is_alive:
                        return child
                    self._all.discard(child)

                if self._starting < self._waiting:
                    seconds = START_SECONDS + timeout_seconds if timeout_seconds else UNTIMED_START_SECONDS
                    threading.Thread(target=self._start, args=(function, seconds), name="holdfast-spawn", daemon=True).start()
                    self._starting += 1
                self._changed.clear()
                await self._changed.wait()
        except RuntimeError as error:  # The system has no more threads.
            return error
        finally:
            self._waiting -= 1

    def put(self, child: Child | BaseException) -> None:
        self._idle.append(child)
        self._changed.set()

    def close(self) -> None:
        atexit.unregister(self.close)
        with self._lock:
            self._is_closed = True
            for child in self._all.copy():
                child.kill()

    def _start(self, function: Callable[[Job], Any], seconds: float) -> None:
        child = None
        result: Child | BaseException
        try:
            result = child = self._spawn()
            child.load(function, seconds)
        except BaseException as error:
            result = error
            if child:
                child.kill()
                self._all.discard(child)

        with suppress(RuntimeError):  # The engine has ended.
            self._loop.call_soon_threadsafe(self._on_started, result)

    def _spawn(self) -> Child:
        with self._lock:
            if self._is_closed:
                raise ProcessDied("the worker has stopped")
            child = Child(_django.child_loader(self._worker_module))
            self._all.add(child)
            # Register after multiprocessing's exit hook, so that this hook runs first. The other hook would wait for
            # the children forever.
            atexit.unregister(self.close)
            atexit.register(self.close)
            return child

    def _on_started(self, result: Child | BaseException) -> None:
        self._starting -= 1
        self.put(result)
