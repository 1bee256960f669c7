"""The handle through which the application's threads start, stop and join a worker's thread."""

import asyncio
import logging
import multiprocessing
import os
import threading
from collections.abc import Callable
from contextlib import suppress

from .engine import Engine
from .handlers.child import CHILD_NAME
from .handlers.runners import close_loop
from .shared import Settings
from .watchdog import LoopBlocked

log = logging.getLogger("holdfast")


class Run:
    def __init__(self, settings: Settings, handler_loop: asyncio.AbstractEventLoop | None, is_stopped: Callable[[], bool]):
        if multiprocessing.current_process().name == CHILD_NAME:
            raise RuntimeError('a child process imported a module that runs the worker (try: put it below `if __name__ == "__main__":`)')
        self._settings = settings
        self._handler_loop = handler_loop
        self._is_stopped = is_stopped
        self._engine: Engine | None = None
        self._error: BaseException | None = None
        self.ready = threading.Event()
        self.stopping = threading.Event()
        self.ended = threading.Event()

    def start(self, on_end: Callable[[], object] | None = None) -> None:
        threading.Thread(target=self._main, args=(on_end,), name="holdfast-worker", daemon=True).start()

    def stop(self) -> None:
        """Requests a stop. Takes no lock, because a signal handler calls this method."""
        if self._engine:
            with suppress(RuntimeError):  # The engine has ended.
                self._engine.loop.call_soon_threadsafe(self._engine.stop)

    def join(self) -> None:
        """Waits for the worker to end, and raises the error that ended it, if any."""
        wait_for(self.ended)
        if self._error:
            raise self._error

    def _main(self, on_end: Callable[[], object] | None) -> None:
        try:
            loop = asyncio.new_event_loop()
            try:
                loop.run_until_complete(self._work())
            finally:
                if self._engine:
                    self._engine.processes.close()
                close_loop(loop)
        except BaseException as error:
            self._error = error

        if isinstance(self._error, LoopBlocked) and self._handler_loop and self._engine and self._engine.watchdog.is_blocked:
            log.error("ending the process: the blocked loop is the application's, so nothing could catch an error")
            os._exit(1)

        for event in (self.ended, self.stopping, self.ready):
            event.set()
        if on_end:
            with suppress(RuntimeError):  # The application has closed its loop.
                on_end()

    async def _work(self) -> None:
        self._engine = Engine(self._settings, self._handler_loop)
        if self._is_stopped():
            self._engine.stop()
        await self._engine.run(self.ready.set, self.stopping.set)


def wait_for(event: threading.Event) -> None:
    # Wait in short intervals, because a signal delivered to another thread does not interrupt the main thread's wait.
    while not event.wait(0.2):
        pass
