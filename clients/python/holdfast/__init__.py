"""Submit and run Holdfast background jobs."""

from .client import Client, HoldfastError
from .job import Job, Permanent, RetryAfter, Saved, Snooze, Stopped, run_twice
from .worker import Worker

__all__ = ["Client", "HoldfastError", "Job", "Permanent", "RetryAfter", "Saved", "Snooze", "Stopped", "Worker", "run_twice"]
