"""Pacing for a worker with an open circuit breaker: the snooze of returned jobs, and the pause between claims.

A claim cannot filter by kind, and returns the oldest jobs. So the worker first *offers* the jobs of the failing kind to other workers, by
pausing for longer than the jobs' snooze. If no other worker takes them, the worker *sweeps*: it quickly snoozes the whole backlog to reach
the other kinds behind it.
"""

import math
import time

from .._replay.job import Job

OFFER_SECONDS = 1.5
# Poll interval of a worker without a healthy kind. The worker does not long-poll, so that other workers' long polls get
# each job first.
POLL_SECONDS = 0.5
SWEEP_PAUSE_SECONDS = 0.002
# Number of pauses after which the worker sweeps anyway. Groups take turns, so an offered job may not come back for a
# long time.
OFFERS_MAX = 8
# Target rate at which snoozed jobs return. Snoozes grow with the backlog and the duration of the sweep, so that jobs
# return more slowly than the sweep passes them.
RETURNS_PER_SECOND = 100
OFFERED_MAX = 6000
SNOOZE_SECONDS_MAX = 900
# Maximum gap between two claims that is counted as sweep time. A longer gap is a wait for a slot.
SWEEP_STEP_SECONDS_MAX = 0.5
# Time for which the worker remembers that no other worker takes its offered jobs, or that other kinds have work.
MEMORY_SECONDS = 3


class Pacing:
    def __init__(self) -> None:
        self._offered: set[tuple[str, int]] = set()
        self._offers = 0
        self._is_sweeping = self._has_given_back = self._has_other_work = False
        self._alone_until = self._busy_until = -math.inf
        self._swept_seconds = self._claimed_at = 0.0

    def may_probe(self, job: Job) -> bool:
        """Returns whether a job whose breaker is open may run as a probe.

        A retry is offered to other workers first, because each failure doubles its backoff.
        """
        was_offered = (job.key, job.attempt) in self._offered
        if was_offered and not self._is_sweeping:
            self._alone_until = time.monotonic() + MEMORY_SECONDS
        return job.attempt == 1 or was_offered or time.monotonic() < self._alone_until

    def give_back(self, job: Job) -> int:
        """Records that the job is offered to other workers, and returns its snooze in seconds."""
        self._has_given_back = True
        if len(self._offered) >= OFFERED_MAX:
            self._offered.pop()
        self._offered.add((job.key, job.attempt))
        return min(math.ceil(max(len(self._offered) / RETURNS_PER_SECOND, 2 * self._swept_seconds)), SNOOZE_SECONDS_MAX)

    def note_other_work(self) -> None:
        """Notes that a job of a healthy kind has started."""
        self._has_other_work = True

    def pause_after_claim(self, is_drained: bool, has_healthy_kinds: bool) -> float:
        """Returns the seconds until the next claim. `is_drained` is true if the claim reached the end of the queue."""
        now = time.monotonic()
        has_given_back = self._has_given_back
        if self._has_other_work:
            self._busy_until = now + MEMORY_SECONDS
        elif self._is_sweeping and has_given_back and now >= self._busy_until:
            self._swept_seconds += min(now - self._claimed_at, SWEEP_STEP_SECONDS_MAX)
        self._claimed_at = now
        self._has_given_back = self._has_other_work = False

        if is_drained and self._is_sweeping:
            self._is_sweeping = False
            self._offers = 0
            self._swept_seconds = 0
            self._offered.clear()
        elif has_given_back and has_healthy_kinds and not is_drained:
            self._offers += 1
            self._is_sweeping = self._is_sweeping or now < self._alone_until or self._offers > OFFERS_MAX

        if not has_given_back:
            return POLL_SECONDS if is_drained and not has_healthy_kinds else 0
        return SWEEP_PAUSE_SECONDS if self._is_sweeping or now < self._busy_until else OFFER_SECONDS
