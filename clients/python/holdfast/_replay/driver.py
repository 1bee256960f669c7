"""The task that checks a run whenever something has changed, and sends the run's requests one at a time."""

import asyncio
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from contextvars import Context

from .._values.endings import Stopped

Request = Callable[[], Awaitable[None]] | None


class Mailbox:
    """A queue of callbacks that other threads pass to an event loop.

    One wake-up covers all callbacks that arrive before the loop runs, because each wake-up costs a system call and a thread switch.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop):
        self.loop = loop
        self._callbacks: deque[Callable[[], None]] = deque()
        self._is_woken = False

    def post(self, callback: Callable[[], None]) -> None:
        """Schedules the callback, without the caller's context variables. Raises `RuntimeError` if the loop is closed."""
        self._callbacks.append(callback)
        if not self._is_woken or self.loop.is_closed():
            self._is_woken = True
            self.loop.call_soon_threadsafe(self._run_callbacks, context=Context())

    def _run_callbacks(self) -> None:
        self._is_woken = False
        while self._callbacks:
            self._callbacks.popleft()()


class Driver:
    """The driver of one run. Calls `next_request` and `abort` under the run's lock."""

    def __init__(self, loop: asyncio.AbstractEventLoop, mailbox: Mailbox, lock: threading.RLock, next_request: Callable[[], Request],
                 abort: Callable[[BaseException], None]):
        self._loop = loop
        self._mailbox = mailbox
        self._lock = lock
        self._next_request = next_request
        self._abort = abort
        self.is_active = self.is_closed = False
        self._timer: asyncio.TimerHandle | None = None
        self._task: asyncio.Task[None] | None = None  # A loop holds its tasks only weakly.

    def wake(self) -> None:
        """Schedules a check. May be called from any thread."""
        with self._lock:
            if not self.is_active and not self.is_closed:
                self.is_active = True
                try:
                    self._mailbox.post(self._start)
                except RuntimeError:  # The worker has ended.
                    self._abort(Stopped("shutdown"))

    def wake_later(self, seconds: float) -> None:
        """Schedules another check. Must be called during a check."""
        if not self._timer or self._timer.when() > self._loop.time() + seconds:
            if self._timer:
                self._timer.cancel()
            self._timer = self._loop.call_later(seconds, self.wake)

    def _start(self) -> None:
        self._task = self._loop.create_task(self._drive())

    async def _drive(self) -> None:
        try:
            while True:
                with self._lock:
                    if self._timer:
                        self._timer.cancel()
                        self._timer = None
                    if not (request := self._next_request()):
                        self.is_active = False
                        return
                await request()
        except BaseException as error:
            with self._lock:
                self._abort(Stopped("shutdown") if isinstance(error, asyncio.CancelledError) else error)
