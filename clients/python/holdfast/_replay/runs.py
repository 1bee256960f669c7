"""The runs of a handler within one delivery. There is one run, unless a workflow's suspension turns out to be unnecessary or premature."""

import asyncio
from collections.abc import Callable
from typing import Any

from .._client import recording
from .._client.running import _current
from .._values.endings import Suspended
from .._values.failures import is_final, leaves_of
from .._values.output import checked_output
from .._values.recorded import copy_of, record
from .._values.signature import return_annotation
from . import transactions
from .branches import neighbours
from .delivery import current_actor
from .job import Job, invoke
from .mode import Mode
from .step.own_calls import OwnCalls

_RUN_AGAIN = object()


async def deliver(job: Job, mode: Mode, handler: Callable[[Job], Any]) -> Any:
    """Runs the handler, and returns or raises its outcome once every started step is recorded. Suspends only for an async handler."""
    job._make_handle = getattr(handler, "make_handle", job._make_handle)
    payload = copy_of(job.payload) if job._is_workflow else job.payload
    depths = await transactions.begin_attempt(job, mode)

    view = job
    with neighbours.running(job):
        while (value := await _run_once(view, mode, handler)) is _RUN_AGAIN:
            view = job._for_another_run(view, copy_of(payload))

    if view is not job:
        job._result = view._result
        job._follow_ups = view._follow_ups
        job._read_signals = view._read_signals
        job._is_continuing = view._is_continuing
    await transactions.refuse_left_open_in_django(job, mode, depths)
    return value


def output_of(job: Job, handler: Callable[[Job], Any], value: Any) -> Any:
    """Converts a handler's return value to the output to store. A parent workflow receives the output with its type, like a step result."""
    if job._is_continuing or not (job._claim.get("returns") or job._is_workflow):
        return checked_output(value)
    annotation = getattr(handler, "decode_output", None) or return_annotation(handler)
    is_for_parent = bool(job._claim.get("returns"))
    return checked_output(value, lambda value: record(value, annotation, prefers_plain=not is_for_parent, names_classes=True))


async def _run_once(job: Job, mode: Mode, handler: Callable[[Job], Any]) -> Any:
    """Runs the handler once. Returns the handler's value, or `_RUN_AGAIN`."""
    job._root = current_actor()
    token = _current.set(job)
    # Under `run_twice`, a plain handler may turn out to call a workflow.
    may_record = job._is_workflow or job._claim.get("rehearsal")
    if may_record:
        recording.follow_threads()
    recorder = recording.recorder.set(OwnCalls(job, job._run_own_step) if may_record else None)

    job._is_in_handler = True
    try:
        if job._is_workflow and job._is_cancelling:
            job._note_cancel()
        value = await handler(job) if mode.is_async else invoke(handler, job)
    except KeyboardInterrupt:
        job._stop("ended")
        raise
    except BaseException as error:
        if await _finish(job, mode, error):
            return _RUN_AGAIN
        if job._is_continuing:
            return None
        # A retry would only raise the same errors again.
        if job._is_workflow and is_final(error) and (first := leaves_of(error)[0]) is not error:
            raise first from None
        raise
    else:
        if await _finish(job, mode, None):
            return _RUN_AGAIN
        job._has_succeeded = not job._is_continuing
        return None if job._is_continuing else value
    finally:
        job._has_ended = True
        recording.recorder.reset(recorder)
        _current.reset(token)


async def _finish(job: Job, mode: Mode, error: BaseException | None) -> bool:
    """Finishes the run, and returns whether the handler must run again. Raises if the run's outcome overrides the handler's."""
    job._is_in_handler = False
    may_diverge = error is None and (job._claim.get("parts") or job._claim.get("woken_by"))
    if not (job._steps or (job._is_workflow and (may_diverge or job._is_cancelling))):
        return False

    while isinstance(job._root, asyncio.Task) and job._is_left and not job._reason and job._root.uncancel():
        pass
    await mode.give_way()  # Let a task that the handler has just created register its step.
    job._has_ended = True
    run = job.steps._run
    stop = await run.finish(mode, error)
    job._read_signals = sorted(job.steps._read_signals)
    job._is_left = False

    if job._is_suspended:  # Even if the handler caught `Suspended`, middleware must see neither a success nor a failure.
        raise Suspended
    if run.must_rerun:
        return True
    if stop:
        job._is_continuing = False
    if stop and stop is not error:
        # Keep the original cause. A plain `raise` would chain the error to the handler's `Suspended`.
        raise stop from (stop.__cause__ if stop.__suppress_context__ else stop.__context__)
    return False
