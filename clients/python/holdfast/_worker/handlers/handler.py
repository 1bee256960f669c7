"""A registered handler, and the application side of one attempt: the tracing span, middleware, decoding and the handler call.

This code runs on the handler's thread or event loop, never on the engine's loop.
"""

import inspect
import logging
from collections.abc import Callable, Container, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from typing import Any

from ..._client import middleware as _middleware
from ..._client.async_client import AsyncClient
from ..._client.drivers import is_django_loaded
from ..._client.errors import LastFailure
from ..._client.running import _current
from ..._client.submission import Backoff, NewJob, Submission
from ..._replay.delivery import key_of
from ..._replay.job import Job
from ..._replay.mode import ASYNC, BLOCKING
from ..._replay.runs import deliver, output_of
from ..._values.delays import DELAY_SECONDS_MAX
from ..._values.endings import Permanent, RetryAfter, Snooze, Stopped, Suspended, Unsupported
from ..._values.plain import encode
from ..._values.signature import signature_of
from ..._values.stack import frames_of
from . import django as _django
from . import outcome as _outcome
from .child import Child, ProcessDied
from .outcome import Outcome

log = logging.getLogger("holdfast")

Hook = Callable[[Job, LastFailure], object]

TIMEOUT_SECONDS_MAX = 30 * 86_400
ATTEMPTS_MAX = 1000
FOLLOW_UP_BYTES_MAX = 1024 * 1024
_BACKOFF_RANGES = {
    "first_seconds": (0, DELAY_SECONDS_MAX),
    "max_seconds": (0, DELAY_SECONDS_MAX),
    "factor": (1, 100),
    "jitter": (0, 1),
}


@dataclass(frozen=True)
class Handler:
    kind: str | None
    function: Callable[[Job], Any]
    is_async: bool
    versions: Container[int]
    decode: Callable[[Any], Any] | None
    output: bool = False
    process: bool = False
    max_attempts: int | None = None
    timeout_seconds: int | None = None
    backoff: Backoff | None = None
    is_workflow: bool = False
    on_failure: Hook | None = None

    def __post_init__(self) -> None:
        # Validate at registration, because the server would see these settings only once a job is running.
        if self.timeout_seconds is not None and not 1 <= self.timeout_seconds <= TIMEOUT_SECONDS_MAX:
            raise ValueError(f"timeout_seconds must be from 1 to {TIMEOUT_SECONDS_MAX} (30 days), such as 60")
        if self.max_attempts is not None and not 1 <= self.max_attempts <= ATTEMPTS_MAX:
            raise ValueError(f"max_attempts must be from 1 to {ATTEMPTS_MAX}, such as 3")

        backoff: dict[str, Any] = dict(self.backoff or {})
        for name, value in backoff.items():
            if name not in _BACKOFF_RANGES:
                raise ValueError(f"backoff has no {name}; it takes {', '.join(_BACKOFF_RANGES)}")
            low, high = _BACKOFF_RANGES[name]
            if not isinstance(value, (int, float)) or not low <= value <= high:
                raise ValueError(f"backoff's {name} must be a number from {low} to {high}, such as 1")
        if backoff.get("max_seconds", DELAY_SECONDS_MAX) < backoff.get("first_seconds", 0):
            raise ValueError("backoff's max_seconds must be at least its first_seconds")

        if self.process and (self.is_async or "<" in getattr(self.function, "__qualname__", "")):
            raise TypeError("a handler with process=True must be a plain function at the top level of a module")

        check_hook(self.on_failure)
        if self.on_failure and self.kind is None:
            raise ValueError("on_failure needs a kind, because a message that was not submitted as a job is never quarantined")


def check_hook(hook: Hook | None) -> None:
    """Raises `TypeError` for a hook that cannot run, which would otherwise go unnoticed until a job fails for the last time."""
    if hook is None:
        return
    if inspect.isgeneratorfunction(hook) or inspect.isasyncgenfunction(hook):
        raise TypeError("on_failure cannot contain `yield`")
    try:
        with suppress(ValueError):  # Some built-in functions have no signature.
            signature_of(hook).bind("job", "error")
    except TypeError as error:
        raise TypeError(f"on_failure must be a function that takes the job and the error: {error}") from None


@dataclass(frozen=True)
class Invoker:
    """The runner of handlers, with the client and middleware that all attempts of a worker share."""

    client: AsyncClient
    middleware: Sequence[Callable[[Job], Any]]

    async def run(self, handler: Handler, job: Job, child: Child | BaseException | None) -> Outcome | None:
        """Runs one attempt, and returns the outcome, or None if the handler was stopped. Suspends only for an async handler."""
        _current.set(job)
        job._prepare = self._children
        if not is_django_loaded():
            return await self._traced(handler, job, child)
        if handler.is_async:
            async with _django.async_attempt():
                return await self._traced(handler, job, child)
        with _django.attempt():
            return await self._traced(handler, job, child)

    async def _traced(self, handler: Handler, job: Job, child: Child | BaseException | None) -> Outcome | None:
        tracing = self.client._tracing
        if not tracing:
            return await self._classify(handler, job, child)
        attributes = {"messaging.message.id": job.id, "holdfast.job.kind": job.kind, "holdfast.job.attempt": job.attempt}
        with tracing.span("process", job.queue, attributes, parent=job.metadata) as span:
            outcome = await self._classify(handler, job, child)
            if code := job._reason if outcome is None or job._reason == "timeout" else outcome.fields.get("code"):
                tracing.fail(span, code)
            return outcome

    async def _classify(self, handler: Handler, job: Job, child: Child | BaseException | None) -> Outcome | None:
        try:
            if not self.middleware:
                return Outcome("succeed", await self._call(handler, job, child))
            fields = {}  # Stays empty if middleware swallows the handler's exception.
            async with AsyncExitStack() as stack:
                await _middleware.enter(stack, self.middleware, job)
                fields = await self._call(handler, job, child)
            return Outcome("succeed", fields)
        except (Permanent, RetryAfter, Snooze, Unsupported) as error:
            return _outcome.of_error(error)
        except ProcessDied as error:
            return _outcome.failure("transient", "process_died", error)
        except BaseException as error:
            if job._reason or job._is_suspended:
                return None
            if isinstance(error, Stopped) and error.args == ("cancelled",) and job._is_cancelling:
                return _outcome.failure("permanent", "cancelled")
            log.warning("job %s raised at:\n%s", job._label, frames_of(error).rstrip())
            return _outcome.of_error(error)

    async def _call(self, handler: Handler, job: Job, child: Child | BaseException | None) -> dict[str, Any]:
        """Decodes the payload and calls the handler. Returns the fields of the success report."""
        try:
            if handler.decode:
                job.payload = handler.decode(job.payload)
            elif "body" in job._claim:
                raise ValueError("the payload is not JSON")
        except Unsupported:
            raise
        except Exception as error:
            raise Permanent("invalid_payload", str(error)) from error

        if isinstance(child, BaseException):  # The child could not start.
            raise child

        has_output = handler.output or bool(job._claim.get("returns"))
        try:
            if child:
                output = child.run(handler.function, job, has_output, self._trace())
            else:
                value = await deliver(job, ASYNC if handler.is_async else BLOCKING, handler.function)
                output = output_of(job, handler.function, value) if has_output else None
        finally:
            if job._is_suspended:  # Even if the handler caught `Suspended`, middleware must see neither a success nor a failure.
                raise Suspended

        fields: dict[str, Any] = {"result": job._result} if job._result else {}
        if output is not None or job._claim.get("returns"):
            fields["output"] = output
        if job._follow_ups:
            fields["jobs"] = await self._follow_ups(job)
            fields.update(_identify(job, fields["jobs"]))
        return fields

    async def _follow_ups(self, job: Job) -> list[dict[str, Any]]:
        entries = await self._entries(job._follow_ups, "invalid_follow_up")
        try:
            size = len(encode(entries))
        except (TypeError, ValueError) as error:
            raise Permanent("invalid_follow_up", f"a follow-up is not JSON: {error}") from error
        # Check the size here, because the server may close the connection on an oversized body, which would look like
        # an outage.
        if size > FOLLOW_UP_BYTES_MAX:
            raise Permanent("invalid_follow_up", f"the follow-ups have {size} bytes, and the limit is 1 MiB")
        return entries

    async def _children(self, jobs: list[tuple[str, NewJob]]) -> list[dict[str, Any]]:
        return await self._entries(jobs, "invalid")

    async def _entries(self, jobs: list[tuple[str, NewJob]], error_code: str) -> list[dict[str, Any]]:
        entries = []
        trace = self._trace()
        for queue, job in jobs:
            submission = Submission(queue, job)
            async with AsyncExitStack() as stack:
                await _middleware.enter(stack, self.client._middleware, submission)
                # A trace alone would count as new metadata, and replace the metadata that a continuation keeps.
                own_trace = {} if job._keeps_options and not submission.metadata else trace
                try:
                    fields = submission._request_fields(own_trace, may_inherit=True)
                    entries.append({"id": submission.id, "queue": submission.queue, **fields})
                except (TypeError, ValueError) as error:
                    raise Permanent(error_code, f"jobs[{len(entries)}]: {error}") from error
        return entries

    def _trace(self) -> dict[str, str]:
        return self.client._tracing.current() if self.client._tracing else {}


def _identify(job: Job, entries: list[dict[str, Any]]) -> dict[str, Any]:
    """Assigns idempotency keys to a workflow's follow-ups. Returns the extra report fields if a follow-up continues the job."""
    fields: dict[str, Any] = {}
    for number, ((_, given), entry) in enumerate(zip(job._follow_ups, entries, strict=False)):
        is_own = (entry["queue"], entry["id"]) == (job.queue, job.id)
        if not job._is_workflow:
            if is_own:
                log.warning("job %s: a follow-up with its own id adds no job (try: declare it with worker.workflow)", job._label)
        elif "digest" in job._claim and (is_own or (not given._has_own_id and entry["id"] == given.id)):
            entry["key"] = key_of(job, f"follow-up\n{number}")
            if is_own:
                fields = {"continue": True, "read_signals": list(job._read_signals)}
                if given._keeps_options:
                    fields["keep_options"] = True
    return fields
