"""The subjects `threads`, `asyncio` and `processes`, which `holdfast-worker` imports."""

from __future__ import annotations

import asyncio
import json
import os
import time
from typing import Any

from holdfast import Client, Job, Permanent, Snooze, Worker, current_job
from operations import POLL_SECONDS, AsyncRun, Broken, PlainRun

SETTINGS = json.loads(os.environ["CONTRACT_SETTINGS"])
NAME = SETTINGS["name"]


def work(action: str, seconds: float = 0) -> dict[str, Any]:
    job = begin()
    while must_wait(job, action):
        job.sleep(POLL_SECONDS)
    if action == "save" and not job.last_checkpoint:
        job.checkpoint("place")
        raise Snooze(0)
    return finish(job, action, seconds)


async def work_async(action: str, seconds: float = 0) -> dict[str, Any]:
    job = begin()
    while must_wait(job, action):
        await asyncio.sleep(POLL_SECONDS)
    if action == "save" and not job.last_checkpoint:
        await job.checkpoint_async("place")
        raise Snooze(0)
    return finish(job, action, seconds)


def handle(job: Job) -> dict[str, Any]:
    return work(**job.payload)


async def handle_async(job: Job) -> dict[str, Any]:
    return await work_async(**job.payload)


def flow(ops: list[dict[str, Any]]) -> list[Any]:
    return PlainRun(begin(), NAME, SETTINGS["release"]).main(ops)


async def flow_async(ops: list[dict[str, Any]]) -> list[Any]:
    return await AsyncRun(begin(), NAME, SETTINGS["release"]).main(ops)


if SETTINGS["release"] == 1:

    def mail(to: str) -> None:
        pass

    async def mail_async(to: str) -> None:
        pass

else:

    def mail(to: str, locale: str | None = None) -> str | None:
        return locale

    async def mail_async(to: str, locale: str | None = None) -> str | None:
        return locale


def begin() -> Job:
    job = current_job()
    with open("runs", "a") as runs:
        runs.write(f"{NAME} {job.id}\n")
    return job


def is_sick(job: Job) -> bool:
    return job.kind == "work" and os.path.exists(f"{NAME}.sick")


def must_wait(job: Job, action: str) -> bool:
    if is_sick(job):
        return os.path.exists(f"{NAME}.slow")
    if action == "save":
        return not job.last_checkpoint and not job.stopping
    return action == "wait" and not os.path.exists("open")


def finish(job: Job, action: str, seconds: float) -> dict[str, Any]:
    if is_sick(job):
        innermost()
    elif action == "fail":
        descend(200)
    elif action == "reject":
        raise Permanent("rejected")
    elif action == "snooze" and not os.path.exists("open"):
        raise Snooze(0)
    elif action == "block":
        time.sleep(seconds)
    elif action == "follow":
        elsewhere.options(id="child").follow_up("return")
    tick = job.scheduled_at and job.scheduled_at.isoformat()
    return {"max_attempts": job.max_attempts, "stopping": job.stopping, "checkpoint": job.last_checkpoint, "scheduled_at": tick}


def descend(depth: int) -> None:
    # The calls alternate between two lines, because a traceback folds repeats of one.
    if depth == 0:
        innermost()
    elif depth % 2:
        descend(depth - 1)
    else:
        descend(depth - 1)


def innermost() -> None:
    # A traceback quotes source lines, so the message must not stand whole in this one.
    raise Broken("secret" + "-text")


worker = Worker(
    Client(),
    ["jobs", "urgent", "bulk"],
    processes=SETTINGS["processes"] or SETTINGS["concurrency"],
    **{name: SETTINGS[name] for name in ("name", "concurrency", "lease_seconds", "stop_seconds", "create_queues")},
)
options = {name: SETTINGS[name] for name in ("timeout_seconds", "max_attempts")}
options.update(output=True, process=SETTINGS["subject"] == "processes")
task, handler, mailer = (work_async, handle_async, mail_async) if SETTINGS["subject"] == "asyncio" else (work, handle, mail)

worker.task(kind="work", **options)(task)
worker.task(kind="mail", **options)(mailer)
interpreter = flow_async if SETTINGS["subject"] == "asyncio" else flow
worker.task(kind="plain", **options)(interpreter)
worker.workflow(kind="quiet", **{**options, "output": False})(interpreter)
for kind in dict.fromkeys(["flow", *SETTINGS["workflows"]]):
    worker.workflow(kind=kind, **options)(interpreter)
worker.on("other", **options)(handler)
elsewhere = worker.task(kind="remote", queue="elsewhere", **options)(task)
if SETTINGS["release"] == 2:
    worker.task(kind="added", **options)(task)
    worker.on("work", versions=[2], **options)(handler)
if SETTINGS["duplicate"]:
    worker.on("work", **options)(handler)
