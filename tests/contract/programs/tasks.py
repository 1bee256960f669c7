"""The subjects `threads`, `asyncio` and `processes`, which `holdfast-worker` imports."""

from __future__ import annotations

import asyncio
import json
import os
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from holdfast import Client, Job, JobFailed, NewJob, Permanent, Snooze, Worker, current_job

SETTINGS = json.loads(os.environ["CONTRACT_SETTINGS"])
NAME = SETTINGS["name"]
POLL_SECONDS = 0.02


class Broken(Exception):
    pass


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
    job = begin()
    return [perform(job, op) for op in ops]


async def flow_async(ops: list[dict[str, Any]]) -> list[Any]:
    job = begin()
    return [await perform_async(job, op) for op in ops]


def perform(job: Job, op: dict[str, Any]) -> Any:
    def hold() -> None:
        while is_held(op):
            job.sleep(POLL_SECONDS)

    def code(key: str) -> Any:
        begin_step(job, op, key)
        hold()
        return finish_step(op)

    steps = job.steps
    if "run" in op:
        return steps.run(op["run"], code)
    if "parallel" in op:
        with ThreadPoolExecutor(len(op["parallel"])) as threads:
            return list(threads.map(lambda each: perform(job, each), op["parallel"]))
    if "gather" in op:
        return places(steps.gather(op["gather"], children(op), **chosen(op, "allow_failures", "seconds")))
    if "sleep" in op:
        return steps.sleep(op["sleep"], op["seconds"])
    if "signal" in op:
        return steps.signal(op["signal"], **chosen(op, "seconds", "default"))
    if "nested" in op:
        return steps.run(op["nested"], lambda _: steps.run("inner", lambda _: None))
    if "swallow" not in op:
        return hold()
    try:
        return perform(job, op["swallow"])
    except BaseException:
        return "swallowed"


async def perform_async(job: Job, op: dict[str, Any]) -> Any:
    async def hold() -> None:
        while is_held(op):
            await asyncio.sleep(POLL_SECONDS)

    async def code(key: str) -> Any:
        begin_step(job, op, key)
        await hold()
        return finish_step(op)

    steps = job.steps
    if "run" in op:
        return await steps.run_async(op["run"], code)
    if "parallel" in op:
        return await asyncio.gather(*(perform_async(job, each) for each in op["parallel"]))
    if "gather" in op:
        return places(await steps.gather_async(op["gather"], children(op), **chosen(op, "allow_failures", "seconds")))
    if "sleep" in op:
        return await steps.sleep_async(op["sleep"], op["seconds"])
    if "signal" in op:
        return await steps.signal_async(op["signal"], **chosen(op, "seconds", "default"))
    if "nested" in op:
        return await steps.run_async(op["nested"], lambda _: steps.run_async("inner", lambda _: None))
    if "swallow" not in op:
        return await hold()
    try:
        return await perform_async(job, op["swallow"])
    except BaseException:
        return "swallowed"


def begin_step(job: Job, op: dict[str, Any], key: str) -> None:
    with open("steps", "a") as steps:
        steps.write(f"{job.id} {op['run']} {key}\n")


def is_held(op: dict[str, Any]) -> bool:
    return "hold" in op and not os.path.exists(op["hold"])


def finish_step(op: dict[str, Any]) -> Any:
    if op.get("fail") and not os.path.exists("open"):
        innermost()
    return op["value"]


def children(op: dict[str, Any]) -> list[NewJob]:
    return [NewJob(child["kind"], child["payload"]).in_queue(child.get("queue", "jobs")) for child in op["children"]]


def chosen(op: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: op[name] for name in names if name in op}


def places(results: list[Any]) -> list[Any]:
    return [{"error": each.code or each.state} if isinstance(each, JobFailed) else each for each in results]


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
worker.task(kind="flow", **options)(flow_async if SETTINGS["subject"] == "asyncio" else flow)
worker.on("other", **options)(handler)
elsewhere = worker.task(kind="remote", queue="elsewhere", **options)(task)
if SETTINGS["release"] == 2:
    worker.task(kind="added", **options)(task)
    worker.on("work", versions=[2], **options)(handler)
if SETTINGS["duplicate"]:
    worker.on("work", **options)(handler)
