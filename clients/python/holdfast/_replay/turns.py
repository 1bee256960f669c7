"""The scheduling of outcomes. The handler receives them one at a time and in the recorded order, in the first run and in replays."""

import asyncio
import math
import sys
import time
from collections.abc import Callable

from .branches.activity import Activity
from .branches.neighbours import Neighbours
from .call import WORKING, Call, State
from .calls import Calls
from .delivery import Actor, Delivery
from .history import History, Order, Part, order_of, seconds_between
from .thresholds import BUSY_SECONDS, QUIET_SECONDS
from .undo.undos import Undos


class Turns:
    """The scheduler of a run's outcomes. Requires the run's lock. Whenever a method reports "not yet", another check of the run is due."""

    def __init__(self, job: Delivery, history: History, activity: Activity, calls: Calls, undos: Undos,
                 look_later: Callable[[float], None]):
        self._job = job
        self._history = history
        self._activity = activity
        self._calls = calls
        self._undos = undos
        self._look_later = look_later
        self.seen = self.count = 0  # The highest sequence number delivered to the handler, and the number of outcomes delivered.
        self._last: tuple[Actor, Part] | None = None  # The latest outcome, with the actor that received it.
        self._handed_at = 0.0
        self._changes = -1
        self._changed_at = 0.0
        self._is_reacting = False  # Whether the handler has yet to be found quiet after the latest outcome.
        # Each of these holds until `Activity.changes` differs from its first member.
        self._busy: tuple[int, set[Actor] | None] = (-1, None)
        self._neighbours: tuple[int, Neighbours | None] = (-1, None)
        self._stalled_at = -1

    @property
    def is_stalled(self) -> bool:
        """Whether only another job can move the run on, by releasing a limiter."""
        return self._stalled_at == self._activity.changes

    def must_give_way(self) -> bool:
        """Returns whether a stalled job cannot keep its slot, and has to come back later."""
        if not self.is_stalled:
            return False
        return self._job._is_stopping() or self.seconds_unchanged() > self.limited(BUSY_SECONDS)

    def begin_check(self) -> None:
        """Discards the result of `busy`, which all decisions of one check of the run share."""
        self._busy = (-1, None)

    def is_next(self, part: Part) -> bool:
        """Returns whether this outcome can be delivered without an activity check: the handler has no branches, and no earlier part is due.
        """
        return not (self._activity.is_concurrent or self._may_hide_mark() or self._history.expects(order_of(part)))

    def may_hand_over(self, call: Call) -> bool:
        if self.is_next(call.part):
            return True
        if not self.is_quiet() or (self._history.expects(order := order_of(call.part)) and not self.may_pass_expected(order)):
            return False
        return not self._is_in_io(call)

    def may_pass_expected(self, before: Order | None = None) -> bool:
        """Returns whether the run may go on without the recorded parts that precede `before`, which a deploy may have removed."""
        if not self.is_at_rest(counts_threads=False):
            return False
        if self.busy():  # The busy branches have had their time, and must not get it again at each call.
            self._history.skip(before)
        return True

    def hand_over(self, call: Call) -> None:
        self.seen = max(self.seen, call.part.get("sequence") or 0)
        self.count = self.count + 1
        self._last = (call.actor, call.part)
        self._handed_at = time.monotonic()
        self._is_reacting = True
        self._history.pass_by(call.name)
        self._activity.disturb()
        self._calls.release(call, State.RELEASED, call.error)

    def hand_over_next(self, actor: Actor, type: str, name: str) -> Part | None:
        """Delivers the next recorded outcome to a handler without branches, if that outcome is a success with this type and name."""
        if self._activity.is_concurrent or self._may_hide_mark() or not (part := self._history.pass_next(type, name)):
            return None

        if (sequence := part.get("sequence") or 0) > self.seen:
            self.seen = sequence
        self.count += 1
        self._last = (actor, part)
        self._handed_at = time.monotonic()
        self._is_reacting = True
        return part

    def may_take_message(self) -> bool:
        """Returns false while the branch that received the last outcome is in I/O. It may be about to cancel the receive."""
        return not self._is_last_busy() or self.seconds_unchanged() >= self.limited(BUSY_SECONDS)

    def may_have_caused(self, call: Call) -> bool:
        """Returns whether the handler may have cancelled this call in reaction to an outcome."""
        return call.turn != self.count and (self._is_reacting or time.monotonic() - self._handed_at < QUIET_SECONDS)

    def is_quiet(self) -> bool:
        """Returns whether the handler has finished reacting to all delivered outcomes."""
        if self._calls.count(State.RELEASED):
            return False
        if is_quiet := self._activity.is_quiet(self._calls.actors, self._calls.blocked_loops):
            self._is_reacting = False
        else:
            self.look_again()
        return is_quiet

    def busy(self) -> set[Actor] | None:
        """Returns the threads and tasks that could continue by themselves, or None if that is not known yet."""
        if self._calls.count(State.RELEASED):
            return None
        if self._busy[0] != self._activity.changes:
            self._busy = (self._activity.changes, self._activity.busy(self._calls.actors, self._calls.blocked_loops))
        if self._busy[1] != set():
            self.look_again()
        return self._busy[1]

    def is_at_rest(self, limit: float = BUSY_SECONDS, counts_threads: bool = True) -> bool:
        """Returns whether no branch can continue by itself, or the busy branches have had up to `limit` seconds."""
        if not self.is_quiet() or (busy := self.busy()) is None or self.awaits_neighbours(counts_threads):
            return False
        return not busy or self.seconds_unchanged() >= self.limited(limit)

    def awaits_neighbours(self, counts_threads: bool = True) -> bool:
        """Returns whether a branch may be queued for a limiter that another job of this process holds.

        The holder of a thread's limiter is unknown, so a queued thread must not hold back a call that could release the limiter.
        """
        changes = self._activity.changes
        if self._neighbours[0] != changes:
            self._neighbours = (changes, Neighbours(self._job))

        neighbours = self._neighbours[1]
        if not (neighbours and neighbours.are_working()):
            return False
        if (busy := self.busy()) is None:
            return True

        if not (self._activity.has_queued_task or (counts_threads and self._activity.has_queued_thread)):
            return False

        is_working = self._calls.count(*WORKING) or any(isinstance(actor, asyncio.Task) for actor in busy)
        self._stalled_at = -1 if is_working else changes
        self.look_again()
        return True

    def seconds_unchanged(self) -> float:
        if self._changes != self._activity.changes:
            self._changes = self._activity.changes
            self._changed_at = time.monotonic()
        return time.monotonic() - self._changed_at

    def look_again(self) -> None:
        """Schedules another check, the later the longer nothing has changed."""
        self._look_later(min(self.seconds_unchanged() / 4 + sys.getswitchinterval() / 4, QUIET_SECONDS))

    def limited(self, seconds: float) -> float:
        """Returns the time that busy branches get, which must leave enough of the job's timeout."""
        return min(seconds, (self._job.timeout_seconds or math.inf) / 3)

    def _may_hide_mark(self) -> bool:
        """Returns whether a branch may be on its way to a marked step. An outcome must not make the handler cancel it first."""
        return not self._undos.are_declared() and (isinstance(self._job._root, asyncio.Task) or bool(self._job._threads))

    def _is_in_io(self, call: Call) -> bool:
        """Returns whether to hold a replayed outcome back, because a branch is still in I/O, and had more time in the first run.

        That is done for the branch that received the last outcome, and for any branch that may hide a mark.
        """
        part = call.part
        if not 0 < order_of(part)[0] <= self._history.replayed:
            return False

        if self._last:
            since, seconds = self._handed_at, seconds_between(self._last[1], part)
        else:
            since, seconds = call.asked_at, seconds_between({"ended": part.get("started")}, part) if call.is_step else math.inf
        if time.monotonic() - since >= min(seconds, self.limited(BUSY_SECONDS)):
            return False

        return self.busy() != set() if self._may_hide_mark() else self._is_last_busy()

    def _is_last_busy(self) -> bool:
        actor = self._last and self._last[0]
        if not actor or actor in self._calls.actors or (isinstance(actor, asyncio.Task) and actor.done()):
            return False
        return (busy := self.busy()) is None or actor in busy
