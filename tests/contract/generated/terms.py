"""A program as a term, and the rules of the languages: what the code does between two events."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any, Literal, NamedTuple

from generated.program import DAY, UNDO, Cancel, Op, Program, spawned_step, undo_of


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
    source: str = ""


type End = Returned | Raised
# The end of a branch that the handler has cancelled.
ABORTED = Raised("Aborted")


@dataclass(frozen=True)
class Step:
    name: str
    end: End
    undo: Step | None = None
    # Whether an attempt fails and is retried, the days between the attempts that remain, and the day from which the next may begin.
    has_retries: bool = False
    delays: tuple[int, ...] = ()
    due: int = 0
    has_begun: bool = False
    is_running: bool = False
    # The handler has cancelled or dropped the call.
    is_aborted: bool = False
    # The job is cancelled while the step's code runs, or at its crash in that place.
    cancel_point: Literal["running", "inside", "after"] | None = None


@dataclass(frozen=True)
class Wait:
    """Ends `on` a day, `after` a number of days from its start, or with an event."""

    kind: Literal["sleep", "signal", "gather", "receive", "select"]
    name: str
    on: tuple[tuple[int, End], ...] = ()
    after: tuple[tuple[int, End], ...] = ()
    channels: tuple[str, ...] = ()
    signals: tuple[str, ...] = ()


@dataclass(frozen=True)
class Rollback:
    phase: Literal["new", "called", "undoing"] = "new"
    is_aborted: bool = False


@dataclass(frozen=True)
class Stuck:
    """A call that gets no outcome of its own."""

    is_aborted: bool = False


@dataclass(frozen=True)
class Ready:
    """Code that goes on by itself. A run that is frozen at a crash does so only after the cancel."""

    end: End
    is_frozen: bool = False


@dataclass(frozen=True)
class FollowUp:
    step: str


@dataclass(frozen=True)
class Continue:
    next_round: Term


@dataclass(frozen=True)
class Sequence:
    """Runs its one branch, then the `rest`. Its result is the `template` filled with theirs."""

    branches: tuple[Term, ...]
    rest: tuple[Term, ...]
    template: str
    results: tuple[str, ...] = ()


@dataclass(frozen=True)
class Parallel:
    """Runs its branches. Each that ends makes way for the first of the `queued` ones."""

    branches: tuple[Term, ...]
    on_error: Literal["raise", "raise_last", "settle"]
    queued: tuple[Term, ...] = ()
    workers: int = 0
    is_aborted: bool = False


@dataclass(frozen=True)
class Race:
    branches: tuple[Term, ...]
    sequels: tuple[Term, ...]
    cancels: bool
    peeks: bool


@dataclass(frozen=True)
class Except:
    """Catches the class `error`. With `all`, it also catches the cancellation of its branch."""

    branches: tuple[Term, ...]
    error: str
    handler: Term
    raises_again: bool = False


@dataclass(frozen=True)
class Finally:
    branches: tuple[Term, ...]
    clause: Term


Leaf = Step | Wait | Rollback | Stuck | Ready | FollowUp | Continue
Compound = Sequence | Parallel | Race | Except | Finally
type Term = End | Leaf | Compound
type Threads = tuple[Term, ...]
# The place of a term in the threads, then in the branches of that thread, and so on.
type Path = tuple[int, ...]


def returned(value: Any) -> Returned:
    return Returned(json.dumps(value, separators=(",", ":"), sort_keys=True))


NULL = returned(None)


def has_ended(term: Term) -> bool:
    return isinstance(term, (Returned, Raised))


def outlives_its_caller(term: Term) -> bool:
    """Returns whether the term is a step with an undo or a rollback, and has begun."""
    if isinstance(term, Step):
        return term.has_begun and term.undo is not None
    return isinstance(term, Rollback) and term.phase != "new"


def leaves(terms: Threads, path: Path = ()) -> Iterator[tuple[Path, Leaf]]:
    """Yields the places at which the terms are blocked."""
    for place, term in enumerate(terms):
        if isinstance(term, Compound):
            yield from leaves(term.branches, (*path, place))
        elif isinstance(term, Leaf):
            yield (*path, place), term


def put(terms: Threads, path: Path, term: Term) -> Threads:
    place, outer = path[0], terms[path[0]]
    if len(path) > 1:
        assert isinstance(outer, Compound)
        term = replace(outer, branches=put(outer.branches, path[1:], term))
    return (*terms[:place], term, *terms[place + 1 :])


class Compiler(NamedTuple):
    """Turns operations into terms. An `ending` is the text that the loops around an operation add to its names."""

    program: Program
    language: Language

    def term(self, op: Op | None, ending: str = "") -> Term:
        match op:
            case None:
                return NULL
            case {"run": name}:
                return self.step(op, name + ending)
            case {"submit": _}:
                return Step(spawned_step(op), NULL)
            case {"follow": _}:
                return FollowUp(spawned_step(op))
            case {"continue": ops}:
                return Continue(self.term({"do": ops}))
            case {"rollback": _}:
                return Rollback()
            case {"pause": _}:
                return Ready(NULL)
            case {"limit": inner} | {"event": inner}:
                return self.term(inner, ending)
            case {"release": releases}:
                return self.term(releases.get("1"), ending)
            case {"sleep": name}:
                return Wait("sleep", name + ending, after=((op["seconds"] // DAY, NULL),))
            case {"signal": name}:
                return Wait("signal", name + ending, after=_timeout(op, name + ending), signals=(op.get("of", name + ending),))
            case {"receive": name}:
                return Wait("receive", name + ending, after=_timeout(op, name + ending), channels=(op["of"],))
            case {"select": name}:
                timeout = _timeout({**op, "default": None}, name + ending)
                return Wait("select", name + ending, after=timeout, channels=tuple(op["channels"]), signals=tuple(op["signals"]))
            case {"gather": name}:
                return _gather(op, name + ending)
            case _:
                return self.compound(op, ending)

    def compound(self, op: Op, ending: str) -> Term:
        def terms(ops: list[Op]) -> Threads:
            return tuple(self.term(each, ending) for each in ops)

        match op:
            case {"do": ops}:
                return _list(terms(ops))
            case {"loop": rounds}:
                return _list(tuple(self.term(op["body"], f"{ending}-{round}") for round in range(rounds)))
            case {"parallel": ops}:
                return Parallel(terms(ops), "raise_last" if self.language.waits_for_all_branches else "raise")
            case {"settle": ops}:
                return Parallel(terms(ops), "settle")
            case {"queue": ops}:
                return Parallel((), "raise_last", queued=terms(ops), workers=op["workers"])
            case {"race": ops}:
                return Race(terms(ops), terms(op["then"]), op["cancel"], op.get("peek", False))
            case {"swallow": inner}:
                return Except((self.term(inner, ending),), "all", self.term(op.get("then"), ending))

        term = self.term(op["try"], ending)
        if "except" in op:
            term = Except((term,), op["except"], self.term(op["then"], ending), op["raise"])
        return Finally((term,), self.term(op["finally"], ending)) if "finally" in op else term

    def step(self, op: Op, name: str) -> Step:
        error = "Broken" if op.get("fail") else "Declined" if op.get("decline") else None
        end = Raised(error, name) if error else returned("type" in op or op.get("pages") or op.get("value"))
        undo = self.step(undo_of(op), UNDO + name) if "undo" in op else None

        failures = self.program.failures(op)
        backoff = op["backoff"] // DAY if "backoff" in op else self.program.backoff_days
        step = Step(name, end, undo, has_retries=failures > 0, delays=(backoff,) * failures if backoff else ())

        if self.program.cancel == Cancel("step", step=name):
            return replace(step, cancel_point="running")
        if self.program.cancel == Cancel("crash", step=name):
            return replace(step, cancel_point=op["crash"])
        return step


def _timeout(op: Op, name: str) -> tuple[tuple[int, End], ...]:
    if "seconds" not in op:
        return ()
    return ((op["seconds"] // DAY, returned(op["default"]) if "default" in op else Raised("WaitTimedOut", name)),)


def _gather(op: Op, name: str) -> Wait:
    """Each child has steps and sleeps, and only its last step may fail."""
    children = [child["payload"]["ops"] for child in op["children"]]
    days = max(sum(each.get("seconds", 0) for each in ops) for ops in children) // DAY
    if any(ops[-1]["decline"] for ops in children) and not op["allow_failures"]:
        end: End = Raised("ChildFailed", name)
    else:
        end = returned([{"error": "declined"} if ops[-1]["decline"] else [each.get("value") for each in ops] for ops in children])
    return Wait("gather", name, after=((days, end), *_timeout(op, name)))


def _list(terms: Threads) -> Sequence:
    return _sequence("[" + ",".join("{}" for _ in terms) + "]", *terms)


def _sequence(template: str, first: Term, *rest: Term) -> Sequence:
    return Sequence((first,), rest, template)


class Reducer:
    """Runs the code between two events, until each branch is blocked."""

    def __init__(self, language: Language, day: int) -> None:
        self.language, self.day = language, day
        self.detached: list[Term] = []

    def threads(self, threads: Threads) -> Threads:
        main, *others = (self.reduce(thread) for thread in threads)
        while self.detached:
            others.append(self.reduce(self.detached.pop()))

        others = [other for other in others if not has_ended(other)]
        # The order of the others means nothing, so any fixed one lets equal states meet.
        return (main, *(sorted(others, key=hash) if len(others) > 1 else others))

    def reduce(self, term: Term) -> Term:
        if isinstance(term, Wait) and term.after:
            return replace(term, on=tuple((self.day + days, end) for days, end in term.after), after=())
        if not isinstance(term, Compound):
            return term

        branches = tuple(map(self.reduce, term.branches))
        if any(new is not old for new, old in zip(branches, term.branches, strict=True)):
            term = replace(term, branches=branches)

        ends = [branch for branch in branches if isinstance(branch, (Returned, Raised))]
        if isinstance(term, Parallel):
            return self.join(term, ends)
        return self.reduce(self.resume(term, ends[0])) if ends else term

    def join(self, term: Parallel, ends: list[End]) -> Term:
        running = len(term.branches) - len(ends)
        if term.queued and running < term.workers:
            return self.reduce(replace(term, branches=(*term.branches, term.queued[0]), queued=term.queued[1:]))

        errors = [end for end in ends if isinstance(end, Raised) and term.on_error != "settle"]
        if running and not (errors and term.on_error == "raise"):
            return term

        self.detached += term.branches
        if errors or term.is_aborted:
            return errors[0] if errors else ABORTED
        return Returned("[" + ",".join(end.json if isinstance(end, Returned) else '"rejected"' for end in ends) + "]")

    def resume(self, term: Sequence | Race | Except | Finally, end: End) -> Term:
        if isinstance(term, Finally):
            return _sequence("{1}", term.clause, end)
        if isinstance(term, Except):
            return _catch(term, end) if isinstance(end, Raised) else end
        if isinstance(term, Race):
            self.leave(term)
            place = term.branches.index(end)
            return _sequence(f"[{place},{{}},{{}}]", NULL if term.peeks else end, term.sequels[place])
        if isinstance(end, Raised):
            return end

        results = (*term.results, end.json)
        return Sequence(term.rest[:1], term.rest[1:], term.template, results) if term.rest else Returned(term.template.format(*results))

    def leave(self, race: Race) -> None:
        if self.language.drops_losers:
            self.detached += [self.abort(leaf) for _, leaf in leaves(race.branches)]
            return

        for branch in race.branches:
            takes_abort_signal = self.language.aborts_losers and isinstance(branch, Wait) and branch.kind in ("gather", "receive")
            is_aborted = race.cancels and (self.language.cancels_losers or takes_abort_signal)
            self.detached.append(self.abort(branch) if is_aborted else branch)

    def abort(self, term: Term) -> Term:
        """Raises an error that only `finally` and a catch-all see, wherever the term is blocked."""
        if isinstance(term, (Step, Rollback)) and outlives_its_caller(term):
            return replace(term, is_aborted=True)
        if isinstance(term, Race):
            self.leave(term)
        if isinstance(term, Leaf | Race):
            return ABORTED
        if isinstance(term, Parallel):
            term = replace(term, is_aborted=True)
        return replace(term, branches=tuple(map(self.abort, term.branches))) if isinstance(term, Compound) else term


def _catch(clause: Except, end: Raised) -> Term:
    if clause.error == "all":
        return _sequence('"swallowed"', clause.handler)
    if end == ABORTED or clause.error not in (end.error, "any"):
        return end
    return _sequence('{{"caught":"' + end.error + '","then":{}}}', clause.handler, *([end] if clause.raises_again else []))
