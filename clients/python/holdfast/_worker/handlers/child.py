"""A child process for CPU-bound handlers. The child runs one job at a time, so a kill or a crash affects only that job.

Children are spawned, because forking a process that has threads can deadlock. A child's `Job` sends its requests through the parent, which
holds the lease.
"""

import multiprocessing
import os
import pickle
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from ..._client import tracing as _tracing
from ..._client.errors import HoldfastError
from ..._client.submission import NewJob
from ..._client.wire.transport import run_now
from ..._replay.job import Job
from ..._replay.mode import BLOCKING
from ..._replay.runs import deliver, output_of
from ..._values.endings import Permanent, RetryAfter, Snooze, Stopped, Unsupported
from ..._values.failures import blame, blame_of
from ..._values.stack import ChildTraceback, details_of, frames_of, message_of
from . import django as _django

if TYPE_CHECKING:
    from multiprocessing.connection import Connection

CHILD_NAME = "holdfast-child"
_POLL_SECONDS = 0.05
_NAMED_STEPS_MAX = 3


class ProcessDied(Exception):
    """An error for a child process that ended while loading or running a job."""


class Child:
    """The parent's handle to a child process. `load` and `run` block, so they are called on threads."""

    def __init__(self, load_application: Callable[[], None]):
        context = multiprocessing.get_context("spawn")
        self._pipe, theirs = context.Pipe()
        # The child reads the main pipe only for responses, so shutdown and cancellation notices need a separate pipe.
        stopping, self._stopping = context.Pipe(duplex=False)
        self._process = context.Process(target=_serve, args=(theirs, stopping, load_application), name=CHILD_NAME)
        self._process.start()
        theirs.close()
        stopping.close()
        self._knows_of_stop = self._is_killed = False

    @property
    def is_alive(self) -> bool:
        return not self._is_killed and self._process.is_alive()

    def load(self, function: Callable[[Job], Any], seconds: float) -> None:
        """Waits until the child has imported the application and this handler. Re-raises an error from the application's import."""
        deadline = time.monotonic() + seconds

        def check() -> None:
            if time.monotonic() > deadline:
                raise ProcessDied(f"the process did not finish its imports within {seconds} seconds")

        with self._killed_on_error():
            self._receive(check)  # Wait first, because sending a large handler to a child that hangs in an import could not be interrupted.
            self._pipe.send(function)
            ending = self._receive(check)
        _values_of(ending)

    def run(self, function: Callable[[Job], Any], job: Job, has_output: bool, trace: dict[str, str]) -> Any:
        """Runs a handler in the child, and returns its output or re-raises its error. Kills the child if the job is stopped."""
        claim = {**job._claim, "payload": job.payload, "timeout_seconds": job.timeout_seconds, "max_attempts": job.max_attempts}
        claim["cancelling"] = job._is_cancelling
        work = pickle.dumps((function, claim, job._lease_seconds, job._is_workflow, has_output, trace))
        knows_of_cancel = False

        def check() -> None:
            nonlocal knows_of_cancel
            if job._reason:  # A suspended handler unwinds in its child, which then takes the next job.
                job.check()
            if job._is_cancelling and not knows_of_cancel:
                knows_of_cancel = True
                self._stopping.send(claim["lease"])
            if job.stopping and not self._knows_of_stop:
                self._knows_of_stop = True
                self._stopping.send(None)

        job.check()

        running: list[str] = []
        with _blaming_steps(running), self._killed_on_error():
            self._pipe.send_bytes(work)
            while (message := self._receive(check))[0] in ("tell", "progress", "running"):
                if message[0] == "tell":
                    self._pipe.send(_answer(job, message[1], message[2]))
                elif message[0] == "running":
                    running[:] = message[1]["steps"]
                    if job._states.on_change:
                        job._states.on_change(message[1])
                elif not job._stopped.is_set():
                    job.progress(**message[1])

        value, job._result, follow_ups, job._read_signals = _values_of(message)
        job._follow_ups += follow_ups
        return value

    def kill(self) -> None:
        if self._is_killed:
            return
        if sys.platform != "win32" and self._process.pid:
            with suppress(OSError):  # The child has no process group until it is ready.
                os.killpg(self._process.pid, signal.SIGKILL)
        self._process.kill()
        self._is_killed = True
        self._process.join(1)

    @contextmanager
    def _killed_on_error(self) -> Iterator[None]:
        try:
            try:
                yield
            except (EOFError, OSError):
                self._process.join(1)
                code = self._process.exitcode or 0
                raise ProcessDied(f"the process ended with {f'signal {-code}' if code < 0 else f'exit code {code}'}") from None
        except BaseException:
            self.kill()
            self._pipe.close()
            self._stopping.close()
            raise

    def _receive(self, check: Callable[[], None]) -> list[Any]:
        check()
        while not self._pipe.poll(_POLL_SECONDS):
            check()
            # A process that the handler forked may keep the pipe open.
            if not self._process.is_alive() and not self._pipe.poll():
                raise EOFError
        return list(self._pipe.recv())


@contextmanager
def _blaming_steps(running: list[str]) -> Iterator[None]:
    """Names the steps that were `running` when the child died."""
    try:
        yield
    except ProcessDied as error:
        if not running:
            raise
        raise ProcessDied(f"{'steps' if len(running) > 1 else 'step'} {', '.join(running[:_NAMED_STEPS_MAX])}: {error}") from None


def _answer(job: Job, verb: str, fields: dict[str, Any]) -> dict[str, Any] | HoldfastError:
    if verb == "prepare":  # The submit middleware runs in the parent.
        return {"jobs": run_now(job._prepare(fields["jobs"]))}
    try:
        answer = job._tell(verb, **fields)
    except HoldfastError as error:
        return error
    if verb == "parts" and "parts" in fields:  # Mirror the reset for the parent's middleware, because the child has a separate `Job`.
        job._attempt = 1
        job._failures = 0
    return answer


def _values_of(ending: list[Any]) -> list[Any]:
    verb, *values = ending
    if verb == "raised":
        raise blame(_unpack(*values[3:]), values[2]) from ChildTraceback(*values[:2])
    return values


def _serve(pipe: Connection, stopping: Connection, load_application: Callable[[], None]) -> None:
    """The child's main function."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: None)  # Ignore the signal: the parent decides when to stop a job.
    if sys.platform != "win32":
        os.setpgid(0, 0)  # So that a kill also ends the programs that a handler has started.
        # A handler must still be able to terminate a process that it forks.
        os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))

    threading.Thread(target=_end_with_parent, daemon=True).start()
    news = _NoticeListener(stopping)

    with suppress(EOFError):
        pipe.send(["ready"])
        pipe.send(_load(load_application, pipe.recv_bytes()))
        while True:
            ending = _run(pipe, news, pipe.recv_bytes())
            for stream in (sys.stdout, sys.stderr):  # An idle child may be killed, which would lose buffered output.
                with suppress(Exception):
                    stream.flush()
            pipe.send(ending)


class _NoticeListener:
    """A listener for the parent's notices: None for a shutdown, or the lease of a cancelled workflow."""

    def __init__(self, pipe: Connection):
        self.stopping = threading.Event()
        self.on_cancel: Callable[[str], None] = lambda lease: None
        threading.Thread(target=self._listen, args=(pipe,), name="holdfast-news", daemon=True).start()

    def _listen(self, pipe: Connection) -> None:
        with suppress(EOFError):
            while True:
                if (notice := pipe.recv()) is None:
                    self.stopping.set()
                else:
                    self.on_cancel(notice)


def _end_with_parent() -> None:
    if parent := multiprocessing.parent_process():
        parent.join()
        if sys.platform != "win32":
            os.killpg(os.getpid(), signal.SIGKILL)
        os._exit(1)


def _load(load_application: Callable[[], None], handler: bytes) -> list[Any]:
    try:
        load_application()
    except BaseException as error:
        return _raised(error)
    with suppress(Exception):  # The handler's jobs will report this error, and the child can still run other handlers.
        pickle.loads(handler)
    return ["loaded"]


def _run(pipe: Connection, news: _NoticeListener, work: bytes) -> list[Any]:
    lock = threading.Lock()
    ended = threading.Event()

    def tell(verb: str, **fields: Any) -> dict[str, Any]:
        with lock:
            if ended.is_set():  # A thread has outlived its handler, and the pipe belongs to the next job.
                raise Stopped("ended")
            pipe.send(["tell", verb, fields])
            answer: dict[str, Any] | HoldfastError = pipe.recv()
        if isinstance(answer, HoldfastError):
            raise answer
        return answer

    def notify(*message: object) -> None:
        with lock:
            if not ended.is_set():
                pipe.send(message)

    async def prepare(jobs: list[tuple[str, NewJob]]) -> list[dict[str, Any]]:
        return list(tell("prepare", jobs=jobs)["jobs"])

    def cancel(lease: str) -> None:
        if lease == claim["lease"] and is_workflow:
            job._note_cancel()

    try:
        function, claim, lease_seconds, is_workflow, has_output, trace = pickle.loads(work)
        job = Job(claim, tell, lease_seconds)
        job._on_progress = partial(notify, "progress")
        job._states.on_change = partial(notify, "running")
        job._is_stopping = news.stopping.is_set
        job._prepare = prepare
        job._is_workflow = is_workflow
        news.on_cancel = cancel

        tracing = _tracing.installed() if trace else None
        with _django.attempt(), tracing.resume(trace) if tracing else nullcontext():
            value = run_now(deliver(job, BLOCKING, function))
        return ["returned", output_of(job, function, value) if has_output else None, job._result, job._follow_ups, job._read_signals]
    except BaseException as error:
        return _raised(error)
    finally:
        with lock:
            ended.set()


def _raised(error: BaseException) -> list[Any]:
    return ["raised", frames_of(error), details_of(error), blame_of(error), type(error).__name__, message_of(error), _pack(error)]


def _pack(error: BaseException) -> bytes:
    """Pickles a function and arguments that recreate the error, because pickling an exception directly may lose its fields."""
    recipe: tuple[Callable[..., Any], tuple[Any, ...]]
    try:
        if isinstance(error, Permanent):
            recipe = Permanent, (error.code, str(error))
        elif isinstance(error, RetryAfter):
            recipe = RetryAfter, (error.seconds, str(error))
        elif isinstance(error, Snooze):
            recipe = partial(Snooze, group=error.group), (error.seconds,)
        elif isinstance(error, Unsupported):
            recipe = Unsupported, (str(error),)
        else:
            recipe = pickle.loads, (pickle.dumps(error),)
        return pickle.dumps(recipe)
    except Exception:
        return b""


def _unpack(name: str, message: str, packed: bytes) -> BaseException:
    try:
        make, arguments = pickle.loads(packed)
        error: BaseException = make(*arguments)
    except Exception:  # The name and the message are all that the job records.
        error = type(name, (Exception,), {})(message)
    return error
