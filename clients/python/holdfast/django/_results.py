"""Conversion of a job to a `TaskResult` of `django.tasks`."""

import builtins
from collections.abc import Mapping
from datetime import datetime
from typing import Any

from django.conf import settings
from django.utils import timezone

from .._values import legacy
from .._values.recorded import copy_of, read
from ._framework import base

_ENDS = {"succeeded": "SUCCESSFUL", "quarantined": "FAILED", "cancelled": "FAILED", "discarded": "FAILED"}


def result_of(task: Any, job: Mapping[str, Any]) -> Any:
    """Converts a job in the server's format to a `TaskResult`. Only `queue`, `id` and `state` are required."""
    state = job["state"]
    events = job.get("timeline", [])
    payload = job["payload"] if isinstance(job.get("payload"), dict) else {}
    deliveries = [event for event in events if event["event"] == "delivered"]
    ends = [event for event in events if event["event"] in _ENDS] if state in _ENDS else []
    # Django counts attempts by the length of `worker_ids`. Index by attempt, because a snoozed attempt is delivered
    # more than once, and a long timeline omits events.
    workers = {event.get("attempt"): event.get("worker", "") for event in deliveries}

    result = base.TaskResult(
        task=task,
        id=f"{job['queue']}:{job['id']}",
        status=base.TaskResultStatus("RUNNING" if state == "running" else _ENDS.get(state, "READY")),
        enqueued_at=_time(job.get("created")),
        started_at=_time(deliveries[0]["at"]) if deliveries else None,
        last_attempted_at=_time(deliveries[-1]["at"]) if deliveries else None,
        finished_at=_time(ends[-1]["at"]) if ends else None,
        args=payload.get("args", []),
        kwargs=payload.get("kwargs", {}),
        backend=task.backend,
        errors=[_error(job)] if job.get("error") or _ENDS.get(state) == "FAILED" else [],
        worker_ids=[workers.get(attempt + 1, "") for attempt in range(job.get("attempt", 0))],
    )
    update(result, _return_value=read(copy_of(job.get("output"))))
    return result


def update(result: Any, **fields: Any) -> None:
    """Sets fields of a frozen `TaskResult`, which only backends may modify."""
    for name, value in fields.items():
        object.__setattr__(result, name, value)


def _error(job: Mapping[str, Any]) -> Any:
    error = job.get("error") or {"code": job["state"], "message": ""}
    path = error.get("error_type") or ""
    module, _, name = path.rpartition(".")
    if module:
        path = f"{legacy.current_module(module, name)}.{name}"
    else:  # A timeout or a cancellation has no exception from the task.
        path = f"builtins.{name}" if hasattr(builtins, name) else "holdfast.JobFailed"

    stack = (error.get("stack") or "").rstrip()
    summary = f"{error['code']}: {error['message']}"
    return base.TaskError(exception_class_path=path, traceback=stack if summary in stack else f"{stack}\n{summary}".lstrip("\n"))


def _time(text: str | None) -> datetime | None:
    if not text:
        return None
    time = datetime.fromisoformat(text.replace("Z", "+00:00"))
    return time if settings.USE_TZ else timezone.make_naive(time, timezone.get_default_timezone())
