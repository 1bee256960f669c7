"""The circuit breaker of one job kind. While most runs of the kind fail, its jobs run one at a time and other kinds continue."""

import logging
import time
from collections import deque

log = logging.getLogger("holdfast")

RECENT_RUNS = 20
# Increase of the interval between probes after each failure, so that a handler that fails immediately does not use up
# the attempts of a whole backlog.
PROBE_STEP_SECONDS = 0.02
PROBE_INTERVAL_SECONDS_MAX = 1


class Breaker:
    def __init__(self, kind: str | None):
        self._kind = kind
        self._recent: deque[bool] = deque(maxlen=RECENT_RUNS)
        self.is_open = False
        self.probe: object = None  # The attempt that runs while the breaker is open.
        self._interval = self._probed_at = 0.0

    def start_probe(self, attempt: object) -> float:
        """Makes `attempt` the probe, and returns the seconds to wait before running it. The attempt must call `leave` when done."""
        self.probe = attempt
        return max(0, self._probed_at + self._interval - time.monotonic())

    def leave(self, attempt: object) -> None:
        if self.probe is attempt:
            self.probe = None

    def record(self, has_failed: bool) -> None:
        """Records a success or a transient failure."""
        if self.is_open and not has_failed:
            self.is_open = False
            self._interval = 0
            self._recent.clear()
            log.warning("circuit breaker closed for kind %s: a job succeeded", self._kind)
        elif self.is_open:
            self._interval = min(self._interval + PROBE_STEP_SECONDS, PROBE_INTERVAL_SECONDS_MAX)
            self._probed_at = time.monotonic()

        self._recent.append(has_failed)
        if has_failed and not self.is_open and sum(self._recent) > RECENT_RUNS / 2:
            self.is_open = True
            log.warning("circuit breaker opened for kind %s: most recent jobs failed; running one at a time until one succeeds", self._kind)
