"""The operations of the kind `flow`, for plain and for async handlers. README.md says what each does."""

from __future__ import annotations

import asyncio
import json
import os
import threading
import time
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from datetime import UTC, datetime
from decimal import Decimal
from functools import cache
from pathlib import Path
from queue import Queue
from typing import Any

from holdfast import AsyncClient, AsyncJobHandle, Client, Job, JobFailed, JobHandle, NewJob, Permanent, Snooze, WaitTimedOut

Op = dict[str, Any]

POLL_SECONDS = 0.02
CLIENT = Client()
ASYNC_CLIENT = AsyncClient()
LIMITER = threading.Semaphore(1)
SAMPLES = {
    "number": Decimal(20),
    "time": datetime(2030, 5, 17, 12, tzinfo=UTC),
    "bytes": b"\x00\xff",
    "set": {1, 2},
    "map": {1: "a"},
    "opaque": object(),
}


class Broken(Exception):
    pass


class Declined(Permanent):
    def __init__(self, *, reason: str) -> None:
        super().__init__("declined", "the card was declined")
        self.reason = reason


CLASSES = {"Broken": Broken, "Declined": Declined, "WaitTimedOut": WaitTimedOut, "any": Exception, None: ()}
CODES = {"child_failed": "ChildFailed", "rolled_back": "RolledBack"}
CLASSES.update(dict.fromkeys(CODES.values(), Permanent))


@cache
def async_limiter() -> asyncio.Semaphore:
    """Returns the limiter that all async handlers share."""
    return asyncio.Semaphore(1)


class Run:
    """What plain and async handlers share in one run."""

    def __init__(self, job: Job, worker: str, release: int) -> None:
        self.job, self.worker, self.release, self.is_frozen = job, worker, release, False
        self.tasks: list[asyncio.Task[None]] = []  # A loop holds its tasks only weakly.

    def begin_step(self, op: Op, name: str, key: str, undone: Op | None) -> None:
        append("steps", f"{self.job.id} {name} {key}")
        if undone:
            append("undos", json.dumps({"job": self.job.id, "step_key": self.job.steps.key(undone["step"]), **undone}, default=str))
        if op.get("exit"):
            os._exit(1)

    def pages(self, op: Op) -> range:
        return range(int(self.job.last_checkpoint or 0), op["pages"]) if "pages" in op else range(0)

    def stop_at(self, op: Op, name: str, page: int) -> None:
        if page == op.get("stop_at") and create(f"{self.job.id}.{name}.stopped"):
            raise Broken("secret" + "-text")

    def freezes(self, op: Op, name: str, place: str) -> bool:
        if op.get("crash") != place or not create(f"{self.job.id}.{name}.crashed"):
            return False
        self.is_frozen = True
        append(f"{self.worker}.frozen", self.job.id)
        return True

    def finish_step(self, op: Op, name: str) -> Any:
        if op.get("fail") and not os.path.exists("open"):
            raise Broken("secret" + "-text")
        if "errors" in op and sum(line.startswith(f"{self.job.id} {name} ") for line in lines("steps")) <= op["errors"]:
            raise Broken("secret" + "-text")
        if "snooze_group" in op and create(f"{self.job.id}.{name}.snoozed"):
            raise Snooze(op["snooze_group"], group=True)
        if op.get("decline"):
            raise Declined(reason="no funds")
        if "pages" in op:
            return op["pages"]
        if "repeat" in op:
            return op["value"] * op["repeat"]
        return SAMPLES[op["type"]] if "type" in op else op.get("value")

    def submit_on_thread(self, op: Op) -> None:
        thread = threading.Thread(target=CLIENT.submit, args=(self.job.queue, op.get("id"), op["submit"], op.get("payload")))
        thread.start()
        thread.join()

    def follow(self, op: Op) -> None:
        payload = self.job.payload if op["follow"] is None else {"ops": op["follow"]}
        self.job.follow_up(self.job.kind, payload, id=self.job.id if op.get("again") else op.get("id"), **chosen(op, "group"))


class PlainRun(Run):
    def main(self, ops: list[Op]) -> list[Any]:
        try:
            return [self.perform(op, "") for op in ops]
        finally:
            self.block_if(self.is_frozen)

    def perform(self, op: Op | None, ending: str) -> Any:
        self.block_if(self.is_frozen)
        steps = self.job.steps
        if op is None:
            return None
        if "run" in op:
            return self.step(op, op["run"] + ending)
        if "gather" in op:
            return places(steps.gather(op["gather"] + ending, children(op), **gather_options(op)))
        if "sleep" in op:
            return steps.sleep(op["sleep"] + ending, op["seconds"])
        if "signal" in op:
            return steps.signal(op["signal"] + ending, **chosen(op, "of", "seconds", "default"))
        if "receive" in op:
            return steps.receive(op["receive"] + ending, **chosen(op, "of", "seconds", "default"))
        if "select" in op:
            return event_of(steps.select(op["select"] + ending, **chosen(op, "channels", "signals", "seconds")))
        if "rollback" in op:
            return steps.rollback()
        if "submit" in op and op.get("thread"):
            return self.submit_on_thread(op)
        if "submit" in op:
            CLIENT.submit(self.job.queue, op.get("id"), op["submit"], op.get("payload"))
            return None
        if "continue" in op:
            return self.job.continue_with({"ops": op["continue"]})
        if "release" in op:
            return self.perform(op["release"].get(str(self.release)), ending)
        if "limit" in op:
            with LIMITER:
                return self.perform(op["limit"], ending)
        if "set" in op:
            return set(op["set"])
        if "follow" in op:
            return self.follow(op)
        if "do" in op:
            return [self.perform(each, ending) for each in op["do"]]
        if "loop" in op:
            return [self.perform(op["body"], f"{ending}-{round}") for round in range(op["loop"])]
        if "parallel" in op:
            with ThreadPoolExecutor(len(op["parallel"])) as threads:
                return [future.result() for future in self.start(threads, op["parallel"], ending)]
        if "race" in op:
            return self.race(op, ending)
        if "settle" in op:
            return self.settle(op, ending)
        if "event" in op:
            return self.event(op, ending)
        if "queue" in op:
            return self.queue(op, ending)
        if "try" in op:
            return self.attempt(op, ending)
        if "if" in op:
            return self.perform(branch(op), ending)
        if "pause" in op:
            return time.sleep(op["pause"] / 1000)
        if "nested" in op:
            return steps.run(op["nested"], lambda _: steps.run("inner", lambda _: None))
        if "hold" in op:
            while is_held(op):
                self.job.sleep(POLL_SECONDS)
            return None
        try:
            return self.perform(op["swallow"], ending)
        except BaseException:
            self.perform(op.get("then"), ending)
            return "swallowed"

    def step(self, op: Op, name: str) -> Any:
        def code(key, op=op, name=name, undone=None):
            self.begin_step(op, name, key, undone)
            if op.get("wait"):
                self.job.steps.sleep("inside", 1)
            while is_held(op):
                time.sleep(POLL_SECONDS)
            time.sleep(op.get("millis", 0) / 1000)
            for page in self.pages(op):
                append("pages", f"{self.job.id} {name} {page}")
                self.job.checkpoint(str(page + 1))
                self.stop_at(op, name, page)

            self.block_if(self.freezes(op, name, "inside"))
            value = self.finish_step(op, name)
            return CLIENT.submit(self.job.queue, kind=op["submit"], payload={"action": "return"}) if "submit" in op else value

        def undo(key, result):
            code(key, op["undo"], f"undo:{name}", {"step": name, "result": result})

        self.block_if(self.freezes(op, name, "before"))
        value = self.job.steps.run(name, code, **step_options(op, undo))
        self.block_if(self.freezes(op, name, "after"))
        return step_result(op, value)

    def start(self, threads: ThreadPoolExecutor, ops: list[Op], ending: str) -> list[Future[Any]]:
        return [threads.submit(self.perform, each, ending) for each in ops]

    def race(self, op: Op, ending: str) -> list[Any]:
        threads = ThreadPoolExecutor(len(op["race"]))
        futures = self.start(threads, op["race"], ending)
        done, _ = wait(futures, return_when=FIRST_COMPLETED)
        threads.shutdown(wait=False)
        place = min(map(futures.index, done))
        return [place, None if op.get("peek") else futures[place].result(), self.perform(sequel(op, place), ending)]

    def settle(self, op: Op, ending: str) -> list[Any]:
        with ThreadPoolExecutor(len(op["settle"])) as threads:
            futures = self.start(threads, op["settle"], ending)
            wait(futures)
        return ["rejected" if future.exception() else future.result() for future in futures]

    def event(self, op: Op, ending: str) -> Any:
        outcomes, is_done = {}, threading.Event()

        def work():
            outcomes[0] = self.outcome(op["event"], ending)
            is_done.set()

        threading.Thread(target=work, daemon=True).start()
        is_done.wait()
        return results(outcomes)[0]

    def queue(self, op: Op, ending: str) -> list[Any]:
        outcomes, places = {}, Queue()
        for place in range(len(op["queue"])):
            places.put(place)

        def work():
            while (place := places.get()) is not None:
                outcomes[place] = self.outcome(op["queue"][place], ending)
                places.task_done()

        for _ in range(op["workers"]):
            threading.Thread(target=work, daemon=True).start()
        try:
            places.join()
        finally:
            for _ in range(op["workers"]):
                places.put(None)
        return results(outcomes)

    def outcome(self, op: Op, ending: str) -> Any:
        try:
            return self.perform(op, ending)
        except Exception as error:
            return error

    def attempt(self, op: Op, ending: str) -> Any:
        try:
            return self.perform(op["try"], ending)
        except CLASSES[op.get("except")] as error:
            if op["except"] not in ("any", class_of(error)):
                raise
            result = {"caught": class_of(error), "then": self.perform(op.get("then"), ending)}
            if op.get("raise"):
                raise
            return result
        finally:
            self.perform(op.get("finally"), ending)

    def block_if(self, is_frozen: bool) -> None:
        if is_frozen:
            time.sleep(86_400)


class AsyncRun(Run):
    async def main(self, ops: list[Op]) -> list[Any]:
        try:
            return [await self.perform(op, "") for op in ops]
        finally:
            await self.block_if(self.is_frozen)

    async def perform(self, op: Op | None, ending: str) -> Any:
        await self.block_if(self.is_frozen)
        steps = self.job.steps
        if op is None:
            return None
        if "run" in op:
            return await self.step(op, op["run"] + ending)
        if "gather" in op:
            return places(await steps.gather_async(op["gather"] + ending, children(op), **gather_options(op)))
        if "sleep" in op:
            return await steps.sleep_async(op["sleep"] + ending, op["seconds"])
        if "signal" in op:
            return await steps.signal_async(op["signal"] + ending, **chosen(op, "of", "seconds", "default"))
        if "receive" in op:
            return await steps.receive_async(op["receive"] + ending, **chosen(op, "of", "seconds", "default"))
        if "select" in op:
            return event_of(await steps.select_async(op["select"] + ending, **chosen(op, "channels", "signals", "seconds")))
        if "rollback" in op:
            return await steps.rollback_async()
        if "submit" in op and op.get("thread"):
            return await asyncio.get_running_loop().run_in_executor(None, self.submit_on_thread, op)
        if "submit" in op:
            await ASYNC_CLIENT.submit(self.job.queue, op.get("id"), op["submit"], op.get("payload"))
            return None
        if "continue" in op:
            return self.job.continue_with({"ops": op["continue"]})
        if "release" in op:
            return await self.perform(op["release"].get(str(self.release)), ending)
        if "limit" in op:
            async with async_limiter():
                return await self.perform(op["limit"], ending)
        if "set" in op:
            return set(op["set"])
        if "follow" in op:
            return self.follow(op)
        if "do" in op:
            return [await self.perform(each, ending) for each in op["do"]]
        if "loop" in op:
            return [await self.perform(op["body"], f"{ending}-{round}") for round in range(op["loop"])]
        if "parallel" in op:
            return await self.parallel(op, ending)
        if "race" in op:
            return await self.race(op, ending)
        if "settle" in op:
            return await self.settle(op, ending)
        if "event" in op:
            return await self.event(op, ending)
        if "queue" in op:
            return await self.queue(op, ending)
        if "try" in op:
            return await self.attempt(op, ending)
        if "if" in op:
            return await self.perform(branch(op), ending)
        if "pause" in op:
            return await asyncio.sleep(op["pause"] / 1000)
        if "nested" in op:
            return await steps.run_async(op["nested"], lambda _: steps.run_async("inner", lambda _: None))
        if "hold" in op:
            return await self.hold(op)
        try:
            return await self.perform(op["swallow"], ending)
        except BaseException:
            await self.perform(op.get("then"), ending)
            return "swallowed"

    async def step(self, op: Op, name: str) -> Any:
        async def code(key, op=op, name=name, undone=None):
            self.begin_step(op, name, key, undone)
            if op.get("wait"):
                await self.job.steps.sleep_async("inside", 1)
            await self.hold(op)
            if "millis" in op:
                await asyncio.sleep(op["millis"] / 1000)
            for page in self.pages(op):
                append("pages", f"{self.job.id} {name} {page}")
                await self.job.checkpoint_async(str(page + 1))
                self.stop_at(op, name, page)

            await self.block_if(self.freezes(op, name, "inside"))
            value = self.finish_step(op, name)
            return await ASYNC_CLIENT.submit(self.job.queue, kind=op["submit"], payload={"action": "return"}) if "submit" in op else value

        async def undo(key, result):
            await code(key, op["undo"], f"undo:{name}", {"step": name, "result": result})

        await self.block_if(self.freezes(op, name, "before"))
        value = await self.job.steps.run_async(name, code, **step_options(op, undo))
        await self.block_if(self.freezes(op, name, "after"))
        return step_result(op, value)

    async def parallel(self, op: Op, ending: str) -> list[Any]:
        if not (op.get("cancel") and hasattr(asyncio, "TaskGroup")):
            return await asyncio.gather(*(self.perform(each, ending) for each in op["parallel"]))

        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(self.perform(each, ending)) for each in op["parallel"]]
        return [task.result() for task in tasks]

    async def race(self, op: Op, ending: str) -> list[Any]:
        tasks = [asyncio.create_task(self.perform(each, ending)) for each in op["race"]]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            if op.get("cancel"):
                for task in tasks:
                    task.cancel()
        place = min(map(tasks.index, done))
        return [place, None if op.get("peek") else tasks[place].result(), await self.perform(sequel(op, place), ending)]

    async def settle(self, op: Op, ending: str) -> list[Any]:
        outcomes = await asyncio.gather(*(self.perform(each, ending) for each in op["settle"]), return_exceptions=True)
        return ["rejected" if isinstance(each, BaseException) else each for each in outcomes]

    async def event(self, op: Op, ending: str) -> Any:
        outcomes, is_done = {}, asyncio.Event()

        async def work():
            outcomes[0] = await self.outcome(op["event"], ending)
            is_done.set()

        self.tasks.append(asyncio.create_task(work()))
        await is_done.wait()
        return results(outcomes)[0]

    async def queue(self, op: Op, ending: str) -> list[Any]:
        outcomes, places = {}, asyncio.Queue()
        for place in range(len(op["queue"])):
            places.put_nowait(place)

        async def work():
            while True:
                place = await places.get()
                outcomes[place] = await self.outcome(op["queue"][place], ending)
                places.task_done()

        workers = [asyncio.create_task(work()) for _ in range(op["workers"])]
        await places.join()
        for worker in workers:
            worker.cancel()
        return results(outcomes)

    async def outcome(self, op: Op, ending: str) -> Any:
        try:
            return await self.perform(op, ending)
        except Exception as error:
            return error

    async def attempt(self, op: Op, ending: str) -> Any:
        try:
            return await self.perform(op["try"], ending)
        except CLASSES[op.get("except")] as error:
            if op["except"] not in ("any", class_of(error)):
                raise
            result = {"caught": class_of(error), "then": await self.perform(op.get("then"), ending)}
            if op.get("raise"):
                raise
            return result
        finally:
            await self.perform(op.get("finally"), ending)

    async def hold(self, op: Op) -> None:
        while is_held(op):
            await asyncio.sleep(POLL_SECONDS)

    async def block_if(self, is_frozen: bool) -> None:
        if is_frozen:
            await asyncio.sleep(86_400)


def class_of(error: BaseException) -> str:
    """Names only an error that is whole, so that a recorded one must come back with its message and attributes."""
    if isinstance(error, Broken) and str(error) == "secret-text":
        return "Broken"
    if isinstance(error, Declined) and (error.code, error.reason) == ("declined", "no funds"):
        return "Declined"
    if isinstance(error, WaitTimedOut):
        return "WaitTimedOut"
    return CODES.get(error.code, "other") if isinstance(error, Permanent) else "other"


def results(outcomes: dict[int, Any]) -> list[Any]:
    """Returns the results in the order of their places, or raises the first error."""
    ordered = [outcomes[place] for place in sorted(outcomes)]
    for each in ordered:
        if isinstance(each, Exception):
            raise each
    return ordered


def event_of(selected: Any) -> Op | None:
    return selected and {"name": selected.name, "value": selected.value}


def step_options(op: Op, undo: Any) -> dict[str, Any]:
    options = chosen(op, "max_attempts")
    if "undo" in op:
        options["undo"] = undo
    if "backoff" in op:
        options["backoff"] = {"first_seconds": op["backoff"], "max_seconds": op["backoff"], "jitter": 0}
    if "timeout" in op:
        options["timeout_seconds"] = op["timeout"]
    return options


def gather_options(op: Op) -> dict[str, Any]:
    return chosen(op, "allow_failures", "seconds", "cancel")


def step_result(op: Op, value: Any) -> Any:
    if "submit" in op:
        return isinstance(value, (JobHandle, AsyncJobHandle))
    if "type" not in op:
        return value
    sample = SAMPLES[op["type"]]
    return type(value) is type(sample) and value == sample


def branch(op: Op) -> Op | None:
    return op.get("then" if os.path.exists(op["if"]) else "else")


def sequel(op: Op, place: int) -> Op | None:
    return op["then"][place] if "then" in op else None


def is_held(op: Op) -> bool:
    return "hold" in op and not os.path.exists(op["hold"])


def children(op: Op) -> list[NewJob]:
    return [NewJob(each["kind"], each["payload"], **chosen(each, "group")).in_queue(each.get("queue", "jobs")) for each in op["children"]]


def chosen(op: Op, *names: str) -> dict[str, Any]:
    return {name: op[name] for name in names if name in op}


def places(results: list[Any]) -> list[Any]:
    return [{"error": each.code or each.state} if isinstance(each, JobFailed) else each for each in results]


def create(path: str) -> bool:
    """Creates the file, and returns false if it exists already."""
    try:
        Path(path).touch(exist_ok=False)
    except FileExistsError:
        return False
    return True


def lines(path: str) -> list[str]:
    return Path(path).read_text().splitlines()


def append(path: str, line: str) -> None:
    with open(path, "a") as file:
        file.write(f"{line}\n")
