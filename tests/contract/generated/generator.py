"""Writes a small workflow for each seed, from the operations that ../README.md defines.

The programs keep the one rule for users: their path depends only on what steps and waits give them. No record says when a pause has
ended, so none may decide a race. In a race, each is followed by a call that leaves a record, which taking an early signal or a
place in the limiter's queue does not.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import Any

from generated.program import DAY, Op, Program, walk

# Two failures and two crashes leave each step an attempt that counts. A third crash in a row would quarantine the job.
ERRORS_MAX, CRASHES_MAX = 2, 2
TYPES = ("number", "time", "bytes", "set", "map")
# The share of programs that may use each feature. A program with few features shows best which one is at fault.
FEATURES = {
    "messages": 0.35,
    "submissions": 0.3,
    "checkpoints": 0.2,
    "limiter": 0.12,
    "step_backoff": 0.3,
    "job_backoff": 0.15,
    "deploy": 0.2,
    "cleanup": 0.25,
    "strict": 0.2,
}


def generate(seed: int, *, has_races: bool = True) -> Program:
    return _Writer(seed, has_races).program()


class _Writer:
    """Each method takes the endings that the loops around it give to names, and how many steps and waits it may use."""

    def __init__(self, seed: int, has_races: bool) -> None:
        self.seed, self.random, self.has_races = seed, Random(seed), has_races
        self.features = {name for name, share in FEATURES.items() if self.chance(share)}
        if self.features & {"cleanup", "limiter"}:
            self.features.discard("strict")

        self.names = self.open_races = self.open_branches = 0
        self.signals: dict[str, int] = {}
        self.messages: dict[str, list[int]] = {}
        self.steps: list[tuple[Op, int]] = []
        self.limited_steps: list[Op] = []
        self.is_concurrent = False

    def program(self) -> Program:
        ops = [self.deploy()] if "deploy" in self.features else []
        for size in self.split(self.random.randint(3, 9), self.random.randint(1, 3)):
            ops.append(self.op([""], size))
            # A suspension makes the next run replay all that came before.
            if self.chance(0.7 if self.features & {"deploy", "cleanup"} else 0.4):
                ops.append({"sleep": self.name("nap"), "seconds": self.days() if "deploy" in self.features else DAY})
            elif self.may_pause(0.2):
                ops.append(self.pause())

        has_cleanup = "cleanup" in self.features
        if has_cleanup and self.chance(0.6):
            ops = [{"try": {"do": ops}, "finally": self.op([""], self.random.randint(1, 2), 0)}]

        self.add_failures()
        self.add_crashes()
        return Program(
            self.seed,
            ops,
            self.signals,
            {channel: sorted(days) for channel, days in self.messages.items()},
            option=next((name for name in ("cleanup", "strict") if name in self.features), None),
            cancel_day=self.choose({0: 3, 1: 2, 2: 1}) if has_cleanup else None,
            **({"max_attempts": ERRORS_MAX + 1, "backoff_days": 1} if "job_backoff" in self.features else {}),
        )

    def deploy(self) -> Op:
        """Returns the handler's first step, which release 2 renames, removes or adds."""
        steps = {"1": {"run": "old", "value": None}, "2": {"run": "new", "value": None}}
        return {"release": {release: steps[release] for release in self.random.choice(["12", "12", "1", "2"])}}

    def op(self, endings: list[str], size: int, risk: float = 0.05) -> Op:
        """`risk` is the chance that a step or a wait ends with an error."""
        if size == 1:
            calls = {
                self.step: 6,
                self.sleep: 1.5,
                self.signal: 2,
                self.gather: 1,
                self.receive: 5 * ("messages" in self.features),
                self.submission: 3 * ("submissions" in self.features and endings == [""]),
                self.paged_step: 5 * ("checkpoints" in self.features),
                self.limited_step: 5 * ("limiter" in self.features),
            }
            call = self.choose(calls)(endings, risk)
            has_pause = self.may_pause(0.15) and not (call.keys() & {"signal", "limit"} and self.open_races)
            return {"do": [self.pause(), call]} if has_pause else call
        shapes = {self.sequence: 2, self.attempt: 3, self.parallel: 2, self.race: 3 * self.has_races, self.loop: 1 / len(endings)}
        return self.choose(shapes)(endings, size, risk)

    def sequence(self, endings: list[str], size: int, risk: float) -> Op:
        return {"do": [self.op(endings, each, risk) for each in self.split(size, self.random.randint(2, 3))]}

    def loop(self, endings: list[str], size: int, risk: float) -> Op:
        rounds = 3 if size == 3 else 2
        inner = [f"{ending}-{round}" for ending in endings for round in range(rounds)]
        return {"loop": rounds, "body": self.op(inner, size // rounds, risk)}

    def parallel(self, endings: list[str], size: int, risk: float) -> Op:
        return {"parallel": self.branches(endings, size, risk)}

    def race(self, endings: list[str], size: int, risk: float) -> Op:
        self.open_races += 1
        branches = self.branches(endings, min(size, 5), risk)
        self.open_races -= 1
        if self.chance(0.25):
            branches.insert(self.random.randint(0, len(branches)), {"signal": self.name("never")})
        # A step for each winner shows in the effects if two runs have chosen differently.
        return {"race": branches, "then": [self.step(endings, 0) for _ in branches], "cancel": self.chance(0.5)}

    def branches(self, endings: list[str], size: int, risk: float) -> list[Op]:
        self.is_concurrent = True
        self.open_branches += 1
        branches = [self.op(endings, each, risk) for each in self.split(size, self.random.randint(2, 3))]
        self.open_branches -= 1
        return branches

    def attempt(self, endings: list[str], size: int, risk: float) -> Op:
        body = self.random.randint((size + 1) // 2, size - 1)
        op = {"try": self.op(endings, body, 0.45)}
        clauses = self.choose({("then",): 3, ("finally",): 1, ("then", "finally"): 1.5})
        for clause in clauses:
            op[clause] = self.op(endings, max((size - body) // len(clauses), 1), risk)
        if "then" in op:
            raised = sorted(set(_errors(op["try"]))) + ["Cancelled"] * ("cleanup" in self.features)
            op["except"] = self.random.choice(raised) if raised and self.chance(0.6) else "any"
            op["raise"] = self.chance(0.2)
        return op

    def step(self, endings: list[str], risk: float) -> Op:
        name = self.name("step")
        op: Op = {"run": name, "type": self.random.choice(TYPES)} if self.chance(0.1) else {"run": name, "value": self.names}
        if self.chance(risk):
            op["decline" if self.chance(0.7) else "fail"] = True
        if self.chance(0.4):
            op["millis"] = self.random.choice([5, 20, 60])
        self.steps.append((op, len(endings)))
        return op

    def paged_step(self, endings: list[str], risk: float) -> Op:
        op: Op = {"run": self.name("step"), "pages": self.random.randint(2, 4)}
        if self.chance(0.5):
            op["stop_at"] = self.random.randrange(op["pages"])
        self.steps.append((op, len(endings)))
        return op

    def limited_step(self, endings: list[str], risk: float) -> Op:
        self.limited_steps.append(self.step(endings, risk))
        return {"limit": self.limited_steps[-1]}

    def submission(self, endings: list[str], risk: float) -> Op:
        name = self.name("sent")
        # Submissions of one kind are told apart by their order, which concurrent branches do not have.
        kind = name if self.open_branches else "workflow"
        return {"submit": kind, "payload": {"ops": [{"run": f"{name}.{self.seed}", "value": None}]}}

    def receive(self, endings: list[str], risk: float) -> Op:
        """Adds a message for each round, so that no receive waits forever, whichever takes a message first."""
        op: Op = {"receive": self.name("receive"), "of": self.choose({"review": 3, "bids": 1})}
        self.messages.setdefault(op["of"], []).extend(self.random.randint(0, 4) for _ in endings)
        if self.chance(0.4):
            op["seconds"] = self.days()
        if "seconds" in op and not self.chance(risk):
            op["default"] = "late"
        return op

    def sleep(self, endings: list[str], risk: float) -> Op:
        return {"sleep": self.name("sleep"), "seconds": self.days()}

    def signal(self, endings: list[str], risk: float) -> Op:
        op: Op = {"signal": self.name("signal")}
        if self.chance(0.3):
            op["of"] = self.random.choice(["approved", "paid"])
        for name in [op["of"]] if "of" in op else [op["signal"] + ending for ending in endings]:
            if self.chance(0.75):
                self.signals.setdefault(name, self.random.randint(0, 4))
            else:
                op["seconds"] = self.days()
        if self.chance(0.4):
            op["seconds"] = self.days()
        if "seconds" in op and not self.chance(risk):
            op["default"] = "late"
        return op

    def gather(self, endings: list[str], risk: float) -> Op:
        op: Op = {"gather": self.name("gather"), "children": [], "allow_failures": not self.chance(risk) and self.chance(0.5)}
        for place in range(self.random.randint(1, 3)):
            ops = [{"sleep": "wait", "seconds": self.days()}] if self.chance(0.25) else []
            ops.append({"run": "work", "value": place, "decline": self.chance(0.4 if op["allow_failures"] else risk)})
            op["children"].append({"kind": "workflow", "payload": {"ops": ops}})
        if self.chance(risk):
            op["seconds"] = self.days()
        return op

    def add_failures(self) -> None:
        """Adds failures that a retry mends, and the steps' own options for retries."""
        has_backoff = bool(self.features & {"step_backoff", "job_backoff"})
        errors = ERRORS_MAX * (1 + has_backoff)
        for op, rounds in self.random.sample(self.steps, len(self.steps)):
            if rounds <= errors and "pages" not in op and self.chance(0.6 if has_backoff else 0.3):
                op["errors"] = self.random.randint(1, min(errors // rounds, ERRORS_MAX))
                errors -= op["errors"] * rounds
            if "step_backoff" in self.features and op.keys() & {"errors", "fail", "stop_at"}:
                op["backoff"] = self.choose({0: 1, 1: 3, 2: 1}) * DAY
                op["max_attempts"] = self.random.randint(1, 3) if op.get("fail") else op.get("errors", 1) + self.random.randint(1, 2)

        # A step that kept the limiter through a backoff of days would stop all other jobs.
        for op in self.limited_steps:
            if has_backoff:
                op["backoff"] = 0

    def add_crashes(self) -> None:
        # A frozen run would keep the limiter, and the job's backoff would delay the next delivery.
        if self.limited_steps or "job_backoff" in self.features:
            return

        # An attempt that a crash cuts short counts towards `errors`, which would change the days of the remaining ones.
        delayed = [op for op, _ in self.steps if op.get("backoff") and not op.get("fail")]
        if delayed and self.is_concurrent:
            return

        crashes = CRASHES_MAX
        for op, rounds in self.random.sample(self.steps, len(self.steps)):
            if rounds <= crashes and self.chance(0.5):
                op["crash"] = self.random.choice(["before", "after"] if op in delayed else ["before", "inside", "after"])
                crashes -= rounds

    def may_pause(self, probability: float) -> bool:
        """A strict workflow may stop if its branches do I/O outside steps."""
        return self.chance(probability) and not ("strict" in self.features and self.is_concurrent)

    def pause(self) -> Op:
        return {"pause": self.random.choice([1, 10, 40])}

    def name(self, word: str) -> str:
        self.names += 1
        return f"{word}{self.names}"

    def days(self) -> int:
        return self.choose({1: 3, 2: 2, 3: 1}) * DAY

    def split(self, size: int, count: int) -> list[int]:
        cuts = sorted(self.random.sample(range(1, size), min(count, size) - 1))
        return [end - start for start, end in zip([0, *cuts], [*cuts, size], strict=False)]

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def choose(self, weights: dict[Any, float]) -> Any:
        return self.random.choices(list(weights), list(weights.values()))[0]


def _errors(body: Op) -> Iterator[str]:
    """Yields the classes of the errors that may arise in `body`."""
    for op in walk(body):
        if op.get("decline"):
            yield "Declined"
        if op.get("fail"):
            yield "Broken"
        if "gather" in op and not op["allow_failures"]:
            yield "ChildFailed"
        if "seconds" in op and "sleep" not in op and "default" not in op:
            yield "WaitTimedOut"
