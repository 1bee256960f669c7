"""The other jobs of this process. One of them may hold a limiter, such as a module's semaphore, for which a branch is queued."""

import math
import time
from collections.abc import Iterator
from contextlib import contextmanager

from ..delivery import Delivery
from ..thresholds import QUIET_SECONDS

_running: set[Delivery] = set()


@contextmanager
def running(job: Delivery) -> Iterator[None]:
    """Makes the job a neighbour of the other jobs while its handler runs."""
    _running.add(job)
    try:
        yield
    finally:
        _running.discard(job)


class Neighbours:
    """The jobs that were running when a branch became blocked. Later jobs queue behind the branch, so they do not count."""

    def __init__(self, job: Delivery):
        self._others = _running - {job._earlier or job}
        self._worked_at = -math.inf

    def are_working(self) -> bool:
        if any(other in _running and not other._is_stalled() for other in self._others):
            self._worked_at = time.monotonic()
        return time.monotonic() - self._worked_at < QUIET_SECONDS  # A released limiter takes a moment to reach its next holder.
