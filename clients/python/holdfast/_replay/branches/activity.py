"""Tracking of the activity of a handler's threads and tasks outside the library.

The engine delivers one outcome at a time, so it must know when the handler has finished reacting to the previous outcome. The handler is
then *quiet*. The engine suspends a job only if no code could continue by itself, through I/O or its own timer. The handler is then *at
rest*. Python has no API for either state, so this module inspects frames and futures. Anything unrecognized is treated as busy, and the
engine puts a time limit on every wait.
"""

import asyncio
import sys
import threading
import time
from collections.abc import Callable, Container, Iterable
from contextlib import suppress
from contextvars import Context
from traceback import walk_stack
from types import FrameType
from typing import Any
from weakref import WeakKeyDictionary, ref

from ..._client import recording
from ..._client.running import _current
from ..._values.lazy_imports import is_application
from ..delivery import Actor, Delivery, _stepping
from ..thresholds import QUIET_SECONDS, QUIET_TURNS
from .limiters import coroutines_of, has_queued_task, is_entering_block

_POOL_MODULE = "concurrent.futures.thread"

# The job for which each thread last called the library.
_owners: WeakKeyDictionary[Any, ref[Any]] = WeakKeyDictionary()


def job_of(actor: Actor) -> Any:
    owner = _owners.get(actor)
    return owner() if owner else getattr(actor, "get_context", Context)().get(_current)


class Activity:
    """The activity of one job's threads and tasks. Requires the run's lock. `on_change` tells the run to check again."""

    def __init__(self, job: Delivery, lock: threading.RLock, on_change: Callable[[], None]):
        self._job = job
        self._lock = lock
        self._on_change = on_change
        self.is_concurrent = self._has_threads = False  # Whether a thread or task other than the handler's own has made a call.
        self.changes = 0
        # Whether the last call of `busy` has found a task, or a thread, that may be waiting for another job's limiter.
        self.has_queued_task = self.has_queued_thread = False
        # Whether it has found the handler or a branch under a timeout that a suspension would lose.
        self.has_timer = False
        self._actors: set[Actor] = {job._root} if job._root else set()
        self._loops = {job._root.get_loop()} if isinstance(job._root, asyncio.Task) else set()
        self._running_since: float | None = None
        self._in_io: dict[threading.Thread, object] = {}  # Code position of each running thread when `QUIET_SECONDS` elapsed.
        self._probing: set[asyncio.AbstractEventLoop] = set()
        self._quiet: set[asyncio.AbstractEventLoop] = set()
        self._busy_tasks: dict[asyncio.AbstractEventLoop, set[Actor]] = {}
        self._queued_loops: set[asyncio.AbstractEventLoop] = set()
        self._timed_loops: set[asyncio.AbstractEventLoop] = set()

    def add(self, actor: Actor) -> bool:
        """Notes a call of the actor, and returns whether the call is the first of a branch."""
        if is_new := actor not in self._actors:
            self._actors.add(actor)
            self.is_concurrent = True
            if isinstance(actor, threading.Thread):
                self._has_threads = True
            else:
                self._loops.add(actor.get_loop())
                actor.add_done_callback(_retrieve_stop)
        if isinstance(actor, threading.Thread) and actor is not self._job._root:
            _owners[actor] = ref(self._job)
        return is_new

    def own_actors(self) -> set[Actor]:
        """Returns the threads and tasks that have made calls, without the threads of pools, which may work for other code by now."""
        return {actor for actor in self._actors if not _is_pooled(actor)}

    def disturb(self) -> None:
        """Invalidates earlier observations, because the handler has received an outcome or has acted."""
        self.changes += 1
        self._running_since = None
        self._quiet.clear()
        self._busy_tasks.clear()

    def is_quiet(self, inside: Container[Actor], blocked: Container[asyncio.AbstractEventLoop]) -> bool:
        """Returns whether the handler has finished reacting to the last outcome.

        `inside` holds the actors that are inside a library call, and `blocked` holds the event loops that such a call blocks.
        """
        loops = [loop for loop in self._live_loops(blocked) if loop not in self._quiet]
        for loop in loops:
            self._probe(loop, is_deep=False)
        if loops:
            return False

        running = {thread: place for thread, (state, place) in self._threads(inside).items() if state == "running"}
        if all(place is not None and self._in_io.get(thread) == place for thread, place in running.items()):
            return True

        self._running_since = self._running_since or time.monotonic()
        if time.monotonic() - self._running_since < QUIET_SECONDS:
            return False
        self._in_io = running
        return True

    def busy(self, inside: Container[Actor], blocked: Container[asyncio.AbstractEventLoop]) -> set[Actor] | None:
        """Returns the actors that are not at rest, or None if the probe of an event loop is still pending."""
        loops = self._live_loops(blocked)
        if unknown := [loop for loop in loops if loop not in self._busy_tasks]:
            for loop in unknown:
                self._probe(loop, is_deep=True)
            return None
        tasks = {task for loop in loops for task in self._busy_tasks.pop(loop) if task not in inside}
        threads = self._threads(inside)
        self.has_queued_task = not self._queued_loops.isdisjoint(loops)
        self.has_queued_thread = any(_is_queued(*each) for each in threads.values())

        # While any code is in I/O, the timeout may be meant for that.
        states = {state for state, _ in threads.values()} - {"blocked", "queued"}
        self.has_timer = not tasks and (states == {"deadline"} or not (states or self._timed_loops.isdisjoint(loops)))
        return tasks.union(thread for thread, (state, _) in threads.items() if state in states)

    def _live_loops(self, blocked: Container[asyncio.AbstractEventLoop]) -> list[asyncio.AbstractEventLoop]:
        return [loop for loop in self._loops if loop.is_running() and loop not in blocked]

    def _probe(self, loop: asyncio.AbstractEventLoop, is_deep: bool) -> None:
        if loop not in self._probing:
            self._probing.add(loop)
            with suppress(RuntimeError):  # The application has closed its loop.
                loop.call_soon_threadsafe(self._turn, loop, self.changes, QUIET_TURNS, set() if is_deep else None)

    def _turn(self, loop: asyncio.AbstractEventLoop, changes: int, turns: int, busy: set[Actor] | None) -> None:
        """Runs once per iteration of the handler's event loop, until no other callback is ready or `turns` runs out."""
        is_last = not turns or not getattr(loop, "_ready", True)
        tasks = []
        # A task that is about to wake appears to be waiting for an iteration or two, so one sample is not enough.
        if busy is not None and (is_last or turns == QUIET_TURNS):
            tasks = [task for task in asyncio.all_tasks(loop) if self._owns(task)]
            busy.update(task for task in tasks if not is_waiting(task))

        if not is_last:
            loop.call_soon(self._turn, loop, changes, turns - 1, busy)
            return

        with self._lock:
            self._probing.discard(loop)
            if changes == self.changes:
                self._quiet.add(loop)
                if busy is not None:
                    self._busy_tasks[loop] = busy
                    self._queued_loops.discard(loop)
                    if has_queued_task(tasks):
                        self._queued_loops.add(loop)
                    self._timed_loops.discard(loop)
                    if _has_timer(loop, self._actors.intersection(tasks)):
                        self._timed_loops.add(loop)
            self._on_change()

    def _owns(self, task: asyncio.Task[Any]) -> bool:
        if task is self._job._root:
            return not self._job._has_ended
        if task.get_context().get(_stepping):
            return False
        # If a blocking handler has started an event loop, all tasks on that loop belong to the handler.
        return task in self._actors or job_of(task) is self._job or isinstance(self._job._root, threading.Thread)

    def _threads(self, inside: Container[Actor]) -> dict[threading.Thread, tuple[str, object]]:
        """Returns the state and code position of the job's threads that are not inside a call."""
        states: dict[threading.Thread, tuple[str, object]] = {}
        # Look twice, because a thread may start or wake another one, and block, between the looks at the two threads.
        for _ in range(2):
            threads = {each: has_work for each, has_work in self._candidates(inside).items() if each not in inside and self._is_own(each)}
            frames = sys._current_frames() if threads else {}
            states = {each: _state_of(frames.get(each.ident or 0), has_work) for each, has_work in threads.items()}
            if not states or any(state == "running" for state, _ in states.values()):
                break
        return states

    def _candidates(self, inside: Container[Actor]) -> dict[threading.Thread, bool]:
        """Returns the threads that may be branches, each with whether its pool has work for it."""
        job = self._job
        threads = {actor: False for actor in self._actors if isinstance(actor, threading.Thread)}
        is_plain = isinstance(job._root, threading.Thread)
        for runner, work in list(job._threads.items()) if self._has_threads or is_plain else ():
            if not isinstance(runner, threading.Thread):
                has_work = runner._shutdown or not all(future.running() or future.done() for future in work)
                threads.update(dict.fromkeys(list(runner._threads), has_work))
            # A thread that has made no call may be a branch that begins with I/O, but it may also be the helper of a library.
            elif self._has_threads or job._root not in inside:
                threads[runner] = False
        return threads

    def _is_own(self, thread: threading.Thread) -> bool:
        if any(getattr(loop, "_thread_id", None) == (thread.ident or 0) for loop in self._loops):  # The loop's tasks are probed instead.
            return False
        if thread is self._job._root:
            return not self._job._has_ended

        owner = job_of(thread)
        return (owner in (None, self._job) or owner._has_ended) and thread.is_alive()


def _is_pooled(actor: Actor) -> bool:
    return getattr(getattr(actor, "_target", None), "__module__", None) == _POOL_MODULE


def _state_of(frame: FrameType | None, has_work: bool) -> tuple[str, object]:
    """Returns a thread's state and code position.

    The state is `blocked` if only another branch can wake the thread, `queued` if that takes the release of a semaphore, `deadline` if the
    thread waits for a future with a timeout, `io` if it waits with another timeout or inside a library, and `running` otherwise.
    """
    if frame is None:  # The thread is starting or ending.
        return "running", None
    if _module_of(frame) not in ("threading", _POOL_MODULE):
        return "running", (frame.f_code, frame.f_lasti)

    function = frame.f_code.co_name
    names = frame.f_locals
    subject = names.get("self")
    if function == "_worker" and "work_item" not in names and not has_work:
        return "blocked", None
    if function == "join" and subject in threading.enumerate():  # Otherwise the joined thread is ending.
        return "blocked" if names.get("timeout") is None else "io", None
    # `notify` removes the waiter before its thread runs.
    if function != "wait" or names.get("waiter") not in getattr(subject, "_waiters", ()):
        return "running", None

    callers = [each for each, _ in walk_stack(frame)][1:]
    if any(each.f_code.co_qualname == "Thread.start" for each in callers[:2]):
        return "running", None
    if names.get("timeout") is not None:
        return "deadline" if any(_module_of(each) == "concurrent.futures._base" for each in callers[:2]) else "io", None
    if callers[0].f_code.co_name == "acquire":
        return "queued", None
    return "blocked" if _is_own_wait(callers) else "io", None


def _module_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def _is_own_wait(callers: Iterable[FrameType]) -> bool:
    """Returns whether the application itself waits for an event, a queue or a future. A library does that for I/O."""
    for frame in callers:
        module = _module_of(frame)
        if (package := module.partition(".")[0]) not in sys.stdlib_module_names and package != "anyio" and module != recording.__name__:
            return is_application(module, frame.f_globals)
    return True


def _is_queued(state: str, place: Any) -> bool:
    """Returns whether a thread with this state and code position may be waiting for a lock or a semaphore."""
    return state == "queued" or (place is not None and is_entering_block(*place))


def awaits_semaphore(thread: threading.Thread) -> bool:
    return _state_of(sys._current_frames().get(thread.ident or 0), has_work=False)[0] == "queued"


def is_waiting(task: asyncio.Task[Any]) -> bool:
    """Returns whether the task is waiting for other tasks."""
    waiter = getattr(task, "_fut_waiter", None)
    if waiter is None or waiter.done():
        return False
    if isinstance(waiter, asyncio.Task) or hasattr(waiter, "_children"):  # The future of `asyncio.gather` has `_children`.
        return True

    frames = [coroutine.cr_frame for coroutine in coroutines_of(task)]
    if not frames:
        return False

    module = _module_of(frames[-1])
    function = frames[-1].f_code.co_name
    if module in ("asyncio.tasks", "asyncio.taskgroups"):
        return bool(function != "sleep")
    if (module, function) in (("asyncio.locks", "acquire"), ("anyio._backends._asyncio", "__aexit__")):
        return True
    if module in ("asyncio.locks", "asyncio.queues"):
        return _is_own_wait(reversed(frames))
    # A future that the application has made has one callback, which wakes the task. That of an executor has another.
    return len(getattr(waiter, "_callbacks", None) or ()) == 1 and is_application(module, frames[-1].f_globals)


def _has_timer(loop: asyncio.AbstractEventLoop, tasks: set[Actor]) -> bool:
    """Returns whether one of the tasks is under the timeout of `asyncio.wait`, `wait_for` or `timeout`."""
    waiters = {getattr(task, "_fut_waiter", None) for task in tasks}
    for timer in getattr(loop, "_scheduled", ()):
        owner = getattr(timer._callback, "__self__", None)
        if isinstance(owner, asyncio.Timeout) and vars(owner)["_task"] in tasks:
            return True
        if getattr(timer._callback, "__name__", None) == "_release_waiter" and timer._args[0] in waiters:
            return True
    return False


def _retrieve_stop(task: asyncio.Task[Any]) -> None:
    """Retrieves the exception of a task that the engine has ended, so that asyncio does not log the exception."""
    error = getattr(task, "_exception", None)
    if error and (not isinstance(error, Exception) or getattr(error, "code", None) == "rolled_back"):
        task.exception()
