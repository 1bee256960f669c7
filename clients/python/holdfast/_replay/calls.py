"""The pending calls of one run, indexed by state, because a handler may have a thousand calls and each outcome queries them."""

import asyncio
import heapq
import itertools
from collections.abc import Iterator

from .call import WORKING, Call, State
from .delivery import Actor
from .history import Order, Part, order_of


class Calls:
    """The pending calls of a run. Requires the run's lock."""

    def __init__(self) -> None:
        self._all: dict[Call, None] = {}
        self._by_state: list[dict[Call, None]] = [{} for _ in range(len(State))]
        self._ready: list[tuple[Order, int, Call]] = []
        self._receives: dict[Call, None] = {}
        self._numbers = itertools.count()
        self.actors: dict[Actor, int] = {}  # The threads and tasks that are inside calls, each with the number of its calls.
        self.blocked_loops: set[asyncio.AbstractEventLoop] = set()  # The event loops that a blocking call is blocking.

    def __len__(self) -> int:
        return len(self._all)

    def __iter__(self) -> Iterator[Call]:
        return iter(list(self._all))

    def __contains__(self, call: Call) -> bool:
        return call in self._all

    def add(self, call: Call) -> None:
        if call not in self._all:
            self._all[call] = self._by_state[call.state][call] = None
            if call.takes_message:
                self._receives[call] = None
            if not call.has_left:
                self.actors[call.actor] = self.actors.get(call.actor, 0) + 1
                if loop := call.blocked_loop:
                    self.blocked_loops.add(loop)

    def leave(self, call: Call) -> None:
        """Marks that the caller has left the call. The call stays if it must finish, or its record or children are being sent."""
        call.has_left = True
        call.event = None
        if (count := self.actors.get(call.actor, 0)) > 1:
            self.actors[call.actor] = count - 1
        else:
            self.actors.pop(call.actor, None)
        if loop := call.blocked_loop:
            self.blocked_loops.discard(loop)

        is_finished = call.state is State.RELEASED or (call.state in (State.READY, State.PARKED) and not call.is_rollback)
        if is_finished or not (call.must_finish or call.state in (State.ADDING, State.RECORDING)):
            self.discard(call)

    def discard(self, call: Call) -> None:
        self._all.pop(call, None)
        self._receives.pop(call, None)
        self._by_state[call.state].pop(call, None)

    def move(self, call: Call, state: State) -> None:
        if call in self._all:
            del self._by_state[call.state][call]
            self._by_state[state][call] = None
        call.state = state

    def await_retry(self, call: Call) -> None:
        call.wait = {"name": call.name, "for": "retry"}
        call.has_backed_off = True
        call.is_announced = False
        self.move(call, State.WAITING)

    def end_backoff(self, call: Call) -> None:
        if call.state is State.WAITING:
            call.wait = None
            self.move(call, State.ASKED)

    def resolve(self, call: Call, part: Part) -> None:
        call.part = part
        if call.is_direct:
            self.release(call, State.RELEASED)
            return

        self.move(call, State.READY)
        heapq.heappush(self._ready, (order_of(part), next(self._numbers), call))

    def release(self, call: Call, state: State, error: BaseException | None = None) -> None:
        """Wakes the caller."""
        call.error = error
        self.move(call, state)
        event, call.event = call.event, None
        if event:
            event.set()
        if call.has_left:
            self.discard(call)

    def first_ready(self) -> Call | None:
        while self._ready and self._ready[0][2] not in self._by_state[State.READY]:
            heapq.heappop(self._ready)
        return self._ready[0][2] if self._ready else None

    def receive_beside_wait(self) -> tuple[Call, Call] | None:
        """Returns a pending receive or select and another pending wait, if there is such a pair."""
        if not self._receives or len(self._all) == 1:
            return None

        waits = [call for call in self._all
                 if call.wait and not (call.is_step or call.has_left or call.error) and call.state not in (State.RELEASED, State.PARKED)]
        return next(((call, other) for call in waits if call.takes_message for other in waits if other is not call), None)

    def has_unfinished(self) -> bool:
        """Returns whether a call that must finish has yet to reach its outcome."""
        return any(call.must_finish for call in self.having(State.ASKED, State.WAITING, *WORKING))

    def having(self, *states: State) -> list[Call]:
        return [call for state in states for call in self._by_state[state]]

    def count(self, *states: State) -> int:
        return sum([len(self._by_state[state]) for state in states])
