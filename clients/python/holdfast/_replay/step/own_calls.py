"""Names the steps that record the client calls of a workflow's handler: submissions, messages, signals and cancels."""

import hashlib
import itertools
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextvars import ContextVar
from typing import Any

from ..._client import job_rules
from ..._client.submission import NewJob
from ..._client.wire.transport import run_now
from ..delivery import Delivery, _stepping, key_of
from ..history import OTHER_PARTS_MAX
from ..mode import ASYNC, BLOCKING, Mode

# Maximum number of client calls that a run records. Further calls leave the job's parts to its steps, and rely on their
# derived ids.
RECORDED_MAX = OTHER_PARTS_MAX // 2
_HASH_DIGITS = 16

# True while an unrecorded call is being made, so that the calls of its middleware are not recorded either.
_is_sending = ContextVar("holdfast_is_sending", default=False)


class OwnCalls:
    """The `Recorder` of one run. `run_step` runs a client call as a step."""

    def __init__(self, job: Delivery, run_step: Callable[[Mode, str, Callable[[str], Any]], Awaitable[Any]]):
        self._job = job
        self._run_step = run_step
        self._lock = threading.Lock()
        self._counters: dict[str, Iterator[int]] = {}
        self._recorded: set[str] = set()

    def is_recording(self) -> bool:
        job = self._job
        can_have_steps = "digest" in job._claim and not job.queue.endswith(".fifo")
        return can_have_steps and job._rules.keeps_step_states and not _stepping.get() and not _is_sending.get()

    def next_name(self, verb: str, subject: str | None) -> str:
        prefix = verb if subject is None else f"{verb}:{subject}"
        with self._lock:
            number = next(self._counters.setdefault(prefix, itertools.count()))

        name = f"{prefix}:{number}"
        return name if subject != "" and job_rules.is_part_name(name) else f"{verb}:{_hash(str(subject))}:{number}"

    def key(self, name: str) -> str:
        return key_of(self._job, name)

    def identify(self, queue: str, job: NewJob) -> NewJob:
        name = "submit:" + _hash(f"{queue}/{job.id}") if job._has_own_id else self.next_name("submit", job.kind)
        identified = job._with_id(job.id if job._has_own_id else self.key(name))
        identified._step = name
        return identified

    async def call(self, name: str, is_async: bool, send: Callable[[], Awaitable[Any]]) -> Any:
        job = self._job
        # A repeated submission with the same id changes nothing, so the first one's record is enough.
        with self._lock:
            is_recorded = name not in self._recorded and len(self._recorded) < RECORDED_MAX
            if is_recorded:
                self._recorded.add(name)

        if is_recorded and not (job._has_ended and not job._is_suspended):
            return await self._run_step(ASYNC if is_async else BLOCKING, name, lambda key: send() if is_async else run_now(_sent(send)))

        job.check()
        token = _is_sending.set(True)
        try:
            return await send()
        finally:
            _is_sending.reset(token)


async def _sent(send: Callable[[], Awaitable[Any]]) -> Any:
    return await send()


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:_HASH_DIGITS]
