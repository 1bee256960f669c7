"""Handlers that child processes import."""

import os
import signal
import subprocess
import time
from pathlib import Path

from holdfast import Job, NewJob, Permanent, RetryAfter, Snooze, current_job
from opentelemetry import trace


class Unpicklable(Exception):
    def __init__(self, first: str, second: str):
        super().__init__(f"{first} {second}")


def act(job: Job) -> object:
    action = job.payload["do"]
    if action == "die":
        os.kill(os.getpid(), signal.SIGKILL)
    if action == "hang":
        program = subprocess.Popen(["sleep", "600"])
        job.checkpoint(f"{os.getpid()} {program.pid}")
        Path(job.payload["file"]).write_text(f"{os.getpid()} {program.pid}")
        while True:
            time.sleep(600)
    if action == "wait":
        job.checkpoint("waiting")
        Path(job.payload["file"]).touch()
        while os.path.exists(job.payload["file"]):
            time.sleep(0.01)
    if action == "steps":
        job.progress(1, 2)
        job.effect(job.payload["file"], probe=os.path.exists, run=lambda place: Path(place).write_text("csv"), publish=os.replace)
        job.follow_up("act", {"do": "nothing"}, id="next")
    if action == "trace":
        return f"{trace.get_current_span().get_span_context().trace_id:032x}"
    if action == "generator":
        return (number for number in ())
    errors = {"permanent": Permanent("bad", "why"), "later": RetryAfter(600), "snooze": Snooze(600), "odd": Unpicklable("SECRET", "b")}
    if action in errors:
        raise errors[action]
    return os.getpid()


def workflow(log: str) -> object:
    job = current_job()
    first = job.steps.run("pid", lambda key: os.getpid())
    try:
        job.progress(1, 2)
        return [first, os.getpid(), job.steps.gather("all", [NewJob("metadata")])]
    finally:
        with open(log, "a") as file:
            file.write("unwound\n")


def saga(log: str) -> None:
    steps = current_job().steps
    steps.run("charge", lambda key: os.getpid(), undo=lambda key, pid: Path(log).write_text(str(pid == os.getpid())))
    steps.signal("never")
