"""The backend for `django.tasks`.

Defining a task registers a handler with the project's worker. A job can therefore run only what the project has declared as a task:
nothing is imported by a name that comes from a queue.
"""

import hashlib
import inspect
import json
import re
import traceback
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, connections
from django.utils import timezone

from .._client import job_rules, outbox, recording
from .._client.derived import check_task_options, derive
from .._client.errors import HoldfastError
from .._client.submission import NewJob, Submission
from .._client.wire.transport import run_now
from .._integrations import project
from .._replay.job import Job
from .._replay.transactions import ending_its_transactions
from .._values.endings import Permanent, Snooze, Suspended, Unsupported
from .._values.output import checked_output
from .._values.signature import signature_of
from ._framework import BaseTaskBackend, base, exceptions, signals
from ._results import result_of, update
from ._task import HoldfastTask
from ._worker import client, worker

_HANDLER_OPTIONS = ("max_attempts", "timeout_seconds", "backoff")
_JOB_OPTIONS = (*_HANDLER_OPTIONS, "expires_seconds")
_OPTIONS = ("submit", "database", *_JOB_OPTIONS)
_RESULT_ID = re.compile(r"([\w-]{1,80}(?:\.fifo)?):(\w[\w.-]{0,127})", re.ASCII)

# Registered tasks, by kind. Not an attribute of the backend, because Django creates a backend for each thread.
_tasks: dict[str, Any] = {}


class HoldfastBackend(BaseTaskBackend):
    """Runs each task as a job, whose kind is the function's dotted path."""

    task_class = HoldfastTask
    supports_defer = True
    supports_async_task = True
    supports_get_result = True

    def __init__(self, alias: str, params: dict[str, Any]):
        super().__init__(alias, params)
        self._when = self.options.get("submit", "now")
        self._database = self.options.get("database", DEFAULT_DB_ALIAS)
        self._job_options = {name: self.options[name] for name in _JOB_OPTIONS if name in self.options}

        try:
            if unknown := self.options.keys() - set(_OPTIONS):
                raise ValueError(f"{min(unknown)} is none of {', '.join(_OPTIONS)}")
            if self._when not in ("now", "on_commit", "outbox"):
                raise ValueError('submit must be "now", "on_commit" or "outbox"')
            if self._database not in connections:
                raise ValueError(f"database must be an alias in DATABASES, not {self._database}")
            sample = Submission("default", NewJob("task", **self._job_options))
            job_rules.check(sample.queue, sample.id, sample._fields({}))
        except (TypeError, ValueError) as error:
            raise ImproperlyConfigured(f'TASKS["{alias}"]["OPTIONS"]: {error}') from error

    def validate_task(self, task: Any) -> None:
        super().validate_task(task)
        if inspect.isgeneratorfunction(task.func) or inspect.isasyncgenfunction(task.func):
            raise TypeError("a task cannot contain `yield`")
        kind = _kind(task)
        if kind not in _tasks:
            _check_options(task)
            limits = {name: value for name, value in self._job_options.items() if name in _HANDLER_OPTIONS}
            worker.on(kind, output=True, on_failure=getattr(task, "on_failure", None), **limits)(partial(_run, type(self), task))
            _tasks[kind] = task

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        self.validate_task(task)
        options = derive({**self._job_options, **_own_options(task)}, _bind(task, args, kwargs))

        queue = task.queue_name
        job = recording.identified(queue, NewJob(_kind(task), run_at=task.run_after, **options))
        job._has_hook = bool(getattr(task, "on_failure", None) or worker._options["on_failure"])
        result = result_of(task, {"queue": queue, "id": job.id, "state": "queued", "payload": {"args": args, "kwargs": kwargs}})
        job.payload = {"args": result.args, "kwargs": result.kwargs}  # The result has applied Django's rules for arguments.
        if queue.endswith(".fifo"):
            job.options.setdefault("group", job.kind)

        def send(job: NewJob) -> None:
            if self._when == "outbox":
                outbox.insert(connections[self._database], queue, job)
            else:
                _submit(queue, job)
            update(result, enqueued_at=timezone.now())
            signals.task_enqueued.send(type(self), task_result=result)

        if self._when == "on_commit":
            outbox.on_commit(queue, job, send, self._database)
        else:
            send(job)
        return result

    def get_result(self, result_id: str) -> Any:
        match = _RESULT_ID.fullmatch(str(result_id))
        job = self._find(*match.groups()) if match else None
        if job and job["kind"] not in _tasks:
            project.import_tasks()
        if not job or job["kind"] not in _tasks:
            raise exceptions.TaskResultDoesNotExist(result_id)
        return result_of(_tasks[job["kind"]].using(backend=self.alias, queue_name=job["queue"]), job)

    def _find(self, queue: str, id: str) -> Mapping[str, Any] | None:
        if self.queues and queue not in self.queues:
            return None
        # Check the outbox table first, so that a row published between the two lookups is found on the server.
        row = self._unpublished(queue, id) if self._when == "outbox" else None
        try:
            return client.job(queue, id, payload=True, output=True)
        except HoldfastError as error:
            if error.code != "not_found":
                raise
        return row

    def _unpublished(self, queue: str, id: str) -> Mapping[str, Any] | None:
        with connections[self._database].cursor() as cursor:
            columns = "kind, payload, refusal, refused_at"
            cursor.execute(f"select {columns} from {outbox.TABLE} where queue = %s and job_id = %s and published_at is null", [queue, id])
            if not (row := cursor.fetchone()):
                return None
        kind, payload, refusal, refused_at = row
        job = {"queue": queue, "id": id, "kind": kind, "payload": json.loads(payload), "state": "queued"}
        return {**job, "state": "quarantined", "error": {"code": "refused", "message": refusal}} if refused_at else job


def _kind(task: Any) -> str:
    path: str = task.module_path
    if len(path) <= 64 and path.isascii():
        return path
    return f"{path.encode('ascii', 'ignore').decode()[-51:]}-{hashlib.sha256(path.encode()).hexdigest()[:12]}"


def _own_options(task: Any) -> dict[str, Any]:
    """Returns the job options of the task's definition. A task that was defined for another backend has none."""
    return {name: value for name in ("group", "expires_seconds") if (value := getattr(task, name, None)) is not None}


def _check_options(task: Any) -> None:
    parameters = signature_of(task.func).parameters
    takes_any = any(each.kind is each.VAR_KEYWORD for each in parameters.values())
    check_task_options(_own_options(task), None if takes_any else list(parameters)[task.takes_context:])


def _bind(task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the arguments by name, with the defaults. Raises `TypeError` if the arguments do not fit the task."""
    context = [None] if task.takes_context else []
    call = signature_of(task.func).bind(*context, *args, **kwargs)
    call.apply_defaults()
    return {**call.arguments, **call.kwargs}


def _submit(queue: str, job: NewJob) -> None:
    run_now(client._calls._submit_one(queue, job, worker._options["create_queues"]))


def _run(sender: type, task: Any, job: Job) -> Any:
    args, kwargs = _arguments(task, job.payload)

    result = result_of(task, job._claim)
    now = timezone.now()
    update(result, started_at=now, last_attempted_at=now)
    result.worker_ids[-1:] = [worker._options["name"]]
    # Use `send_robust`, because an error in a receiver must not repeat a task that has done its work.
    signals.task_started.send_robust(sender, task_result=result)
    context = [base.TaskContext(task_result=result)] if task.takes_context else []

    try:
        with ending_its_transactions():
            value = task.call(*context, *args, **kwargs)
        if job._is_suspended:  # The task has swallowed `Suspended`.
            raise Suspended
        checked_output(value)
    except Snooze:
        raise
    except Exception as error:
        if not job._is_suspended and (isinstance(error, Permanent) or job.attempt >= (job.max_attempts or 0)):
            path = f"{type(error).__module__}.{type(error).__qualname__}"
            result.errors.append(base.TaskError(exception_class_path=path, traceback=traceback.format_exc()))
            update(result, status=base.TaskResultStatus.FAILED, finished_at=timezone.now())
            signals.task_finished.send_robust(sender, task_result=result)
        raise

    update(result, status=base.TaskResultStatus.SUCCESSFUL, finished_at=timezone.now(), _return_value=value)
    signals.task_finished.send_robust(sender, task_result=result)
    return value


def _arguments(task: Any, payload: Any) -> tuple[list[Any], dict[str, Any]]:
    payload = {} if payload is None else payload
    is_shaped = isinstance(payload, dict) and payload.keys() <= {"args", "kwargs"}
    if not (is_shaped and isinstance(args := payload.get("args", []), list) and isinstance(kwargs := payload.get("kwargs", {}), dict)):
        raise Permanent("invalid_payload", 'the payload of a Django task is {"args": [...], "kwargs": {...}}')

    try:
        _bind(task, args, kwargs)
    except TypeError as error:
        raise Unsupported(str(error)) from error
    return args, kwargs
