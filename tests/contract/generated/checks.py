"""Compares what was seen of a program's job with the reference. Each check returns a description of the fault, or None."""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass, field
from itertools import pairwise
from typing import NamedTuple

from deployment import Json

from generated.program import UNDO, Cancel, Program
from generated.reference import CANCELLED, CONCURRENT_RECEIVE, DIVERGED, ROLLED_BACK, UNDO_FAILED, UNDO_MISSING, Outcome
from generated.terms import End, Returned, returned

CLASSES = {
    "declined": "Declined",
    "wait_timed_out": "WaitTimedOut",
    "child_failed": "ChildFailed",
    "rolled_back": ROLLED_BACK.error,
    "diverged": DIVERGED,
    "concurrent_receive": CONCURRENT_RECEIVE,
    "undo_failed": UNDO_FAILED,
    "undo_missing": UNDO_MISSING,
}


class Run(NamedTuple):
    """One run of the code of a step or an undo, with the position of its line in the file `steps`."""

    job: str
    step: str
    key: str
    day: int
    position: int


@dataclass
class Trial:
    """A program, and what was seen of its job."""

    program: Program
    expected: set[Outcome]
    # The job when it had ended, and the day.
    job: Json | None = None
    day: int = 0
    kills: int = 0
    # The number of lines in the file `steps` just after the cancel.
    cancelled_at: int | None = None
    accepted_messages: int = 0
    # The runs in the job and in the jobs that it has started, in order.
    runs: list[Run] = field(default_factory=list)
    # The lines of the file `undos` from these jobs.
    undos: list[Json] = field(default_factory=list)
    # The state of each child when the job had ended: those in its parts, and others that had run, such as those of an earlier round.
    listed_children: dict[str, str] = field(default_factory=dict)
    other_children: dict[str, str] = field(default_factory=dict)
    # The pages that each step has copied, in order.
    pages: dict[str, list[int]] = field(default_factory=dict)

    @property
    def id(self) -> str:
        """Is also the job's kind, so that the failures of all programs do not open one circuit breaker."""
        return f"seed-{self.program.seed}"

    @property
    def cancel(self) -> Cancel:
        assert self.program.cancel
        return self.program.cancel

    def children(self) -> set[str]:
        """Returns the children that have run a step."""
        spawned = self.program.spawned_steps()
        return {run.job for run in self.runs if run.job != self.id and run.step not in spawned}

    def keys(self, id: str) -> dict[str, list[str]]:
        """Returns the idempotency key of each run of each step of a job."""
        found = defaultdict(list)
        for run in self.runs:
            if run.job == id:
                found[run.step].append(run.key)
        return dict(found)


def first_fault(trial: Trial) -> str | None:
    checks = (
        _repeated_submission,
        _new_work_after_cancel,
        _wrong_outcome,
        _retried_job,
        _repeated_effect,
        _wrong_undo_arguments,
        _overlapping_undo,
        _wrong_child,
        _wrong_pages,
    )
    return next((fault for check in checks if (fault := check(trial))), None)


def _wrong_outcome(trial: Trial) -> str | None:
    children = trial.children()
    runs = [run for run in trial.runs if run.job not in children]
    effects = frozenset((run.step, run.day) for run in runs)
    undos = tuple(dict.fromkeys(run.step for run in runs if run.step.startswith(UNDO)))

    if job := trial.job:
        matches = [each for each in trial.expected if (each.day, each.effects, each.undos) == (trial.day, effects, undos)]
        if matches := [each for each in matches if _is_end(job, each.end)]:
            return _lost_message(trial, job, matches)

    seen = f"day {trial.day}: {_describe(trial.job)}" if trial.job else "never ended"
    nearest = sorted(trial.expected, key=lambda outcome: (len(outcome.effects ^ effects), outcome.undos != undos))[:3]
    possible = "".join(f"\n    day {each.day}: {each.end}, steps {sorted(each.effects)}, undos {each.undos}" for each in nearest)
    return f"got {seen}, steps {sorted(effects)}, undos {undos}\n  the nearest of {len(trial.expected)} possible outcomes:{possible}"


def _is_end(job: Json, end: End) -> bool:
    if isinstance(end, Returned):
        return job["state"] == "succeeded" and returned(job.get("output")) == end
    if end == CANCELLED:
        return job["state"] == "cancelled" and not job.get("undos") and not job.get("skipped_undos")
    if job["state"] != "quarantined":
        return False
    return _error_class(job) == end.error and re.search(rf"\b{end.source}\b", job["error"]["message"]) is not None


def _error_class(job: Json) -> str | None:
    return CLASSES.get(job["error_code"]) or ("Broken" if "secret-text" in job["error"]["message"] else None)


def _describe(job: Json) -> str:
    if job["state"] == "succeeded":
        return f"succeeded {returned(job.get('output')).json}"
    error = job["error"] or {}
    return f"{job['state']} {error.get('code')}: {error.get('message')}"


def _lost_message(trial: Trial, job: Json, outcomes: list[Outcome]) -> str | None:
    """Each message was received or is reported as unread. A branch that the handler's end cuts off may have taken one unseen."""
    if trial.program.has_branches() or job["state"] == "quarantined":
        return None

    unread = job.get("unread") or 0
    if any(outcome.received + unread == trial.accepted_messages for outcome in outcomes):
        return None
    return f"of {trial.accepted_messages} messages, {outcomes[0].received} were received and {unread} are unread"


def _new_work_after_cancel(trial: Trial) -> str | None:
    """Only undos and steps that have one run after a cancel. Other branches go on until the worker has learnt of the cancel."""
    if trial.cancelled_at is None or (trial.cancel.at == "step" and trial.program.has_branches()):
        return None

    for run in trial.runs:
        is_late = run.job == trial.id and run.position >= trial.cancelled_at and run.step not in trial.program.spawned_steps()
        if is_late and not run.step.startswith(UNDO) and "undo" not in trial.program.step(run.step):
            return f"{run.step} ran after the cancel"
    return None


def _retried_job(trial: Trial) -> str | None:
    """No program fails outside its steps, so only steps are retried. Without a backoff, a retry of the job would change no outcome."""
    for failure, retry in pairwise(trial.job["timeline"] if trial.job else ()):
        if retry["event"] == "retry_scheduled" and retry.get("code") != "step":
            return f"the job was retried after {failure}"
    return None


def _repeated_effect(trial: Trial) -> str | None:
    """The code of a step or an undo runs again only after its own failure or a crash, and with the same key."""
    for name, keys in trial.keys(trial.id).items():
        step = trial.program.step(name)
        attempts = 1 + trial.program.failures(step)
        # A cancel in quarantine gives new attempts to an undo, and to a step with an undo.
        if trial.cancelled_at is not None and (name.startswith(UNDO) or "undo" in step) and step.keys() & {"fail", "decline"}:
            attempts *= 2

        if len(set(keys)) > 1 or len(keys) > attempts + trial.kills:
            return f"after {trial.kills} crashes, {name} has run with the keys {keys}"
    return None


def _wrong_undo_arguments(trial: Trial) -> str | None:
    """An undo can read its step's key, and gets the step's result unless the step has run out of attempts."""
    for undo in trial.undos:
        keys = trial.keys(undo["job"]).get(undo["step"], [])
        if undo["step_key"] not in keys:
            return f"the undo of {undo['step']} has read the key {undo['step_key']}, but the step ran with {keys}"

        if undo["job"] == trial.id:
            step = trial.program.step(undo["step"])
            if undo["result"] != (None if step.get("fail") else step.get("pages") or step["value"]):
                return f"the undo of {undo['step']} got the result {undo['result']}"
    return None


def _overlapping_undo(trial: Trial) -> str | None:
    """An undo runs while no step, other undo or child is between two of its runs."""
    spans: dict[str, list[int]] = defaultdict(list)
    for run in trial.runs:
        # A rollback leaves the children of an earlier round alone.
        if run.job == trial.id or run.job in trial.listed_children:
            spans[run.step if run.job == trial.id else f"the child {run.job}"].append(run.position)

    for undo in (run for run in trial.runs if run.job == trial.id and run.step.startswith(UNDO)):
        for name, positions in spans.items():
            if name != undo.step and positions[0] < undo.position < positions[-1]:
                return f"{undo.step} ran before {name} had ended"
    return None


def _repeated_submission(trial: Trial) -> str | None:
    for name in trial.program.spawned_steps():
        jobs = {run.job for run in trial.runs if run.step == name}
        if len(jobs) > 1:
            return f"{name} was submitted {len(jobs)} times"
    return None


def _wrong_child(trial: Trial) -> str | None:
    """A child is added once, runs each step once, and is undone if it was cancelled. Its undo fails once."""
    reserve = f"reserve.{trial.program.seed}"
    states = trial.listed_children | trial.other_children
    for id in trial.children():
        if id not in trial.listed_children and trial.job and not trial.job.get("continuations"):
            return f"the child {id} has run, but is not among the job's parts"

        runs = {name: len(keys) for name, keys in trial.keys(id).items()}
        undos = runs.pop(UNDO + reserve, 0)
        if set(runs.values()) != {1} or undos != (2 if states.get(id) == "cancelled" and reserve in runs else 0):
            return f"the child {id} is {states.get(id)}, and has run {trial.keys(id)}"
    return None


def _wrong_pages(trial: Trial) -> str | None:
    """A step starts at the first page, skips none, and repeats one only after a crash."""
    for name in (name for name in trial.keys(trial.id) if "pages" in trial.program.step(name)):
        pages = trial.pages.get(name, [])
        distinct = list(dict.fromkeys(pages))
        # A held step that loses a race is stopped before its first page.
        is_missing = not pages and "hold" not in trial.program.step(name)
        if is_missing or distinct != list(range(len(distinct))) or len(pages) > len(distinct) + trial.kills:
            return f"after {trial.kills} crashes, {name} has copied the pages {pages}"
    return None
