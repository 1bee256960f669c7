"""The timeout of one attempt. Time that the job spends waiting inside the worker is excluded.

The server measures the timeout from the delivery. A heartbeat can extend a timeout set on the handler, but not a job's own timeout. A job
with its own timeout is therefore returned to the queue if it waits too long.
"""

import asyncio
import math
from collections.abc import Callable

from .handlers.handler import TIMEOUT_SECONDS_MAX
from .lease import Lease

# Maximum time that a job with a timeout waits to begin. A job with its own timeout also waits at most `WAIT_SHARE` of
# that timeout.
WAIT_SECONDS_MAX = 1
WAIT_SHARE = 0.1
# Time reserved for a report to reach the server before the server's deadline.
REPORT_SECONDS = 0.5


class Timeout:
    """The timer of one attempt. Created when the job is claimed, and used on the engine's loop."""

    def __init__(self, seconds: int, is_own: bool, lease: Lease, on_end: Callable[[], None]):
        self.seconds = seconds
        self.is_own = is_own
        self._lease = lease
        self._on_end = on_end
        self.wait_seconds = min(seconds * WAIT_SHARE, WAIT_SECONDS_MAX) if is_own else WAIT_SECONDS_MAX
        self.deadline = math.inf
        self.step_deadline = 0.0  # The time until which the own timeouts of the running steps extend the attempt.
        self._loop = asyncio.get_running_loop()
        self._claimed_at = self._loop.time()
        self._timer: asyncio.TimerHandle | None = None
        self._retreat: asyncio.TimerHandle | None = None
        self._stalled_seconds = 0.0

    @property
    def end(self) -> float:
        return max(self.deadline, self.step_deadline)

    @property
    def is_near(self) -> bool:
        return self._loop.time() >= self.end - REPORT_SECONDS

    def announce(self) -> None:
        """Adds the handler's timeout to the heartbeats, extended by the time that the job may wait to begin."""
        if not self.is_own:
            self._announce(self._loop.time() + self.wait_seconds + self.seconds)

    def start(self) -> None:
        self.deadline = (self._claimed_at if self.is_own else self._loop.time()) + self.seconds
        self._timer = self._loop.call_at(self.deadline, self._expire)

    def begin(self) -> None:
        """Restarts the handler's timeout from now. Unlike the other methods, runs on the handler's thread."""
        if not self.is_own:
            self.deadline = self._loop.time() + self.seconds

    def restart(self, sent_at: float) -> None:
        """Restarts the timeout, after a request sent at `sent_at` has restarted the server's timer."""
        self._claimed_at = sent_at
        self._stalled_seconds = 0.0
        self.deadline = (sent_at if self.is_own else self._loop.time()) + self.seconds
        if self._timer and not self._timer.cancelled() and self._timer.when() > self.deadline:
            self._timer.cancel()
            self._timer = self._loop.call_at(self.deadline, self._expire)
        if self._retreat:
            self._retreat.cancel()
            self._retreat = None

    def excuse(self, seconds: float, lease_seconds: int, give_back: Callable[[], None]) -> None:
        """Accounts for `seconds` during which another job blocked the loop: extends the deadline, or schedules `give_back` if it cannot."""
        self._stalled_seconds += seconds
        if not self.is_own and self._stalled_seconds < self.seconds + lease_seconds:
            self.deadline += seconds
            if self._announce(self.deadline + self.wait_seconds):
                self._lease.renew_now()
        elif not self._retreat and self._stalled_seconds > self.seconds * WAIT_SHARE:
            self._retreat = self._loop.call_at(self.end - REPORT_SECONDS, give_back)

    def cancel(self) -> None:
        for timer in (self._timer, self._retreat):
            if timer:
                timer.cancel()

    def _expire(self) -> None:
        if self._loop.time() < self.end:
            self._timer = self._loop.call_at(self.end, self._expire)
        else:
            self._on_end()

    def _announce(self, deadline: float) -> bool:
        """Sets the heartbeat's timeout, and returns whether the value changed.

        The server's deadline is later than the worker's, because only the worker's report carries the handler's backoff.
        """
        seconds = min(math.ceil(deadline + REPORT_SECONDS - self._claimed_at), TIMEOUT_SECONDS_MAX)
        is_new: bool = seconds != self._lease.heartbeat.get("timeout_seconds")
        self._lease.heartbeat["timeout_seconds"] = seconds
        return is_new
