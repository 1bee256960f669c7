"""A cache of the parts of suspended jobs. If such a job returns to this worker, the worker reads only the parts that are new."""

from .._replay.history import History
from .._replay.job import Job
from .kept import identity_of

# Maximum total of `History.size`. Decoded outputs can take several times as much memory as their JSON.
HISTORIES_BYTES_MAX = 16 << 20
# Size below which a history is not cached, because reading a few parts again costs next to nothing.
HISTORY_BYTES_MIN = 8 << 10


class Histories:
    """The cached histories, used on the engine's loop. When full, evicts the job that was suspended first."""

    def __init__(self) -> None:
        self._jobs: dict[tuple[str, str], tuple[History, int]] = {}
        self._bytes = 0

    def put(self, job: Job, history: History) -> None:
        if not (history.is_reusable and HISTORY_BYTES_MIN <= history.size <= HISTORIES_BYTES_MAX):
            return

        self.take(job)
        self._jobs[identity_of(job)] = history, history.size
        self._bytes += history.size
        while self._bytes > HISTORIES_BYTES_MAX:
            self._bytes -= self._jobs.pop(next(iter(self._jobs)))[1]

    def take(self, job: Job) -> History | None:
        """Removes and returns the job's cached history."""
        history, size = self._jobs.pop(identity_of(job), (None, 0)) if self._jobs and "digest" in job._claim else (None, 0)
        self._bytes -= size
        return history
