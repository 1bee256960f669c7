"""The errors that calls to the server raise."""

from collections.abc import Mapping, Sequence
from typing import Any


class HoldfastError(Exception):
    """A failed API call. `status` is 0 if the server did not respond."""

    _has_no_room = False  # Whether the call was rejected by a capacity quota, or for lack of memory or disk space.

    def __init__(self, status: int, code: str, message: str, retry_after: int = 0):
        super().__init__(status, code, message)
        self.status = status
        self.code = code
        self.message = message
        self.retry_after = retry_after
        self.retryable = code not in ("untrusted_certificate", "invalid_token_file") and (status in (0, 408, 429) or status >= 500)

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


class BatchError(HoldfastError):
    """An error for a batch in which some jobs were rejected and the rest submitted. `results` has each job's handle or error, in order."""

    def __init__(self, results: Sequence[Any]):
        errors = [(index, result) for index, result in enumerate(results) if isinstance(result, HoldfastError)]
        index, first = errors[0]
        super().__init__(first.status, first.code, f"{len(errors)} of {len(results)} jobs were refused; job {index}: {first.message}")
        self.results = list(results)

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.results,)


class JobFailed(Exception):
    """An error for a job that was quarantined, cancelled or discarded, and so has no result.

    `code` and `message` describe the job's last error.
    """

    def __init__(self, job: Mapping[str, Any]):
        super().__init__(dict(job))
        error = job.get("error") or {}
        self.job = dict(job)
        self.state: str = job["state"]
        self.code: str | None = error.get("code")
        self.message: str | None = error.get("message")

    def __str__(self) -> str:
        # Omit the error message, which may quote the payload.
        return f"job {self.job['queue']}/{self.job['id']} is {self.state}" + (f": {self.code}" if self.code else "")

    def __repr__(self) -> str:
        return f"JobFailed({str(self)!r})"
