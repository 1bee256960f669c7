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
from collections.abc import Callable, Container
from contextlib import suppress
from contextvars import Context
from itertools import islice
from traceback import walk_stack
from types import FrameType
from typing import Any
from weakref import WeakKeyDictionary, ref

from ..._values.lazy_imports import is_application
from ..delivery import Actor, Delivery, _current, _stepping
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
        self.has_timer = not self._timed_loops.isdisjoint(loops) or any(state == "deadline" for state, _ in threads.values())
        return tasks.union(thread for thread, (state, _) in threads.items() if state not in ("blocked", "queued"))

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
            hosts = {getattr(loop, "_thread_id", None) for loop in self._loops}
            threads = [each for each in self._own_threads(inside) if each not in inside and (each.ident is None or each.ident not in hosts)]
            frames = sys._current_frames() if threads else {}
            states = {each: _state_of(frames.get(each.ident or 0)) for each in threads}
            if not states or any(state == "running" for state, _ in states.values()):
                break
        return states

    def _own_threads(self, inside: Container[Actor]) -> set[threading.Thread]:
        job = self._job
        threads = {actor for actor in self._actors if isinstance(actor, threading.Thread)}
        # A thread that has made no call may be a branch that begins with I/O, but it may also be the helper of a library.
        is_plain = isinstance(job._root, threading.Thread)
        for each in list(job._threads):
            if isinstance(each, threading.Thread):
                threads.update([each] if self._has_threads or (is_plain and job._root not in inside) else [])
            elif self._has_threads or is_plain:
                threads.update(list(vars(each)["_threads"]))

        alive = threading.enumerate() if threads - {job._root} else []  # Unlike `is_alive`, includes a thread that is starting.

        def is_own(thread: threading.Thread) -> bool:
            if thread is job._root:
                return not job._has_ended
            owner = job_of(thread)
            return thread in alive and (owner in (None, job) or owner._has_ended)

        return set(filter(is_own, threads))


def _is_pooled(actor: Actor) -> bool:
    return getattr(getattr(actor, "_target", None), "__module__", None) == _POOL_MODULE


def _state_of(frame: FrameType | None) -> tuple[str, object]:
    """Returns a thread's state and code position.

    The state is `blocked` if only another thread can wake the thread, `queued` if that takes the release of a semaphore, `timed` if a
    timeout can wake the thread too, `deadline` if that is the timeout of a future, and `running` otherwise.
    """
    if frame is None:  # The thread is starting or ending.
        return "running", None

    module = frame.f_globals.get("__name__")
    function = frame.f_code.co_name
    state = "running"
    if module in ("threading", _POOL_MODULE):
        names = frame.f_locals
        subject = names.get("self")
        if function == "wait" and isinstance(subject, threading.Condition):  # `notify` removes the waiter before its thread runs.
            if names.get("waiter") in getattr(subject, "_waiters", ()):
                callers = [each for each, _ in islice(walk_stack(frame), 1, 3)]
                if callers and callers[-1].f_code.co_qualname == "Thread.start":
                    state = "running"
                elif names.get("timeout") is None:
                    state = "queued" if callers and callers[0].f_code.co_name == "acquire" else "blocked"
                else:
                    state = "deadline" if any(each.f_globals.get("__name__") == "concurrent.futures._base" for each in callers) else "timed"
        elif function == "join" and isinstance(subject, threading.Thread):
            if subject in threading.enumerate():  # Otherwise the thread is ending.
                state = "blocked" if names.get("timeout") in (None, -1) else "timed"
        elif function == "_worker" and "work_item" not in names and "work_queue" in names and names["work_queue"].empty():
            state = "blocked"
        return state, None
    return state, (frame.f_code, frame.f_lasti)


def _is_queued(state: str, place: Any) -> bool:
    """Returns whether a thread with this state and code position may be waiting for a lock or a semaphore."""
    return state == "queued" or (place is not None and is_entering_block(*place))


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

    module = frames[-1].f_globals.get("__name__", "")
    function = frames[-1].f_code.co_name
    if module in ("asyncio.tasks", "asyncio.taskgroups"):
        return bool(function != "sleep")
    if (module, function) in (("asyncio.locks", "acquire"), ("anyio._backends._asyncio", "__aexit__")):
        return True

    # Libraries wait for I/O in events, queues and plain futures too. The future of an executor has a further callback.
    if module in ("asyncio.locks", "asyncio.queues"):
        frames = [frame for frame in frames if frame.f_globals.get("__name__", "").partition(".")[0] not in ("asyncio", "anyio")]
    elif len(getattr(waiter, "_callbacks", None) or ()) != 1:
        return False
    return not frames or is_application(frames[-1].f_globals.get("__name__", ""), frames[-1].f_globals)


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
