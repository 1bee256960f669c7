"""Submit and run Holdfast background jobs."""

from ._client.async_client import AsyncClient
from ._client.client import Client
from ._client.errors import BatchError, HoldfastError, JobFailed, LastFailure
from ._client.filters import Counts, JobFilters
from ._client.handle import AsyncJobHandle, JobHandle
from ._client.submission import Backoff, JobOptions, NewJob, Rate, ScheduleOptions, Submission, TaskOptions
from ._client.task import Task
from ._integrations.rehearsal import run_twice
from ._replay.job import Job, Saved, current_job
from ._replay.steps import Selected, StepOptions, Steps
from ._values.endings import (
    Permanent,
    RetryAfter,
    Snooze,
    StepFailed,
    Stopped,
    Suspended,
    Unsupported,
    WaitTimedOut,
)
from ._worker.worker import Worker
from .outbox import enqueue, enqueue_async

__all__ = [
    "AsyncClient",
    "AsyncJobHandle",
    "Backoff",
    "BatchError",
    "Client",
    "Counts",
    "HoldfastError",
    "Job",
    "JobFailed",
    "JobFilters",
    "JobHandle",
    "JobOptions",
    "LastFailure",
    "NewJob",
    "Permanent",
    "Rate",
    "RetryAfter",
    "Saved",
    "ScheduleOptions",
    "Selected",
    "Snooze",
    "StepFailed",
    "StepOptions",
    "Steps",
    "Stopped",
    "Submission",
    "Suspended",
    "Task",
    "TaskOptions",
    "Unsupported",
    "WaitTimedOut",
    "Worker",
    "current_job",
    "enqueue",
    "enqueue_async",
    "run_twice",
]

# Failure reports and tracebacks identify an exception by its module, so use the public module's name.
for _class in map(globals().get, __all__):
    if isinstance(_class, type) and issubclass(_class, BaseException):
        _class.__module__ = __name__
