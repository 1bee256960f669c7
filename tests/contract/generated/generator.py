"""Writes a small workflow for each seed, from the operations that ../README.md defines.

The programs keep the one rule for users: their path depends only on what steps and waits give them. No record says when a pause has
ended or whose turn it was at the limiter, so neither comes after the handler has started a second branch.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import Any

from generated.program import DAY, UNDO, Cancel, Event, Op, Program, undo_of, walk

# Two failures and two crashes leave each step an attempt that counts. A third crash in a row would quarantine the job.
ERRORS_MAX, CRASHES_MAX = 2, 2
# Each undo and each branch multiplies the orders that the reference must try.
UNDOS_MAX, BRANCHES_MAX = 4, 6
TYPES = ("number", "time", "bytes", "set", "map")
# The share of programs that may use each feature. A program with few features shows best which one is at fault.
FEATURES = {
    "messages": 0.35,
    # Without it, a program with messages has no waits in its branches, because most such programs would stop.
    "crowded_waits": 0.3,
    "submissions": 0.2,
    "follow_ups": 0.15,
    "continuation": 0.15,
    "checkpoints": 0.15,
    "limiter": 0.08,
    "step_backoff": 0.3,
    "job_backoff": 0.12,
    "deploy": 0.12,
    "undos": 0.3,
    "rollbacks": 0.3,
    "cancel": 0.5,
    "catch_all": 0.35,
    "background": 0.3,
}


def generate(seed: int, *, has_races: bool = True) -> Program:
    return _Writer(seed, has_races).program()


class _Writer:
    """Each method takes the endings that the loops around it give to names, and how many steps and waits it may use."""

    def __init__(self, seed: int, has_races: bool) -> None:
        self.seed, self.random, self.has_races = seed, Random(seed), has_races
        self.features = {name for name, share in FEATURES.items() if self.chance(share)}
        if "rollbacks" in self.features or ("cancel" in self.features and self.chance(0.75)):
            self.features.add("undos")

        self.names = self.all_branches = self.open_races = self.open_branches = self.round = 0
        self.signals: dict[str, int] = {}
        self.messages: list[tuple[int, str]] = []
        # Each step with the number of times that loops run it.
        self.steps: list[tuple[Op, int]] = []
        self.limited_steps: list[Op] = []

    def program(self) -> Program:
        ops = [self.deploy()] if "deploy" in self.features else []
        ops += self.main_line(self.random.randint(3, 7 if "continuation" in self.features else 9))
        if "rollbacks" in self.features and self.chance(0.6):
            ops = self.saga(ops)

        last_round = ops
        if "continuation" in self.features:
            self.round += 1
            last_round = self.main_line(self.random.randint(1, 3))
            ops += self.continuation(last_round)

        self.add_undos()
        self.add_failures()
        self.add_crashes()
        cancel = self.cancel(last_round) if "cancel" in self.features else None
        retries = {"max_attempts": ERRORS_MAX + 1, "backoff_days": 1} if "job_backoff" in self.features else {}
        return Program(self.seed, ops, self.events(), cancel, **retries)

    def main_line(self, size: int) -> list[Op]:
        ops = []
        for each in self.split(size, self.random.randint(1, 3)):
            ops.append(self.op([""], each))
            # A suspension makes the next run replay all that came before.
            if self.chance(0.6 if self.features & {"deploy", "cancel"} else 0.4):
                ops.append({"sleep": self.name("nap"), "seconds": self.days() if "deploy" in self.features else DAY})
            elif self.may_pause(0.2):
                ops.append(self.pause())
        return ops

    def saga(self, ops: list[Op]) -> list[Op]:
        """Rolls back after an error in `ops` or in a last step. The handler then fails, returns or does more work."""
        start = 1 if "deploy" in self.features else 0
        body = {"do": [*ops[start:], self.step([""], 0.8)]}
        saga = {"try": body, "except": "any", "then": {"rollback": True}, "raise": self.chance(0.3)}
        return [*ops[:start], saga, *(self.main_line(self.random.randint(1, 2)) if self.chance(0.5) else [])]

    def continuation(self, next_round: list[Op]) -> list[Op]:
        """Returns a continuation without `return`, and operations after it that must not run."""
        op = {"continue": next_round}
        never = {"run": self.name("never"), "value": None}
        follow_up = self.follow_up([""], 0)
        return self.random.choice([[op, never], [{"try": op, "finally": never}], [{"swallow": op, "then": never}, follow_up]])

    def events(self) -> list[Event]:
        events = [Event(day, name, name, is_signal=True) for name, day in self.signals.items()]
        events += [Event(day, channel, f"{channel}:{number}") for number, (day, channel) in enumerate(self.messages)]
        self.random.shuffle(events)
        return sorted(events, key=lambda event: event.day)

    def cancel(self, last_round: list[Op]) -> Cancel:
        """Chooses the point of the cancel, and prepares the program for it."""
        points = {op["run"]: op for op, rounds in self.steps if rounds == 1}
        if "rollbacks" in self.features:
            points |= {UNDO + name: op["undo"] for name, op in points.items() if "undo" in op}

        crashes = [name for name, op in points.items() if op.get("crash") in ("inside", "after")]
        match self.choose({"day": 3, "quarantine": 1, "step": 3 * bool(points), "crash": 5 * bool(crashes)}):
            case "step":
                name = self.random.choice(list(points))
                points[name]["hold"] = f"{self.seed}.cancelled"
                return Cancel("step", step=name)
            case "crash":
                return Cancel("crash", step=self.random.choice(crashes))
            case "quarantine":
                last_round.append({"run": self.name("last"), "value": None, "decline": True})
                return Cancel("quarantine")

        last_round.append({"sleep": self.name("nap"), "seconds": 2 * DAY})
        return Cancel("day", day=self.choose({0: 4, 1: 2, 2: 1}))

    def deploy(self) -> Op:
        """Returns the handler's first step, which release 2 renames, removes or adds."""
        steps = {"1": {"run": "old", "value": None}, "2": {"run": "new", "value": None}}
        return {"release": {release: steps[release] for release in self.random.choice(["12", "12", "1", "2"])}}

    def op(self, endings: list[str], size: int, risk: float = 0.05) -> Op:
        """`risk` is the chance that a step or a wait ends with an error."""
        if size == 1:
            return self.call(endings, risk)

        may_branch = self.all_branches + 2 <= BRANCHES_MAX
        # The languages differ in what a lost race does to a background task.
        has_background = "background" in self.features and not self.open_races
        shapes = {
            self.sequence: 2,
            self.attempt: 3,
            self.parallel: 2 * may_branch,
            self.race: 3 * (may_branch and self.has_races),
            self.loop: (3 if "messages" in self.features else 1) / len(endings),
            self.swallow: 4 * ("catch_all" in self.features),
            self.settle: 2 * (may_branch and "catch_all" in self.features),
            self.event: 3 * has_background,
            self.queue: 3 * (may_branch and has_background),
        }
        return self.choose(shapes)(endings, size, risk)

    def call(self, endings: list[str], risk: float) -> Op:
        has_messages = "messages" in self.features
        may_wait = not (has_messages and self.open_branches) or "crowded_waits" in self.features
        calls = {
            self.step: 9 if "undos" in self.features else 6,
            self.sleep: 1.5 * may_wait,
            self.signal: 2 * may_wait,
            self.gather: (2 if "undos" in self.features else 1) * may_wait,
            self.receive: 4 * (has_messages and may_wait),
            self.select: 7 * (has_messages and may_wait),
            self.rollback: 1.5 * ("rollbacks" in self.features and bool(self.steps)),
            self.submission: 3 * ("submissions" in self.features and endings == [""]),
            self.follow_up: 5 * ("follow_ups" in self.features and endings == [""] and not self.open_branches),
            self.paged_step: 5 * ("checkpoints" in self.features),
            self.limited_step: 8 * ("limiter" in self.features and not self.all_branches and endings == [""]),
        }
        call = self.choose(calls)(endings, risk)
        return {"do": [self.pause(), call]} if endings == [""] and self.may_pause(0.15) else call

    def sequence(self, endings: list[str], size: int, risk: float) -> Op:
        return {"do": [self.op(endings, each, risk) for each in self.split(size, self.random.randint(2, 3))]}

    def loop(self, endings: list[str], size: int, risk: float) -> Op:
        rounds = 3 if size == 3 else 2
        inner = [f"{ending}-{round}" for ending in endings for round in range(rounds)]
        return {"loop": rounds, "body": self.op(inner, size // rounds, risk)}

    def parallel(self, endings: list[str], size: int, risk: float) -> Op:
        return {"parallel": self.branches(endings, size, risk)}

    def settle(self, endings: list[str], size: int, risk: float) -> Op:
        return {"settle": self.branches(endings, size, 0.3)}

    def event(self, endings: list[str], size: int, risk: float) -> Op:
        return {"event": self.op(endings, size - 1, risk)}

    def queue(self, endings: list[str], size: int, risk: float) -> Op:
        return {"queue": self.branches(endings, size, risk), "workers": self.random.randint(1, 2)}

    def race(self, endings: list[str], size: int, risk: float) -> Op:
        self.open_races += 1
        branches = self.branches(endings, min(size, 5), risk)
        self.open_races -= 1
        if self.chance(0.1 if "messages" in self.features else 0.25):
            branches.insert(self.random.randint(0, len(branches)), {"signal": self.name("never")})
        elif "messages" in self.features and not self.open_branches and self.chance(0.4):
            branches.append(self.receive(endings, risk))

        # Only gathers and receives are aborted in Node.js, as direct branches.
        branches = [{"do": [branch]} if "select" in branch else branch for branch in branches]

        # A step for each winner shows in the effects if two runs have chosen differently.
        race = {"race": branches, "then": [self.step(endings, 0) for _ in branches], "cancel": self.chance(0.5)}
        return {**race, "peek": True} if self.chance(0.4) else race

    def branches(self, endings: list[str], size: int, risk: float) -> list[Op]:
        sizes = self.split(size, self.random.randint(2, min(3, BRANCHES_MAX - self.all_branches)))
        self.all_branches += len(sizes)

        self.open_branches += 1
        branches = [self.op(endings, each, risk) for each in sizes]
        self.open_branches -= 1
        return branches

    def attempt(self, endings: list[str], size: int, risk: float) -> Op:
        body = self.random.randint((size + 1) // 2, size - 1)
        op = {"try": self.op(endings, body, 0.45)}
        clauses = self.choose({("then",): 3, ("finally",): 1, ("then", "finally"): 1.5})
        for clause in clauses:
            op[clause] = self.op(endings, max((size - body) // len(clauses), 1), risk)
        if "then" in op:
            raised = sorted(set(_errors(op["try"])))
            op["except"] = self.random.choice(raised) if raised and self.chance(0.6) else "any"
            op["raise"] = self.chance(0.2)
            if "rollbacks" in self.features and self.chance(0.5):
                op["then"] = {"do": [{"rollback": True}, op["then"]]}
        return op

    def swallow(self, endings: list[str], size: int, risk: float) -> Op:
        return {"swallow": self.op(endings, size - 1, 0.25), "then": self.op(endings, 1, risk)}

    def rollback(self, endings: list[str], risk: float) -> Op:
        return {"rollback": True}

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

    def follow_up(self, endings: list[str], risk: float) -> Op:
        return {"follow": [{"run": f"{self.name('follow')}.{self.seed}", "value": None}]}

    def select(self, endings: list[str], risk: float) -> Op:
        channels = self.random.choice([["review"], ["review"], ["review", "bids"], []])
        # No wait for one signal asks for `stop`, so a continuation keeps it unless it has won.
        signals = self.random.sample(["stop", self.shared_signal()], self.random.randint(0 if channels else 1, 2))
        op: Op = {"select": self.name("select"), "channels": channels, "signals": signals}
        if not channels or self.chance(0.5):
            op["seconds"] = self.days()

        for channel in channels:
            self.add_messages(channel, endings)
        for name in signals:
            self.signals.setdefault(name, self.event_day())
        return op

    def add_messages(self, channel: str, endings: list[str]) -> None:
        """Adds a message for each round of the loops, so that no call waits forever, whichever takes a message first."""
        self.messages += [(self.event_day(), channel) for _ in endings]

    def shared_signal(self) -> str:
        """Returns a signal that several waits may name. A continuation drops those that were read, so each round has its own."""
        return self.random.choice(["approved", "paid"]) + str(self.round)

    def receive(self, endings: list[str], risk: float) -> Op:
        op: Op = {"receive": self.name("receive"), "of": self.choose({"review": 3, "bids": 1})}
        self.add_messages(op["of"], endings)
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
            op["of"] = self.shared_signal()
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
            # The undo is slow, so that a parent that does not wait for it overtakes it.
            has_undo = "undos" in self.features and self.chance(0.5)
            ops: list[Op] = [{"run": f"reserve.{self.seed}", "value": place, "undo": {"millis": 60, "errors": 1}, "backoff": 0}] * has_undo
            if self.chance(0.5 if "undos" in self.features else 0.25):
                ops.append({"sleep": "wait", "seconds": self.days()})
            ops.append({"run": f"work.{self.seed}", "value": place, "decline": self.chance(0.4 if op["allow_failures"] else risk)})
            op["children"].append({"kind": "workflow", "payload": {"ops": ops}})
        if self.chance(risk):
            op["seconds"] = self.days()
        return op

    def add_undos(self) -> None:
        undos = UNDOS_MAX if "undos" in self.features else 0
        for op, rounds in self.steps:
            # The file `undos` has only results that are JSON.
            if rounds <= undos and "type" not in op and self.chance(0.7):
                op["undo"] = dict(self.choose({(): 12, (("millis", 20),): 6, (("decline", True),): 1, (("fail", True),): 1}))
                undos -= rounds

    def add_failures(self) -> None:
        """Adds failures that a retry fixes, and the steps' own options for retries."""
        has_backoff = bool(self.features & {"step_backoff", "job_backoff"})
        errors = ERRORS_MAX * (1 + has_backoff)
        for op, rounds in self.random.sample(self.steps, len(self.steps)):
            codes = [op, op["undo"]] if "undo" in op else [op]
            for code in self.random.sample(codes, len(codes)):
                if rounds <= errors and "pages" not in code and self.chance(0.6 if has_backoff else 0.3):
                    code["errors"] = self.random.randint(1, min(errors // rounds, ERRORS_MAX))
                    errors -= code["errors"] * rounds

            if "step_backoff" in self.features and any(code.keys() & {"errors", "fail", "stop_at"} for code in codes):
                op["backoff"] = self.choose({0: 1, 1: 3, 2: 1}) * DAY
                needed = max(0 if code.get("fail") else code.get("errors", int("stop_at" in code)) for code in codes)
                op["max_attempts"] = needed + self.random.randint(1, 2)

        # A step that kept the limiter through a backoff of days would stop all other jobs.
        for op in self.limited_steps:
            if has_backoff:
                op["backoff"] = 0

    def add_crashes(self) -> None:
        # A frozen run would keep the limiter, and the job's backoff would delay the next delivery.
        if self.limited_steps or "job_backoff" in self.features:
            return

        # An attempt that a crash cuts short counts towards `errors`, which would change the days of the remaining ones.
        codes = [(op, op, rounds) for op, rounds in self.steps]
        codes += [(op["undo"], undo_of(op), rounds) for op, rounds in self.steps if "undo" in op]
        delayed = [code for code, fields, _ in codes if fields.get("backoff") and code.keys() & {"errors", "stop_at"}]
        if delayed and self.all_branches:
            return

        crashes = CRASHES_MAX
        for code, _, rounds in self.random.sample(codes, len(codes)):
            places = ["before", "after"] * ("run" in code) + ["inside"] * all(code is not each for each in delayed)
            if places and rounds <= crashes and self.chance(0.5):
                code["crash"] = self.random.choice(places)
                crashes -= rounds

    def may_pause(self, probability: float) -> bool:
        return self.chance(probability) and not self.all_branches

    def pause(self) -> Op:
        return {"pause": self.random.choice([1, 10, 40])}

    def name(self, word: str) -> str:
        self.names += 1
        return f"{word}{self.names}"

    def days(self) -> int:
        return self.choose({1: 3, 2: 2, 3: 1}) * DAY

    def event_day(self) -> int:
        """Events are close together, so that a select often has several to choose from."""
        return self.choose({0: 4, 1: 3, 2: 2, 3: 1, 4: 1})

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
        if "rollback" in op:
            yield "RolledBack"
        if "seconds" in op and not op.keys() & {"sleep", "select", "default"}:
            yield "WaitTimedOut"
