"""The circuit breakers of a worker. While most runs of a kind fail, or of a kind within one group, those jobs run one at a time."""

import logging
import math
import random
import time
from collections import deque

from .._replay.job import Job

log = logging.getLogger("holdfast")

RECENT_RUNS = 20
# Number of one group's failures that count for the kind, so that it takes three groups to open the kind's breaker.
GROUP_FAILURES_MAX = 4
# Number of groups whose recent failures are remembered.
GROUPS_MAX = 1000
# Increase of the interval between probes after each failure, so that a handler that fails immediately does not use up
# the attempts of a whole backlog.
PROBE_STEP_SECONDS = 0.02
PROBE_INTERVAL_SECONDS_MAX = 1
# Target rate at which the snoozed jobs of one group return to the worker.
GROUP_RETURNS_PER_SECOND = 100
# Longest snooze of a group's job, and so the longest time for which a group that has recovered is held back.
GROUP_SNOOZE_SECONDS_MAX = 60


class Breaker:
    def __init__(self, label: str):
        self._label = label
        self._recent: deque[tuple[bool, str | None]] = deque(maxlen=RECENT_RUNS)  # Whether each run failed, and its group.
        self.is_open = False
        self.probe: object = None  # The attempt that runs while the breaker is open. The attempt must call `leave` when done.
        self._interval = self._probed_at = self._opened_at = 0.0
        self._snoozes = 0

    @property
    def failures(self) -> int:
        return sum(has_failed for has_failed, _ in self._recent)

    @property
    def probe_pause(self) -> float:
        """The seconds that a probe must wait before it runs."""
        return max(0, self._probed_at + self._interval - time.monotonic())

    def leave(self, attempt: object) -> None:
        if self.probe is attempt:
            self.probe = None

    def next_snooze(self) -> int:
        """Returns the snooze of a job that a group's open breaker holds back. It grows with the backlog and the outage."""
        self._snoozes += 1
        longest = min(max(self._snoozes / GROUP_RETURNS_PER_SECOND, (time.monotonic() - self._opened_at) / 2), GROUP_SNOOZE_SECONDS_MAX)
        # Spread the backlog out, so that there is soon a job to probe with.
        return math.ceil(random.uniform(longest / 2, longest))

    def record(self, has_failed: bool, group: str | None = None) -> None:
        """Records a success or a transient failure."""
        if self.is_open and not has_failed:
            self.is_open = False
            self._interval = self._snoozes = 0
            self._recent.clear()
            log.warning("circuit breaker closed for %s: a job succeeded", self._label)
        elif self.is_open:
            self._interval = min(self._interval + PROBE_STEP_SECONDS, PROBE_INTERVAL_SECONDS_MAX)
            self._probed_at = time.monotonic()

        if has_failed and group is not None and self._recent.count((True, group)) >= GROUP_FAILURES_MAX:
            return
        self._recent.append((has_failed, group))
        if has_failed and not self.is_open and self.failures > RECENT_RUNS / 2:
            self.is_open = True
            self._opened_at = time.monotonic()
            log.warning("circuit breaker opened for %s: most recent jobs failed; running one at a time until one succeeds", self._label)

    def forget(self, group: str) -> None:
        """Removes the group's failures from the recent runs."""
        self._recent = deque((run for run in self._recent if run != (True, group)), maxlen=RECENT_RUNS)


class Breakers:
    """A breaker for each kind, and one for each group in which a kind has failed recently."""

    def __init__(self) -> None:
        self._kinds: dict[str | None, Breaker] = {}
        self._groups: dict[tuple[str | None, str | None], Breaker] = {}  # The least recently used comes first.

    def of_kind(self, kind: str | None) -> Breaker:
        if kind not in self._kinds:
            self._kinds[kind] = Breaker(f"kind {kind}")
        return self._kinds[kind]

    def open_for_group(self, job: Job) -> Breaker | None:
        """Returns the breaker of the job's kind and group, if it is open."""
        breaker = self._groups.get((job.kind, job.group))
        return breaker if breaker and breaker.is_open else None

    def record(self, job: Job, has_failed: bool) -> None:
        """Records a success or a transient failure in the breakers of the job's group and kind."""
        of_kind = self.of_kind(job.kind)
        # Each snooze of a plain message counts towards its receive limit, so a group's breaker would dead-letter its backlog.
        group = None if job.kind is None else job.group

        if group is not None and self._record_in_group(job.kind, group, has_failed):
            of_kind.forget(group)
        else:
            of_kind.record(has_failed, group)

    def _record_in_group(self, kind: str | None, group: str, has_failed: bool) -> bool:
        """Returns whether the group's breaker is open afterwards."""
        breaker = self._groups.pop((kind, group), None)
        if not (breaker or has_failed):
            return False

        breaker = breaker or Breaker(f"kind {kind} in group {group}")
        breaker.record(has_failed)
        if breaker.failures:
            self._groups[kind, group] = breaker
        if len(self._groups) > GROUPS_MAX:
            del self._groups[next(iter(self._groups))]
        return breaker.is_open
