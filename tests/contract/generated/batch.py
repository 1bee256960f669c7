"""Runs many programs side by side on one worker, and compares each with the reference.

The clock moves a day at a time, and only when every job has ended or is suspended. Before that, the worker is killed and replaced for as
long as a run has frozen at one of its program's crashes. Each job is cancelled at its own point, and release 2 is deployed
between two days.
"""

from __future__ import annotations

import json
import time
from collections import Counter
from contextlib import suppress

from deployment import FINAL_STATES, Deployment, Json
from holdfast import HoldfastError
from subject import Subject
from waiting import wait_for

from generated.checks import Run, Trial, first_fault
from generated.program import DAY, DEPLOY_DAY, Program
from generated.reference import outcomes
from generated.terms import LANGUAGES

# Time without a new step or page after which a worker with frozen runs is asked to hand over its other jobs. A handover of a job that is
# only slow could lose the failure of its step, which the reference does not allow for.
HANDOVER_SECONDS = 6


class Batch:
    def __init__(self, deployment: Deployment, programs: list[Program]) -> None:
        self.deployment = deployment
        trials = (Trial(program, outcomes(program, LANGUAGES[deployment.subject])) for program in programs)
        self.trials = {trial.id: trial for trial in trials}
        self.workers, self.release = 0, 1
        self.by_seed = {str(trial.program.seed): trial for trial in self.trials.values()}
        # The lines of the file `steps` that earlier days have written.
        self.observed_lines = 0

    def disagreements(self) -> list[str]:
        """Describes each program that has not done what it could do in one process, the shortest first."""
        self._run()
        self._collect()

        keys = self.deployment.step_keys()
        owners = Counter(key for steps in keys.values() for each in steps.values() for key in set(each))
        assert set(owners.values()) <= {1}, "two steps have the same idempotency key"

        trials = sorted(self.trials.values(), key=lambda trial: len(str(trial.program)))
        return [f"{trial.program}\n  {fault}" for trial in trials if (fault := first_fault(trial))]

    def _collect(self) -> None:
        """Gives each trial its pages and the arguments of its undos."""
        for id, name, page in map(str.split, self.deployment.lines("pages")):
            self.trials[id].pages.setdefault(name, []).append(int(page))

        for undo in map(json.loads, self.deployment.lines("undos")):
            self._owner(undo["job"], undo["step"]).undos.append(undo)

    def _owner(self, id: str, step: str) -> Trial:
        """Returns the trial of a job. In the jobs that a program starts, the name of each step ends with the seed."""
        return self.trials.get(id) or self.by_seed[step.rpartition(".")[2]]

    def _run(self) -> None:
        for trial in self.trials.values():
            program = trial.program
            backoff = {"first_seconds": program.backoff_days * DAY, "max_seconds": program.backoff_days * DAY, "jitter": 0}
            payload = {"ops": program.ops}
            self.deployment.submit(trial.id, kind=trial.id, payload=payload, max_attempts=program.max_attempts, backoff=backoff)

        worker = self._start_worker()
        last_day = max(outcome.day for trial in self.trials.values() for outcome in trial.expected)
        for day in range(last_day + 1):
            self._send_events(day)
            worker = self._finish_day(worker, day)
            while self._cancel_at_rest(day):
                worker = self._finish_day(worker, day)

            if day + 1 == DEPLOY_DAY:
                worker.stop()
                self.release = 2
                worker = self._start_worker()
            self.deployment.server.advance(DAY)

    def _finish_day(self, worker: Subject, day: int) -> Subject:
        while running := self._wait_until_idle(worker):
            worker = self._replace(worker, running)
        self._observe(day)
        return worker

    def _start_worker(self) -> Subject:
        self.workers += 1
        submitted = {op["submit"] for trial in self.trials.values() for op in trial.program.ops_with("submit")}
        kinds = sorted({"workflow", *self.trials, *submitted})
        # A frozen run keeps its slot.
        slots = len(self.trials) + 10
        return self.deployment.start(f"worker-{self.workers}", concurrency=slots, workflows=kinds, release=self.release)

    def _replace(self, worker: Subject, running: list[str]) -> Subject:
        worker.kill()
        for id in running:
            self.trials[id].kills += 1

        for trial in self._uncancelled("crash"):
            if (self.deployment.folder / f"{trial.id}.{trial.cancel.step}.crashed").exists():
                self._cancel(trial)

        self.deployment.expire_leases()
        return self._start_worker()

    def _send_events(self, day: int) -> None:
        for trial in (trial for trial in self.trials.values() if not trial.job):
            for event in (event for event in trial.program.events if event.day == day):
                send = self.deployment.signal if event.is_signal else self.deployment.send
                try:
                    send(trial.id, event.name, event.value)
                except HoldfastError as error:
                    assert error.code in ("too_late", "job_ended"), f"{trial.program}\n  {error}"
                else:
                    trial.accepted_messages += not event.is_signal

    def _uncancelled(self, point: str) -> list[Trial]:
        trials = self.trials.values()
        return [trial for trial in trials if trial.program.cancel and trial.cancel.at == point and trial.cancelled_at is None]

    def _cancel_at_rest(self, day: int) -> bool:
        """Cancels the jobs whose day has come or that wait for it in quarantine, and returns whether there were any."""
        trials = [trial for trial in self._uncancelled("day") if trial.cancel.day == day and not trial.job]
        trials += [trial for trial in self._uncancelled("quarantine") if trial.job and trial.job["state"] == "quarantined"]
        for trial in trials:
            self._cancel(trial)
        return bool(trials)

    def _cancel_in_steps(self) -> bool:
        """Cancels the jobs whose held step has begun, lets these steps go on, and returns whether there were any."""
        trials = self._uncancelled("step")
        begun = {tuple(line.split()[:2]) for line in self.deployment.lines("steps")} if trials else set()
        trials = [trial for trial in trials if (trial.id, trial.cancel.step) in begun]
        for trial in trials:
            self._cancel(trial)
            self.deployment.touch(trial.program.step(trial.cancel.step)["hold"])
        return bool(trials)

    def _cancel(self, trial: Trial) -> None:
        try:
            self.deployment.cancel(trial.id)
        except HoldfastError as error:
            # A handler need not wait for the step at which its job is cancelled.
            assert self.deployment.job(trial.id)["state"] == "succeeded", f"{trial.program}\n  {error}"
        trial.job, trial.cancelled_at = None, len(self.deployment.lines("steps"))

    def _wait_until_idle(self, worker: Subject) -> list[str]:
        """Waits until only frozen runs are left, and returns their jobs."""
        deadline, lines = time.monotonic() + HANDOVER_SECONDS, 0

        def is_held() -> bool:
            nonlocal deadline, lines
            if (written := len(self.deployment.lines("steps")) + len(self.deployment.lines("pages"))) > lines:
                deadline, lines = time.monotonic() + HANDOVER_SECONDS, written
            return time.monotonic() > deadline and bool(self._frozen(worker))

        with suppress(AssertionError):
            wait_for("the jobs to end, wait or freeze", lambda: self._is_idle(worker) or is_held())
            if is_held():
                # A job may stay for as long as a frozen step could hold a limiter. A stopping worker hands that job over without a crash.
                worker.terminate()
                wait_for("the handover", lambda: self._running() <= self._frozen(worker))
            return list(self._running())

        busy = [job for job in self._open_jobs() if job["id"] not in self._frozen(worker) and not self._is_suspended(job)]
        programs = (f"{self.trials[job['id']].program if job['id'] in self.trials else 'a child'}\n  {job}" for job in busy)
        raise AssertionError("these jobs neither end nor wait:\n" + "\n".join(programs))

    def _is_idle(self, worker: Subject) -> bool:
        self._cancel_in_steps()
        frozen, counts = self._frozen(worker), self.deployment.counts()
        if counts["queued"] or counts["running"] > len(frozen):
            return False

        # A list is not one moment, so the jobs must not have changed while it was read.
        jobs, ledger = self._open_jobs(), self.deployment.lines("runs")
        busy = [job for job in jobs if not (job["id"] in frozen if job["state"] == "running" else self._is_suspended(job))]
        return not busy and (counts, ledger) == (self.deployment.counts(), self.deployment.lines("runs")) and not self._cancel_in_steps()

    def _frozen(self, worker: Subject) -> set[str]:
        return set(self.deployment.lines(f"{worker.name}.frozen"))

    def _running(self) -> set[str]:
        return {job["id"] for job in self.deployment.jobs("running")}

    def _open_jobs(self) -> list[Json]:
        return [job for state in ("queued", "running", "waiting") for job in self.deployment.jobs(state)]

    def _is_suspended(self, job: Json) -> bool:
        """Returns whether the job waits for a later day. A job that will soon be delivered again may have pending waits too."""
        if job["state"] != "waiting":
            return False

        trial = self.trials.get(job["id"])
        if not job["error"] and not (trial and trial.program.ops_with("limit")):
            return bool(job.get("waiting_for"))

        last = self.deployment.job(job["id"])["timeline"][-1]
        # The retry of a step is one of the job's waits, but that of the whole job is not.
        if last["event"] == "retry_scheduled" and last.get("code") != "step":
            return bool(trial and trial.program.backoff_days)
        return bool(job.get("waiting_for")) and last["event"] != "snoozed"

    def _observe(self, day: int) -> None:
        lines = self.deployment.lines("steps")
        for position, line in enumerate(lines[self.observed_lines :], self.observed_lines):
            id, step, key = line.split()
            self._owner(id, step).runs.append(Run(id, step, key, day, position))
        self.observed_lines = len(lines)

        waiting = {job["id"] for job in self.deployment.jobs("waiting")}
        for trial in self.trials.values():
            if not trial.job and trial.id not in waiting:
                self._observe_end(trial, day)

    def _observe_end(self, trial: Trial, day: int) -> None:
        """Reads the job and its children now, because the server forgets them some days after their end."""
        trial.job, trial.day = self.deployment.job(trial.id), day
        assert trial.job["state"] in FINAL_STATES, f"{trial.program}\n  {trial.job}"

        trial.listed_children = {child["id"]: child["state"] for child in self.deployment.parts(trial.id, "child").values()}
        trial.other_children = {id: self.deployment.job(id)["state"] for id in trial.children() - trial.listed_children.keys()}
