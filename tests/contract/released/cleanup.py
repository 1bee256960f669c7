"""A worker for the library of 0.4.0, with the registrations that later libraries reject: steps in a task, and `cleanup`."""

import json
import os
from typing import Any

from holdfast import Client, Worker, current_job
from operations import AsyncRun

SETTINGS = json.loads(os.environ["CONTRACT_SETTINGS"])


async def flow(ops: list[dict[str, Any]]) -> list[Any]:
    return await AsyncRun(current_job(), SETTINGS["name"], SETTINGS["release"]).main(ops)


worker = Worker(Client(), ["jobs"], concurrency=SETTINGS["concurrency"], lease_seconds=SETTINGS["lease_seconds"])
worker.task(kind="order", output=True)(flow)
worker.workflow(kind="saga", output=True, cleanup=True)(flow)
