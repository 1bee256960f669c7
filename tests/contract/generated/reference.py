"""Finds every outcome that a program could have in one process under the rules for workflows. It knows nothing of records or replays.

A program is a term, which is rewritten one event at a time. Time passes in days. Steps and pauses take no time, the events of one day
happen in any order, and the next day begins when none is left. A failure that is retried on the same day is no event. Neither is a crash,
unless the job is cancelled: a step that it cuts short then does not run again.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from generated.program import DEPLOY_DAY, Cancel, Event, Program
from generated.terms import (
    ABORTED,
    NULL,
    Compiler,
    Continue,
    End,
    FollowUp,
    Language,
    Leaf,
    Path,
    Raised,
    Ready,
    Reducer,
    Returned,
    Rollback,
    Step,
    Stuck,
    Term,
    Threads,
    Wait,
    leaves,
    outlives_its_caller,
    put,
    returned,
)

CANCELLED, ROLLED_BACK = Raised("Cancelled"), Raised("RolledBack")
# The errors that stop a job whatever its handler catches.
DIVERGED, CONCURRENT_RECEIVE, UNDO_FAILED, UNDO_MISSING = "Diverged", "ConcurrentReceive", "UndoFailed", "UndoMissing"


class Outcome(NamedTuple):
    end: End
    day: int
    # Each step and undo with each day on which its code has begun.
    effects: frozenset[tuple[str, int]]
    # The undos in the order in which they have begun.
    undos: tuple[str, ...]
    # The number of messages that the handler has taken.
    received: int


def outcomes(program: Program, language: Language) -> set[Outcome]:
    rules = _Rules(program, language)
    first = rules.run(_State(), (Compiler(program, language).term({"do": program.ops}),))

    found: set[Outcome] = set()
    open_states, seen = [first], {first}
    while open_states:
        for each in rules.following(open_states.pop()):
            if isinstance(each, Outcome):
                found.add(each)
                continue

            count = len(seen)
            seen.add(each)
            if len(seen) > count:
                open_states.append(each)
    return found


class _State(NamedTuple):
    # The main line first, and then the branches that nothing waits for any more.
    threads: Threads = ()
    day: int = 0
    effects: frozenset[tuple[str, int]] = frozenset()
    # The messages that were received, and the signals that have won a select.
    taken: frozenset[Event] = frozenset()
    follow_ups: frozenset[str] = frozenset()
    is_first_round: bool = True
    has_rolled_back: bool = False
    # How the handler has ended. Only the calls that outlive it are then left in `threads`.
    end: End | Continue | None = None
    # The undos that are due, in the order of their steps' outcomes; the last of them if it has begun; and all that have begun.
    due: tuple[Step, ...] = ()
    undo: Step | None = None
    undos: tuple[str, ...] = ()
    # The program has reached the step or crash at which it is cancelled, so the cancel comes at any moment.
    is_cancel_near: bool = False
    cancelled_on: int | None = None

    @property
    def is_cancelled(self) -> bool:
        return self.cancelled_on is not None

    def outcome(self, end: End) -> Outcome:
        return Outcome(end, self.day, self.effects, self.undos, sum(not event.is_signal for event in self.taken))

    def with_effects(self, *steps: str) -> _State:
        return self._replace(effects=self.effects | {(step, self.day) for step in steps})


class _Calls:
    """The places at which a state is blocked."""

    def __init__(self, state: _State) -> None:
        self.all = list(leaves(state.threads))
        self.waits = [leaf for _, leaf in self.all if isinstance(leaf, Wait)]
        self.lasting = [leaf for _, leaf in self.all if outlives_its_caller(leaf)]

        phases = {leaf.phase for leaf in self.lasting if isinstance(leaf, Rollback)}
        self.has_rollback, self.is_undoing = bool(phases), "undoing" in phases
        self.has_lasting_step = any(isinstance(leaf, Step) for leaf in self.lasting)
        # Whether a call that has not begun may do so.
        self.allows_new_work = not state.is_cancelled and not self.has_rollback
        # The receives and selects that are pending beside another wait.
        self.crowded = [wait for wait in self.waits if wait.channels or wait.kind == "select"] if len(self.waits) > 1 else []


type _Next = Iterator[_State | Outcome]


class _Rules:
    """Each rule yields the states that can follow a state, or the outcome with which the job ends there."""

    def __init__(self, program: Program, language: Language) -> None:
        self.program, self.language = program, language
        self.has_crashes = bool(program.ops_with("crash"))
        releases = [op["release"] for op in program.ops_with("release")]
        self.deploy_adds_step = any("2" in each for each in releases)
        self.deploy_removes_step = any("2" not in each for each in releases)

    def run(self, state: _State, threads: Threads) -> _State:
        return state._replace(threads=Reducer(self.language, state.day).threads(threads))

    def resume(self, state: _State, path: Path, term: Term) -> _State:
        return self.run(state, put(state.threads, path, term))

    def following(self, state: _State) -> list[_State | Outcome]:
        calls = _Calls(state)
        found = list(self.events(state, calls)) or list(self.rest(state, calls))

        # The server ends a cancelled job whose worker has crashed, unless it has something to undo.
        if state.is_cancelled and self.has_crashes and not state.due and not calls.has_lasting_step:
            found.append(state.outcome(CANCELLED))
        # The rules leave open whether waits that a rollback is about to overtake stop a job.
        if calls.has_rollback and not calls.is_undoing and not state.is_cancelled:
            found += self.stop_crowded(state, calls)
        return found

    def events(self, state: _State, calls: _Calls) -> _Next:
        """Yields the result of each event that can happen today."""
        if state.is_cancel_near and not state.is_cancelled:
            yield from self.cancel(state)

        if isinstance(state.end, Raised) and state.end != CANCELLED and not calls.is_undoing:
            yield from self.quarantine(state, state.end)
            # The rules leave open whether a handler's failure waits for a rollback that another branch has just called.
            if not calls.has_rollback:
                return

        is_stopping = bool(calls.crowded) and calls.allows_new_work
        if is_stopping:
            yield from self.stop_crowded(state, calls)

        for path, leaf in calls.all:
            gets_outcome = isinstance(leaf, Wait) or (isinstance(leaf, Step) and leaf.is_running)
            if not (is_stopping and gets_outcome):
                yield from self.move(state, calls, path, leaf)

        if state.end is None and isinstance(main := state.threads[0], (Returned, Raised)):
            yield from self.end_handler(state, calls, main)
        if (calls.is_undoing or state.end == CANCELLED) and not calls.has_lasting_step:
            yield from self.compensate(state, calls)
        elif isinstance(state.end, (Returned, Continue)) and not calls.lasting:
            yield self.end_round(state, state.end)

    def stop_crowded(self, state: _State, calls: _Calls) -> _Next:
        for wait in calls.crowded:
            yield from self.stop(state, calls, Raised(CONCURRENT_RECEIVE, wait.name))

    def stop(self, state: _State, calls: _Calls, error: Raised) -> _Next:
        yield from self.quarantine(state._replace(threads=(NULL, *calls.lasting), end=error), error)

    def move(self, state: _State, calls: _Calls, path: Path, leaf: Leaf) -> _Next:
        match leaf:
            case Step(is_running=True):
                yield from self.finish_attempt(state, calls, path, leaf)
            case Step() if leaf.due <= state.day and _may_run(leaf, state, calls):
                state, step = _begin_attempt(state, leaf)
                yield self.resume(state, path, step)
            case Wait() if not calls.is_undoing:
                yield from self.finish_wait(state, path, leaf)
            case Rollback(phase="new") if not state.is_cancelled:
                yield self.resume(state, path, replace(leaf, phase="called"))
            case Rollback(phase="called") if not calls.is_undoing:
                yield self.resume(state._replace(has_rolled_back=True), path, replace(leaf, phase="undoing"))
            case Ready() if state.is_cancelled or not leaf.is_frozen:
                yield self.resume(state, path, leaf.end)
            case FollowUp():
                yield self.resume(state._replace(follow_ups=state.follow_ups | {leaf.step}), path, NULL)
            case Continue():
                yield from self.end_handler(state, calls, leaf)

    def finish_attempt(self, state: _State, calls: _Calls, path: Path, step: Step) -> _Next:
        if _is_held(step, state) or (calls.is_undoing and not step.undo):
            return

        # Without an undo, another attempt is new work, be it after a failure or a crash.
        if state.is_cancelled and not step.undo and (step.has_retries or self.has_crashes):
            yield self.resume(state, path, Stuck())
            if step.cancel_point == "inside":
                return

        if step.delays:
            yield self.resume(state, path, _retried(step, state.day))
            return

        if step.undo and step.end != Raised("Declined", step.name):
            state = state._replace(due=(*state.due, step.undo))

        if calls.is_undoing:
            yield self.resume(state, path, Stuck(step.is_aborted))
        elif step.is_aborted:
            yield self.resume(state, path, ABORTED)
        elif step.cancel_point == "after" and isinstance(step.end, Returned) and state.end is None:
            yield self.resume(state._replace(is_cancel_near=True), path, Ready(step.end, is_frozen=True))
        else:
            yield self.resume(state, path, step.end)

    def finish_wait(self, state: _State, path: Path, wait: Wait) -> _Next:
        event = self.first_event(state, wait)
        if state.cancelled_on is not None:
            # A signal that came before the cancel is an outcome already, but the run need not know of it.
            if wait.kind == "signal" and event and event.day <= state.cancelled_on:
                yield self.resume(state, path, returned(event.value))
                yield self.resume(state, path, Stuck())
            return

        yield from (self.resume(state, path, end) for day, end in wait.on if day <= state.day)
        if event and event.day <= state.day:
            value = {"name": event.name, "value": event.value} if wait.kind == "select" else event.value
            taken = state.taken if wait.kind == "signal" else state.taken | {event}
            yield self.resume(state._replace(taken=taken), path, returned(value))

    def first_event(self, state: _State, wait: Wait) -> Event | None:
        """Returns the first event for the wait, which may be yet to come. A wait for one signal also gets a signal that has won."""
        events = (event for event in self.program.events if event.name in (wait.signals if event.is_signal else wait.channels))
        return next((event for event in events if wait.kind == "signal" or event not in state.taken), None)

    def end_handler(self, state: _State, calls: _Calls, end: End | Continue) -> _Next:
        left = state._replace(threads=(NULL, *calls.lasting), end=end)
        if not state.is_cancelled:
            yield left
            if self.has_lost_its_last_step(state):
                yield from self.stop(state, calls, Raised(DIVERGED, "old"))
            return

        pending = [leaf for _, leaf in calls.all if isinstance(leaf, (Step, Wait, Rollback, Stuck))]
        is_awaited = any(isinstance(leaf, Wait) or not leaf.is_aborted for leaf in pending)
        may_succeed = isinstance(end, Returned) and not state.follow_ups and not is_awaited
        if may_succeed:
            yield left
        # A call that goes on after the handler has cancelled it may count as pending.
        if pending or not may_succeed:
            yield left._replace(end=CANCELLED)

    def has_lost_its_last_step(self, state: _State) -> bool:
        """Returns whether release 2 has removed the only step that the job recorded. A run that records nothing then stops."""
        if not (self.deploy_removes_step and state.is_first_round and state.day >= DEPLOY_DAY):
            return False
        return {name for name, _ in state.effects} - set(self.program.spawned_steps()) == {"old"}

    def end_round(self, state: _State, end: Returned | Continue) -> _State | Outcome:
        state = state.with_effects(*state.follow_ups)
        if isinstance(end, Returned):
            return state.outcome(end)
        return self.run(state._replace(end=None, due=(), follow_ups=frozenset(), is_first_round=False), (end.next_round,))

    def compensate(self, state: _State, calls: _Calls) -> _Next:
        """Runs the due undos one at a time, and then ends the rollback or the cancelled job."""
        if not state.due:
            yield from self.end_rollback(state, calls) if calls.is_undoing else [state.outcome(CANCELLED)]
            return

        undo = state.undo or state.due[-1]
        if not undo.is_running:
            if undo.due <= state.day:
                state, undo = _begin_attempt(state, undo)
                yield state._replace(undo=undo, undos=state.undos if undo.name in state.undos else (*state.undos, undo.name))
        elif _is_held(undo, state):
            return
        elif undo.delays:
            yield state._replace(undo=_retried(undo, state.day))
        elif isinstance(undo.end, Raised):
            yield from self.quarantine(state._replace(undo=None), Raised(UNDO_FAILED, undo.name.partition(":")[2]))
        else:
            yield state._replace(undo=None, due=state.due[:-1])

    def end_rollback(self, state: _State, calls: _Calls) -> _Next:
        """Makes the other calls raise, also those that the handler makes in response. The rollback returns once the handler is at rest."""
        if overtaken := [(path, leaf) for path, leaf in calls.all if isinstance(leaf, (Step, Wait, Stuck))]:
            threads = state.threads
            for path, leaf in overtaken:
                threads = put(threads, path, Ready(ABORTED if leaf == Stuck(is_aborted=True) else ROLLED_BACK))
            yield self.run(state, threads)
        elif all(isinstance(leaf, Rollback) for _, leaf in calls.all):
            for path, leaf in calls.all:
                if isinstance(leaf, Rollback) and leaf.phase == "undoing":
                    yield self.resume(state, path, Ready(ABORTED if leaf.is_aborted else NULL))

    def quarantine(self, state: _State, error: Raised) -> _Next:
        if not self.is_cancelled_in_quarantine(state):
            yield state.outcome(error)
            return

        # A step with an undo that the failure has left in its backoff goes on with all its attempts.
        threads = state.threads
        for path, leaf in leaves(threads):
            if isinstance(leaf, Step) and leaf.undo and leaf.has_begun and leaf.has_retries:
                fields = self.program.step(leaf.name)
                delays = Compiler(self.program, self.language).step(fields, leaf.name).delays if fields.get("fail") else leaf.delays
                threads = put(threads, path, replace(leaf, delays=delays, due=0))
        yield from self.cancel(state._replace(threads=threads))

    def is_cancelled_in_quarantine(self, state: _State) -> bool:
        return not state.is_cancelled and (state.is_cancel_near or self.program.cancel == Cancel("quarantine"))

    def cancel(self, state: _State) -> Iterator[_State]:
        state = state._replace(cancelled_on=state.day)
        # A handler that has returned before the cancel may still wait for a step with an undo.
        if state.end is None or (isinstance(state.end, Returned) and not state.follow_ups):
            yield state
        if state.end is not None:
            yield state._replace(end=CANCELLED)

    def rest(self, state: _State, calls: _Calls) -> _Next:
        """Leaves a cancelled handler that can never move again. Or else moves on to the next day with an event, or to the cancel."""
        if state.is_cancelled and state.end is None and not calls.lasting:
            yield state._replace(threads=(NULL,), end=CANCELLED)
            return

        day, cancel = min(self.dates(state, calls)), self.program.cancel
        if cancel and cancel.at == "day" and cancel.day < day and not state.is_cancelled:
            woken = list(self.cancel(state._replace(day=cancel.day)))
        else:
            woken = [state._replace(day=day)]

        for each in woken:
            if self.deploy_adds_step and each.is_first_round and each.day >= DEPLOY_DAY:
                yield from map(each.outcome, self.errors_of_new_step(each, calls))
            else:
                yield each

    def errors_of_new_step(self, state: _State, calls: _Calls) -> Iterator[Raised]:
        """Release 2 has a new step at the handler's start. It never begins, so a cancelled handler declares no undo."""
        is_cancelled = state.is_cancelled or self.is_cancelled_in_quarantine(state)
        if is_cancelled and not state.due and not calls.has_lasting_step:
            yield CANCELLED
            return

        yield Raised(UNDO_MISSING) if is_cancelled else Raised(DIVERGED, "new")
        # The run has not reached a rollback either.
        if state.has_rolled_back:
            yield Raised(DIVERGED, "rollback")

    def dates(self, state: _State, calls: _Calls) -> Iterator[int]:
        if state.undo:
            yield state.undo.due
        yield from (leaf.due for _, leaf in calls.all if isinstance(leaf, Step) and _may_run(leaf, state, calls))

        for wait in calls.waits if calls.allows_new_work else ():
            yield from (day for day, _ in wait.on)
            if event := self.first_event(state, wait):
                yield event.day


def _may_run(step: Step, state: _State, calls: _Calls) -> bool:
    if not step.has_begun:
        return calls.allows_new_work
    return step.undo is not None or not (state.is_cancelled or calls.is_undoing)


def _begin_attempt(state: _State, step: Step) -> tuple[_State, Step]:
    if step.cancel_point in ("running", "inside"):
        state = state._replace(is_cancel_near=True)
    return state.with_effects(step.name), replace(step, has_begun=True, is_running=True)


def _is_held(step: Step, state: _State) -> bool:
    return step.cancel_point in ("running", "inside") and not state.is_cancelled


def _retried(step: Step, day: int) -> Step:
    return replace(step, is_running=False, due=day + step.delays[0], delays=step.delays[1:])
