"""Jobs that are not yet submitted, and the options of jobs and schedules."""

import copy
import secrets
from collections.abc import Callable, Mapping
from datetime import datetime, tzinfo
from typing import Any, Literal, TypedDict, Unpack

from .._values.options import Duration, Name, normalize, require_known, text
from .._values.plain import plain
from .._values.recorded import Reading, read
from .errors import HoldfastError


class Backoff(TypedDict, total=False):
    """The delay between attempts. By default, starts at 5 seconds and doubles up to 900. Jitter subtracts up to half at random."""

    first_seconds: Duration
    factor: float
    max_seconds: Duration
    jitter: float


class Rate(TypedDict):
    """A rate limit: the number of jobs that may start in a period."""

    jobs: int
    per_seconds: Duration


class _CommonOptions(TypedDict, total=False):
    payload_version: int | None
    max_attempts: int | None
    timeout_seconds: Duration | None
    expires_seconds: Duration | None
    backoff: Backoff | None
    unique_until: Literal["ended", "started", "failed"] | None
    metadata: Mapping[str, Name] | None


class TemplateOptions(_CommonOptions, total=False):
    """The options that apply both to single jobs and to the jobs of a schedule."""

    group: Name | None
    unique_key: Name | None


class JobOptions(TemplateOptions, total=False):
    """The options of a job. A follow-up or a child inherits its parent's group, unless it has `group`, which may be None."""

    run_at: datetime | str | None
    delay_seconds: Duration | None
    replace: bool | None
    source: str | None
    created: datetime | str | None


class TaskOptions(_CommonOptions, total=False):
    """The options of all jobs of a task. `group` and `unique_key` may be functions, which get those task arguments that they name."""

    group: Name | Callable[..., Name] | None
    unique_key: Name | Callable[..., Name] | None
    delay_seconds: Duration | None
    replace: bool | None


class ScheduleOptions(TemplateOptions, total=False):
    """The timing of a schedule, and the options of its jobs. Set either `cron` or `every_seconds`."""

    cron: str
    every_seconds: Duration
    timezone: str | tzinfo
    missed: Literal["latest", "all", "none"]
    overlap: Literal["allow", "skip"]
    paused: bool


class NewJob:
    """A job for `submit_many`. The id is fixed at construction, so submitting the same object twice creates only one job."""

    # The queue of the task that made the job.
    _queue: str | None = None
    _task: Any = None  # The `Task` that made the job, if any.
    _has_own_id = True
    _has_hook = False  # Whether the job's task has `on_failure` in this process.
    _step: str | None = None  # The name of the step that records the job's submission by a workflow.
    _keeps_options = False  # Whether the job is a continuation that keeps the options which it does not name.
    # The task's encoder. Set if the payload still has arguments that the task rejects, so that submit middleware can
    # convert them first.
    _encode: Callable[[Mapping[str, Any]], Any] | None = None

    def __init__(self, kind: str, payload: Any = None, *, id: Name | None = None, **options: Unpack[JobOptions]):
        if kind == "":
            raise TypeError('a job needs a kind, such as kind="export"')
        self.id = secrets.token_hex(16) if id is None else text(id, "id")
        self.kind = kind
        self.payload = payload
        self.options = options
        self._has_own_id = id is not None

    def __getstate__(self) -> dict[str, Any]:
        # Omit the task, whose client holds sockets and a secret.
        return {name: value for name, value in vars(self).items() if name != "_task"}

    def in_queue(self, queue: str) -> NewJob:
        """Returns a copy of the job that goes to `queue` when used as a child or a follow-up."""
        job = copy.copy(self)
        job._queue = queue
        job._task = self._task
        return job

    def _with_id(self, id: str) -> NewJob:
        job = copy.copy(self)
        job.id = id
        job._task = self._task
        return job

    def _encoded(self) -> NewJob:
        """Returns a copy with an independent JSON payload, because the handler may keep changing the original payload."""
        payload = self._encode(self.payload) if self._encode else plain(self.payload, "payload")
        job = NewJob(self.kind, payload, id=self.id, **self.options)
        job._task = self._task
        job._has_own_id = self._has_own_id
        job._has_hook = self._has_hook
        return job

    def _restore(self, output: Any, reading: Reading) -> Any:
        return read(output, self._task._signature.decode_output, reading) if self._task else read(output, reading=reading)


class Submission:
    """A job that is being submitted. Middleware may modify the job before `yield`, and can read `job` or `error` afterwards."""

    def __init__(self, queue: str, job: NewJob, is_recorded: bool = False):
        self.queue = text(queue, "queue")
        self.id = job.id
        self.kind = job.kind
        self.payload = job.payload
        self._encode = job._encode
        self._has_hook = job._has_hook
        self._generated_id = None if job._has_own_id else job.id
        self._is_recorded = is_recorded or bool(job._step)  # Whether a workflow records the submission, and so may repeat it.
        self.options: dict[str, Any] = dict(job.options)
        self.metadata: dict[str, str] = dict(self.options.pop("metadata", None) or {})
        self.job: dict[str, Any] | None = None
        self.error: HoldfastError | None = None

    def _fields(self, trace: Mapping[str, str]) -> dict[str, Any]:
        """Returns the job's fields in the API's format, without the id and queue."""
        require_known(self.options, JobOptions, "a job")
        payload = self._encode(self.payload) if self._encode and isinstance(self.payload, dict) else self.payload
        fields = normalize({"kind": self.kind, "payload": payload, **self.options, "metadata": self.metadata or None})
        if fields.get("replace") is None or fields["replace"] is False:  # Follow-ups and children must not have the field.
            fields.pop("replace", None)

        metadata = fields.pop("metadata") or {}
        if "traceparent" not in metadata:
            # Tracing must not get a job rejected, so the trace context uses only the free metadata entries.
            metadata.update(list(trace.items())[: max(0, _METADATA_MAX - len(metadata))])
        return {**fields, "metadata": metadata} if metadata else fields

    def _request_fields(self, trace: Mapping[str, str], may_inherit: bool = False) -> dict[str, Any]:
        """Works like `_fields`, for a job that goes straight to the server. A null group matters only if the job `may_inherit` one."""
        fields = self._fields(trace)
        if not may_inherit and fields.get("group") is None:
            fields.pop("group", None)
        # The job may expire before any worker has declared the hook.
        if self._has_hook and fields.get("expires_seconds") is not None:
            fields["on_failure"] = True
        return fields

    def _accept(self, job: dict[str, Any]) -> None:
        """Stores the server's response. Sets `error` if the id belongs to an earlier job that will not run."""
        self.job = job
        self.error = None
        if job["id"] != self.id or self.id == self._generated_id or self._is_recorded:
            return

        state = job.get("next_state", job["state"])
        problem = f"nothing was submitted, because the id {self.id} belongs to a {state} job"
        if state == "quarantined":
            self.error = HoldfastError(409, "job_quarantined", f"{problem} (try: replay that job, or use another id)")
        elif state in ("cancelled", "discarded"):
            remedy = 'use another id; to debounce, use unique_key with unique_until="started" and replace=True'
            self.error = HoldfastError(409, "job_ended", f"{problem} (try: {remedy})")


_METADATA_MAX = 7
