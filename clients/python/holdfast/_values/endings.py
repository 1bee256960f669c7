"""The exceptions that end an attempt."""

from datetime import timedelta

from .delays import Delay, read_delay
from .options import Duration


class Permanent(Exception):
    """Quarantines the job, because another attempt would fail the same way."""

    def __init__(self, code: str, message: str = ""):
        super().__init__(message)
        self.code = code


class WaitTimedOut(Permanent):
    """Raised when a gather, or a signal without a default, times out. Every later delivery raises the same error."""

    def __init__(self, message: str = ""):
        super().__init__("wait_timed_out", message)


class RetryAfter(Exception):
    """Fails this attempt, and sets the delay before the next attempt, up to 7 days.

    The delay may be the value of a Retry-After header. If it is missing or cannot be read, the job's backoff applies.
    """

    seconds: int | None = None

    def __init__(self, seconds: Delay, message: str = ""):
        super().__init__(message)
        self.seconds = read_delay(seconds)


class Snooze(Exception):
    """Postpones the job by up to 7 days without using up an attempt. With `group`, no other job of its group starts meanwhile either.

    The delay may be the value of a Retry-After header. If it is missing or cannot be read, it is the first delay of the job's backoff.
    """

    seconds: int | None = None
    group = False

    def __init__(self, seconds: Delay, *, group: bool = False):
        if not isinstance(group, bool):
            raise TypeError(f"group must be True or False, got {group!r}: a job can hold back only its own group")
        self.seconds = read_delay(seconds)
        self.group = group


class Unsupported(Exception):
    """Leaves the job to a worker of another release, without using up an attempt. After a day of that, the job is quarantined."""


class Stopped(BaseException):
    """Raised when a job times out or loses its lease, a task is cancelled, or the worker shuts down. Not caught by `except Exception`."""


class Suspended(BaseException):
    """Raised to leave a workflow's handler: at a wait, after which it reruns from the start, and at a cancel or a continuation.

    Not caught by `except Exception`, and catching it has no effect.
    """


class StepFailed(Exception):
    """Raised for a step's recorded failure if the original exception class is not loaded. `code` is the error's code."""

    def __init__(self, code: str, message: str = ""):
        super().__init__(message)
        self.code = code


def in_seconds(duration: Duration) -> float:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration
