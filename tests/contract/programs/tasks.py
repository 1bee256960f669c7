"""The subjects `threads`, `asyncio` and `processes`, which `holdfast-worker` imports."""

from __future__ import annotations

import asyncio
import json
import os
import time
from functools import partial
from typing import Any

from holdfast import Client, Job, Permanent, RetryAfter, Snooze, Worker, current_job
from operations import POLL_SECONDS, AsyncRun, Broken, PlainRun, append, create

SETTINGS = json.loads(os.environ["CONTRACT_SETTINGS"])
NAME = SETTINGS["name"]
SLOW_HOOK_SECONDS = 2


def work(action: str, seconds: float = 0, delay: str | None = None) -> dict[str, Any]:
    job = begin()
    while must_wait(job, action):
        job.sleep(POLL_SECONDS)
    if action == "save" and not job.last_checkpoint:
        job.checkpoint("place")
        raise Snooze(0)
    return finish(job, action, seconds, delay)


async def work_async(action: str, seconds: float = 0, delay: str | None = None) -> dict[str, Any]:
    job = begin()
    while must_wait(job, action):
        await asyncio.sleep(POLL_SECONDS)
    if action == "save" and not job.last_checkpoint:
        await job.checkpoint_async("place")
        raise Snooze(0)
    return finish(job, action, seconds, delay)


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


def finish(job: Job, action: str, seconds: float, delay: str | None) -> dict[str, Any]:
    if is_sick(job):
        innermost()
    elif action == "fail":
        descend(200)
    elif action == "reject":
        raise Permanent("rejected")
    elif action == "snooze" and not os.path.exists("open"):
        raise Snooze(0)
    elif action == "snooze_group" and create(f"{job.id}.snoozed"):
        raise Snooze(seconds, group=True)
    elif action == "retry_after":
        raise RetryAfter(delay)
    elif action == "postpone":
        raise Snooze(delay)
    elif action == "times":
        times = {name: round(getattr(job, name).timestamp() * 1000) for name in ("created", "run_at", "expires_at")}
        return {**times, "group": job.group}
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


def hook(name: str, job: Job, error: Any) -> None:
    if begin_hook(name, job, error) == "slow":
        job.sleep(SLOW_HOOK_SECONDS)
        create(f"{job.id}.hook.ended")


async def hook_async(name: str, job: Job, error: Any) -> None:
    if begin_hook(name, job, error) == "slow":
        await asyncio.sleep(SLOW_HOOK_SECONDS)
        create(f"{job.id}.hook.ended")


def begin_hook(name: str, job: Job, error: Any) -> str | None:
    """Records the hook's arguments, does what the job's metadata `hook` names, and returns that name."""
    of_job = {field: getattr(job, field) for field in ("kind", "group", "payload", "metadata")}
    of_error = {field: getattr(error, field) for field in ("code", "reason", "message", "error_type", "stack", "step")}
    append("failures", json.dumps({"hook": name, "worker": NAME, "job": job.id, **of_job, **of_error}))

    action = job.metadata.get("hook")
    if action == "fail":
        innermost()
    elif action == "snooze" and create(f"{job.id}.hook.snoozed"):
        raise Snooze(0)
    elif action == "exit" and create(f"{job.id}.hook.crashed"):
        os._exit(1)
    return action


def hook_option(name: str, *settings: str) -> dict[str, Any]:
    """Returns the option `on_failure` under these settings, and otherwise no option, because released libraries lack it."""
    function = hook_async if SETTINGS["subject"] == "asyncio" else hook
    return {"on_failure": partial(function, name)} if SETTINGS["on_failure"] in settings else {}


worker = Worker(
    Client(),
    ["jobs", "urgent", "bulk"],
    processes=SETTINGS["processes"] or SETTINGS["concurrency"],
    **{name: SETTINGS[name] for name in ("name", "concurrency", "lease_seconds", "stop_seconds", "create_queues")},
    **hook_option("default", "default"),
)
options = {name: SETTINGS[name] for name in ("timeout_seconds", "max_attempts")}
options.update(output=True, process=SETTINGS["subject"] == "processes")
task, handler, mailer = (work_async, handle_async, mail_async) if SETTINGS["subject"] == "asyncio" else (work, handle, mail)
own_hook = hook_option("own", "own", "default")

worker.task(kind="work", **options, **own_hook)(task)
worker.task(kind="mail", **options)(mailer)
interpreter = flow_async if SETTINGS["subject"] == "asyncio" else flow
worker.task(kind="plain", **options)(interpreter)
worker.workflow(kind="quiet", **{**options, "output": False})(interpreter)
for kind in dict.fromkeys(["flow", *SETTINGS["workflows"]]):
    worker.workflow(kind=kind, **options, **own_hook)(interpreter)
worker.on("other", **options)(handler)
elsewhere = worker.task(kind="remote", queue="elsewhere", **options)(task)
if SETTINGS["release"] == 2:
    worker.task(kind="added", **options)(task)
    worker.on("work", versions=[2], **options)(handler)
if SETTINGS["duplicate"]:
    worker.on("work", **options)(handler)
