"""Async handlers that block their loop, beyond the scenarios that `tests/contract` has for all workers."""

import asyncio
import subprocess
import sys
import threading
import time

from holdfast import Worker
from waiting import LIMIT, until, until_state

APPLICATION = """
import asyncio, time
from holdfast import Client, Worker

worker = Worker(Client(), "q", lease_seconds=3)

@worker.on("block", timeout_seconds=1)
async def block(job):
    time.sleep(600)

asyncio.run(worker.run_async())
"""


def test_time_in_which_another_job_blocks_the_loop_costs_no_attempt(client, start, caplog):
    worker, release, runs = Worker(client, "q", concurrency=3), threading.Event(), []

    @worker.on("wait", timeout_seconds=3, max_attempts=1)
    async def wait(job):
        runs.append(job.id)
        while not release.is_set():
            await asyncio.sleep(0.01)

    @worker.on("block")
    async def block(job):
        async def subtask():
            while len(runs) < 2:
                await asyncio.sleep(0.01)
            time.sleep(5.5)  # Outlasts the deadline that the server was told first.
            release.wait(LIMIT)

        await asyncio.gather(subtask())

    client.submit("q", kind="block")
    extended, returned = client.submit("q", "extended", "wait"), client.submit("q", "returned", "wait", timeout_seconds=5)
    start(worker)
    until(lambda: "q/returned stopped: other jobs blocked its loop" in caplog.text)
    release.set()
    assert [until_state(job, "succeeded")["attempt"] for job in (extended, returned)] == [1, 1]
    assert sorted(runs) == ["extended", "returned", "returned"]


def test_a_handler_that_blocks_the_applications_loop_ends_the_process(client):
    job = client.submit("q", "culprit", "block", max_attempts=1)
    ended = subprocess.run([sys.executable, "-c", APPLICATION], capture_output=True, text=True, timeout=2 * LIMIT)
    assert ended.returncode == 1 and "job q/culprit blocks the event loop beyond its timeout" in ended.stderr
    assert job.refresh()["state"] == "quarantined" and "timeout" in str(job["timeline"])
