"""A cache of step results that the server had no capacity for. If the job returns to this worker, the steps need not run again."""

from typing import Any

from .._replay.delivery import key_of
from .._replay.job import Job
from .._values.plain import encode

KEPT_BYTES_MAX = 64 << 20


class Kept:
    """The cached step results, used on the engine's loop. When full, evicts the oldest job, whose steps then rerun with the same keys."""

    def __init__(self) -> None:
        self._jobs: dict[tuple[str, str], tuple[dict[str, Any], int]] = {}
        self._bytes = 0

    def put(self, job: Job, steps: dict[str, Any]) -> None:
        steps = {**job._claim.get("kept", {}), **self.take(job), **steps}
        size = len(encode(steps))
        self._jobs[identity_of(job)] = steps, size
        self._bytes += size
        while self._bytes > KEPT_BYTES_MAX:
            self._bytes -= self._jobs.pop(next(iter(self._jobs)))[1]

    def take(self, job: Job) -> dict[str, Any]:
        """Removes and returns the job's cached entries, by step name."""
        steps, size = self._jobs.pop(identity_of(job), ({}, 0)) if self._jobs and "digest" in job._claim else ({}, 0)
        self._bytes -= size
        return steps


def identity_of(job: Job) -> tuple[str, str]:
    return job._label, key_of(job, "")
