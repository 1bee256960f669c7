"""Names the steps that record the client calls of a workflow's handler: submissions, messages, signals and cancels."""

import hashlib
import itertools
import threading
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from ..._client import job_rules
from ..._client.submission import NewJob
from ..._client.wire.transport import run_now
from ..delivery import Delivery, _stepping, key_of
from ..mode import ASYNC, BLOCKING, Mode

_HASH_DIGITS = 16


class OwnCalls:
    """The `Recorder` of one run. `run_step` runs a client call as a step."""

    def __init__(self, job: Delivery, run_step: Callable[[Mode, str, Callable[[str], Any]], Awaitable[Any]]):
        self._job = job
        self._run_step = run_step
        self._lock = threading.Lock()
        self._counters: dict[str, Iterator[int]] = {}

    def is_recording(self) -> bool:
        job = self._job
        can_have_steps = "digest" in job._claim and not job.queue.endswith(".fifo")
        # No run follows a handler that has returned, so the calls of its remaining branches need no record.
        return can_have_steps and job._is_workflow and not _stepping.get() and not job._has_succeeded

    def note_branch(self, runner: threading.Thread | ThreadPoolExecutor, *work: Future[Any]) -> None:
        self._job._threads.setdefault(runner, []).extend(work)

    def next_name(self, verb: str, subject: str | None) -> str:
        prefix = verb if subject is None else f"{verb}:{subject}"
        number = self._next_number(prefix)
        name = f"{prefix}:{number}"
        return name if subject != "" and job_rules.is_part_name(name) else f"{verb}:{_hash(str(subject))}:{number}"

    def key(self, name: str) -> str:
        return key_of(self._job, name)

    def identify(self, queue: str, job: NewJob) -> NewJob:
        if job._has_own_id:
            name = "submit:" + _hash(f"{queue}/{job.id}")
            name += f":{number}" if (number := self._next_number(name)) else ""
        else:
            name = self.next_name("submit", job.kind)

        identified = job._with_id(job.id if job._has_own_id else self.key(name))
        identified._step = name
        return identified

    async def call(self, name: str, is_async: bool, send: Callable[[], Awaitable[Any]]) -> Any:
        return await self._run_step(ASYNC if is_async else BLOCKING, name, lambda key: send() if is_async else run_now(_sent(send)))

    def _next_number(self, prefix: str) -> int:
        with self._lock:
            return next(self._counters.setdefault(prefix, itertools.count()))


async def _sent(send: Callable[[], Awaitable[Any]]) -> Any:
    return await send()


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:_HASH_DIGITS]
