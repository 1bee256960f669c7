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
        return f"{type(self).__name__}({str(self)!r})"


class LastFailure(JobFailed):
    """The error that the hook `on_failure` receives. `state` is the state that the job gets after the hook.

    `reason` is why the job ends: `max_attempts`, `worker_crashed`, `expired`, `unsupported`, or the code of a permanent error. `code`
    is the same, except that after `max_attempts` it is the code of the last attempt, such as `timeout` or `ValueError`. `error_type`,
    `stack` and the failed `step` are None if they are not known.
    """

    code: str

    def __init__(self, claim: Mapping[str, Any]):
        error = claim["error"]
        job = {name: claim.get(name) for name in ("queue", "id", "kind", "error", "error_code", "failed_step")}
        super().__init__({**job, "state": "discarded" if error["code"] == "expired" else "quarantined"})

        self.reason: str = error["code"]
        self.code = (self.reason == "max_attempts" and claim.get("error_code")) or self.reason
        self.error_type: str | None = error.get("error_type")
        self.stack: str | None = error.get("stack")
        self.step: str | None = claim.get("failed_step")
        if self.stack:  # Tracebacks and error trackers show notes.
            self.add_note(self.stack.rstrip())

    def __str__(self) -> str:
        # Include the message, because this error exists to be reported. The library itself never logs it.
        return ": ".join(filter(None, (f"job {self.job['queue']}/{self.job['id']} failed", self.code, self.message)))
