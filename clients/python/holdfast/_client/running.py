"""The job whose handler is running in the current thread or task."""

from contextvars import ContextVar
from typing import Any

# Holds a `Job`, which a later part of the library defines.
_current: ContextVar[Any] = ContextVar("holdfast_job")


def running_job() -> Any:
    try:
        return _current.get()
    except LookupError:
        raise LookupError("no job is running in this thread or task") from None
