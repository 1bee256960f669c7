"""Finds every outcome that a program could have in one process that never crashes. It knows nothing of records, replays or the libraries.

A program is a term, which is rewritten one event at a time. Time passes in days. Steps and pauses take no time, the events of one day
happen in any order, and the next day begins when none is left. A failure that is retried on the same day is no event.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from generated.program import DAY, DEPLOY_DAY, Op, Program, message_value, submitted_step


class Language(NamedTuple):
    """How the constructs of a subject differ, as in ../README.md."""

    waits_for_all_branches: bool = False
    cancels_losers: bool = False
    drops_losers: bool = False
    aborts_losers: bool = False


LANGUAGES = {
    "asyncio": Language(cancels_losers=True),
    "node": Language(aborts_losers=True),
    "threads": Language(waits_for_all_branches=True),
    "rust": Language(waits_for_all_branches=True, drops_losers=True),
}


@dataclass(frozen=True)
class Returned:
    json: str


@dataclass(frozen=True)
class Raised:
    error: str
    source: str


End = Returned | Raised
# The errors of a cancelled job and of a strict workflow whose path has changed.
CANCELLED, DIVERGED = "Cancelled", "Diverged"
# The end of a branch that the handler has cancelled.
ABORTED = Raised("Aborted", "")


class Outcome(NamedTuple):
    end: End
    day: int
    # Each step with each day on which its code has begun.
    effects: frozenset[tuple[str, int]]


@dataclass(frozen=True)
class Step:
    name: str
    end: End
    # The days between each failed attempt and the next, and the day from which the next may begin.
    delays: tuple[int, ...] = ()
    due: int = 0
    has_begun: bool = False


@dataclass(frozen=True)
class Wait:
    """Ends with one of the events that are due: `on` a day, or `after` a number of days from its start. Or it takes a message."""

    on: tuple[tuple[int, End], ...] = ()
    after: tuple[tuple[int, End], ...] = ()
    channel: str | None = None
    takes_abort_signal: bool = False


@dataclass(frozen=True)
class Sequence:
    """Runs its one branch, then the `rest`. Its result is the `template` filled with theirs."""

    branches: tuple[Term]
    rest: tuple[Term, ...]
    template: str
    results: tuple[str, ...] = ()


@dataclass(frozen=True)
class Parallel:
    branches: tuple[Term, ...]


@dataclass(frozen=True)
class Race:
    branches: tuple[Term, ...]
    sequels: tuple[Term, ...]
    cancels: bool


@dataclass(frozen=True)
class Except:
    branches: tuple[Term]
    error: str
    handler: Term
    raises_again: bool


@dataclass(frozen=True)
class Finally:
    branches: tuple[Term]
    cleanup: Term


Term = Returned | Raised | Step | Wait | Sequence | Parallel | Race | Except | Finally


def returned(value: Any) -> Returned:
    return Returned(json.dumps(value, separators=(",", ":"), sort_keys=True))


def outcomes(program: Program, language: Language) -> set[Outcome]:
    main = _Compiler(program, language).term({"do": program.ops}, "")
    first = _State(_Reducer(language, 0).threads((main,)), 0, cancel_day=program.cancel_day)

    found: set[Outcome] = set()
    open_states, seen = [first], {first}
    while open_states:
        state = open_states.pop()
        following = _after_one_event(state, program, language)
        if _has_ended(state.threads[0]):
            found.add(_with_deploy(program, state))
            if _has_lost_its_last_step(program, state):
                found.add(Outcome(Raised(DIVERGED, "old"), state.day, state.effects))
        elif not following:
            following = [_after_the_day(state, program)]

        open_states += set(following) - seen
        seen.update(following)
    return found


class _State(NamedTuple):
    # The main line first, and then the branches that nothing waits for any more.
    threads: tuple[Term, ...]
    day: int
    effects: frozenset[tuple[str, int]] = frozenset()
    # The values of the messages that were received.
    taken: frozenset[str] = frozenset()
    # The day of a cancel that is still to come.
    cancel_day: int | None = None
    # The first day on which the handler runs under release 2.
    deploy_day: int | None = None

    def next_messages(self, program: Program) -> dict[str, tuple[int, str]]:
        """Returns the day and the value of each channel's oldest message that was not received."""
        found: dict[str, tuple[int, str]] = {}
        for channel, days in program.messages.items():
            for index, day in enumerate(days):
                if (value := message_value(channel, index)) not in self.taken:
                    found.setdefault(channel, (day, value))
        return found


def _after_one_event(state: _State, program: Program, language: Language) -> list[_State]:
    following, messages = [], state.next_messages(program)
    for place, thread in enumerate(state.threads):
        for move in _moves(thread, state.day, messages):
            threads = _Reducer(language, state.day).threads(_put(state.threads, place, move.term))
            effects = state.effects | {(move.step, state.day)} if move.step else state.effects
            taken = state.taken | {move.message} if move.message else state.taken
            following.append(state._replace(threads=threads, effects=effects, taken=taken))

        # Threads affect each other only through messages. Without those, one order is enough until the end, which cuts each off anywhere.
        if following and not program.messages and not _has_ended(state.threads[0]):
            break
    return following


def _after_the_day(state: _State, program: Program) -> _State:
    """Moves on to the next day with an event, or to the cancel if that comes first."""
    messages = state.next_messages(program)
    day = min(due for thread in state.threads for due in _dates(thread, messages))
    if state.cancel_day is not None and state.cancel_day < day:
        day = state.cancel_day
        state = state._replace(threads=tuple(_interrupt(thread, day) for thread in state.threads), cancel_day=None)

    if state.deploy_day is None and day >= DEPLOY_DAY:
        state = state._replace(deploy_day=day)
    return state._replace(day=day)


def _interrupt(term: Term, day: int) -> Term:
    """Lets each call in which the term is blocked raise `Cancelled`."""
    if isinstance(term, (Step, Wait)):
        return Wait(on=((day, Raised(CANCELLED, "")),))
    if _has_ended(term):
        return term
    return replace(term, branches=tuple(_interrupt(branch, day) for branch in term.branches))


def _with_deploy(program: Program, state: _State) -> Outcome:
    """Adds the step that release 2 has put at the handler's start. It runs late, or stops a strict workflow."""
    has_new_step = any("2" in op["release"] for op in program.ops_with("release"))
    if not has_new_step or state.deploy_day is None:
        return Outcome(state.threads[0], state.day, state.effects)
    if program.option == "strict":
        earlier = frozenset((name, day) for name, day in state.effects if day < state.deploy_day)
        return Outcome(Raised(DIVERGED, "new"), state.deploy_day, earlier)
    return Outcome(state.threads[0], state.day, state.effects | {("new", state.deploy_day)})


def _has_lost_its_last_step(program: Program, state: _State) -> bool:
    """Returns whether release 2 has removed the only step that the job recorded. A run that records nothing then stops as `diverged`."""
    is_removed = any("2" not in op["release"] for op in program.ops_with("release"))
    submitted = {submitted_step(op) for op in program.ops_with("submit")}
    return is_removed and state.deploy_day is not None and {name for name, _ in state.effects} - submitted == {"old"}


class _Compiler(NamedTuple):
    program: Program
    language: Language

    def term(self, op: Op | None, ending: str) -> Term:
        if op is None:
            return returned(None)
        if "run" in op:
            return self.step(op, op["run"] + ending)
        if "submit" in op:
            return Step(submitted_step(op), returned(None))
        if "limit" in op:
            return self.term(op["limit"], ending)
        if "release" in op:
            return self.term(op["release"].get("1"), ending)
        if "pause" in op or "sleep" in op:
            return Wait(after=((op.get("seconds", 0) // DAY, returned(None)),))
        if "signal" in op:
            signal, days = op.get("of", op["signal"] + ending), self.program.signals
            arrival = ((days[signal], returned(signal)),) if signal in days else ()
            return Wait(arrival, _timeout(op, op["signal"] + ending))
        if "receive" in op:
            return Wait(after=_timeout(op, op["receive"] + ending), channel=op["of"], takes_abort_signal=True)
        if "gather" in op:
            return _gather(op, op["gather"] + ending)
        if "do" in op:
            return _list([self.term(each, ending) for each in op["do"]])
        if "loop" in op:
            return _list([self.term(op["body"], f"{ending}-{round}") for round in range(op["loop"])])
        if "parallel" in op:
            return Parallel(tuple(self.term(each, ending) for each in op["parallel"]))
        if "race" in op:
            branches, sequels = (tuple(self.term(each, ending) for each in op[field]) for field in ("race", "then"))
            return Race(branches, sequels, op["cancel"])
        term = self.term(op["try"], ending)
        if "except" in op:
            term = Except((term,), op["except"], self.term(op["then"], ending), op["raise"])
        return Finally((term,), self.term(op["finally"], ending)) if "finally" in op else term

    def step(self, op: Op, name: str) -> Step:
        error = "Broken" if op.get("fail") else "Declined" if op.get("decline") else None
        end = Raised(error, name) if error else returned("type" in op or op.get("pages") or op["value"])

        backoff = op["backoff"] // DAY if "backoff" in op else self.program.backoff_days
        return Step(name, end, (backoff,) * self.program.failures(op) if backoff else ())


def _timeout(op: Op, name: str) -> tuple[tuple[int, End], ...]:
    if "seconds" not in op:
        return ()
    return ((op["seconds"] // DAY, returned(op["default"]) if "default" in op else Raised("WaitTimedOut", name)),)


def _gather(op: Op, name: str) -> Wait:
    """Each child may sleep, and then has one step."""
    children = [child["payload"]["ops"] for child in op["children"]]
    days = max(sum(each.get("seconds", 0) for each in ops) for ops in children) // DAY
    if any(ops[-1]["decline"] for ops in children) and not op["allow_failures"]:
        end: End = Raised("ChildFailed", name)
    else:
        end = returned([{"error": "declined"} if ops[-1]["decline"] else [each.get("value") for each in ops] for ops in children])
    return Wait(after=((days, end), *_timeout(op, name)), takes_abort_signal=True)


def _list(terms: list[Term]) -> Sequence:
    return _sequence("[" + ",".join("{}" for _ in terms) + "]", *terms)


def _sequence(template: str, first: Term, *rest: Term) -> Sequence:
    return Sequence((first,), rest, template)


def _catches(clause: str, end: Raised) -> bool:
    return clause == end.error or (clause == "any" and end.error not in (CANCELLED, ABORTED.error))


def _has_ended(term: Term) -> bool:
    return isinstance(term, (Returned, Raised))


def _dates(term: Term, messages: dict[str, tuple[int, str]]) -> Iterator[int]:
    if isinstance(term, Step):
        yield term.due
    if isinstance(term, Wait):
        yield from (due for due, _ in term.on)
        if term.channel in messages:
            yield messages[term.channel][0]
    for branch in getattr(term, "branches", ()):
        yield from _dates(branch, messages)


class _Move(NamedTuple):
    """A term after an event, with the step that the event has begun or the message that it has taken."""

    term: Term
    step: str | None = None
    message: str | None = None


def _moves(term: Term, day: int, messages: dict[str, tuple[int, str]]) -> Iterator[_Move]:
    """Yields each event that can happen today."""
    if isinstance(term, Step):
        if term.has_begun:
            yield _Move(replace(term, has_begun=False, due=day + term.delays[0], delays=term.delays[1:]) if term.delays else term.end)
        elif term.due <= day:
            yield _Move(replace(term, has_begun=True), step=term.name)
    elif isinstance(term, Wait):
        yield from (_Move(end) for due, end in term.on if due <= day)
        if term.channel in messages and messages[term.channel][0] <= day:
            _, value = messages[term.channel]
            yield _Move(returned(value), message=value)
    elif not _has_ended(term):
        for place, branch in enumerate(term.branches):
            for move in _moves(branch, day, messages):
                yield move._replace(term=replace(term, branches=_put(term.branches, place, move.term)))


def _put(terms: tuple[Term, ...], place: int, term: Term) -> tuple[Term, ...]:
    return (*terms[:place], term, *terms[place + 1 :])


class _Reducer:
    """Runs the code between two events, until each branch is blocked in a step or a wait."""

    def __init__(self, language: Language, day: int) -> None:
        self.language, self.day = language, day
        self.detached: list[Term] = []

    def threads(self, threads: tuple[Term, ...]) -> tuple[Term, ...]:
        main, *others = (self.reduce(thread) for thread in threads)
        while self.detached:
            others.append(self.reduce(self.detached.pop()))
        # The order of the others means nothing, so any fixed one lets equal states meet.
        return (main, *sorted((other for other in others if not _has_ended(other)), key=hash))

    def reduce(self, term: Term) -> Term:
        if isinstance(term, Wait) and term.after:
            return replace(term, on=(*term.on, *((self.day + days, end) for days, end in term.after)), after=())
        if not hasattr(term, "branches"):
            return term
        term = replace(term, branches=tuple(map(self.reduce, term.branches)))
        ends = [branch for branch in term.branches if _has_ended(branch)]
        if not ends:
            return term
        if isinstance(term, Parallel):
            return self.join(term, ends)
        return self.reduce(self.resume(term, ends[0]))

    def join(self, term: Parallel, ends: list[End]) -> Term:
        errors = [end for end in ends if isinstance(end, Raised)]
        if len(ends) < len(term.branches) and (not errors or self.language.waits_for_all_branches):
            return term
        self.detached += term.branches
        return errors[0] if errors else Returned("[" + ",".join(end.json for end in ends) + "]")

    def resume(self, term: Sequence | Race | Except | Finally, end: End) -> Term:
        if isinstance(term, Finally):
            return _sequence("{1}", term.cleanup, end)
        if isinstance(term, Except):
            if isinstance(end, Returned) or not _catches(term.error, end):
                return end
            return _sequence('{{"caught":"' + end.error + '","then":{}}}', term.handler, *([end] if term.raises_again else []))
        if isinstance(term, Race):
            self.leave(term)
            place = term.branches.index(end)
            return _sequence(f"[{place},{{}},{{}}]", end, term.sequels[place])
        if isinstance(end, Raised):
            return end
        results = (*term.results, end.json)
        return Sequence(term.rest[:1], term.rest[1:], term.template, results) if term.rest else Returned(term.template.format(*results))

    def leave(self, race: Race) -> None:
        if self.language.drops_losers:
            return
        for branch in race.branches:
            is_aborted = self.language.aborts_losers and isinstance(branch, Wait) and branch.takes_abort_signal
            is_cancelled = race.cancels and (self.language.cancels_losers or is_aborted)
            self.detached.append(self.cancel(branch) if is_cancelled else branch)

    def cancel(self, term: Term) -> Term:
        """Raises an error that only `finally` sees, wherever the term is blocked."""
        if _has_ended(term):
            return term
        if isinstance(term, Race):
            self.leave(term)
        if isinstance(term, (Step, Wait, Race)):
            return ABORTED
        return replace(term, branches=tuple(map(self.cancel, term.branches)))
