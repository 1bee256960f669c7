"""How a wait leaves a handler that is blocked outside the library, and the timers that a suspension would lose."""

import asyncio
import gc
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextvars import Context
from queue import Queue
from types import SimpleNamespace

import pytest
from holdfast import Permanent, Worker, current_job, run_twice
from holdfast._replay import ending, run
from holdfast._replay.branches import leaving
from holdfast._replay.undo import compensation
from waiting import LIMIT, until, until_state
lazy import anyio


@pytest.fixture
def no_time_limit(monkeypatch):
    """Makes a handler hang unless the engine sees that it is at rest."""
    monkeypatch.setattr(run, "BUSY_SECONDS", 10 * LIMIT)


async def in_a_task_group_of_anyio(steps):
    async with anyio.create_task_group() as group:
        group.start_soon(steps.signal_async, "go")


async def behind_an_event_of_anyio(steps):
    is_done = anyio.Event()

    async def listen():
        await steps.signal_async("go")
        is_done.set()

    task = asyncio.create_task(listen())
    await is_done.wait()
    await task


async def behind_a_future(steps):
    future = asyncio.get_running_loop().create_future()

    async def listen():
        future.set_result(await steps.signal_async("go"))

    task = asyncio.create_task(listen())
    await future
    await task


async def beside_idle_consumers(steps):
    queue = asyncio.Queue()
    queue.put_nowait("go")

    async def consume():
        while True:
            await steps.signal_async(await queue.get())
            queue.task_done()

    consumers = [asyncio.create_task(consume()) for _ in range(3)]
    await queue.join()
    for consumer in consumers:
        consumer.cancel()


def joining_a_consumer(steps):
    queue = Queue()
    with ThreadPoolExecutor(2) as threads:
        threads.submit(queue.get)
        threads.submit(lambda: queue.put(steps.signal("go")))


@pytest.mark.usefixtures("no_time_limit")
@pytest.mark.parametrize("wait", [in_a_task_group_of_anyio, behind_an_event_of_anyio, behind_a_future, beside_idle_consumers,
                                  joining_a_consumer])
def test_a_wait_leaves_the_handler_at_once(client, start, caplog, wait):
    worker = Worker(client, "q")

    async def on_loop():
        await wait(current_job().steps)

    job = worker.workflow(kind="k")((lambda: wait(current_job().steps)) if wait is joining_a_consumer else on_loop).submit()
    start(worker)
    until_state(job, "waiting").signal("go")
    until_state(job, "succeeded")
    gc.collect()
    assert caplog.messages == []


@pytest.mark.parametrize("is_async", [False, True])
def test_the_event_in_which_a_library_waits_for_io_does_not_suspend_the_main_line(client, is_async):
    worker, library = Worker(client, "q"), {"__name__": "http_library", "__file__": f"{sys.prefix}/site-packages/http_library.py"}
    exec("def fetch(has_data): has_data.wait()\nasync def fetch_async(has_data): await has_data.wait()", library)

    def order():
        loser, has_data = ThreadPoolExecutor().submit(current_job().steps.signal, "never"), threading.Event()
        Context().run(threading.Timer(0.3, has_data.set).start)  # The engine does not know this thread.
        library["fetch"](has_data)
        return loser.done()

    async def order_async():
        loser, has_data = asyncio.create_task(current_job().steps.signal_async("never")), asyncio.Event()
        asyncio.get_running_loop().call_later(0.3, has_data.set)
        await library["fetch_async"](has_data)
        return loser.done()

    job = worker.workflow(output=True)(order_async if is_async else order).submit()
    worker.drain()
    assert job.result(0) is False


def test_leaving_a_handler_spares_a_thread_that_has_the_id_of_an_ended_branch():
    has_ended, may_end = threading.Thread(), threading.Event()
    has_ended.start()
    has_ended.join()

    with ThreadPoolExecutor() as threads:
        has_ended._ident = threads.submit(threading.get_ident).result()
        waiting = threads.submit(may_end.wait)
        until(lambda: may_end._cond._waiters)
        leaving.interrupt(SimpleNamespace(_root=None), [has_ended])
        may_end.set()
    assert waiting.result()


def test_a_handler_that_polls_a_waiting_branch_is_stopped(client, monkeypatch):
    worker = Worker(client, "q")
    monkeypatch.setattr(run, "BUSY_SECONDS", 0)
    monkeypatch.setattr(ending, "STUCK_SECONDS", 0.3)

    @worker.workflow
    async def poll():
        values = []

        async def listen():
            values.append(await current_job().steps.signal_async("go"))

        task = asyncio.create_task(listen())
        while not values:
            await asyncio.sleep(0.01)
        await task

    job = poll.submit()
    worker.drain()
    assert job.refresh()["error"]["code"] == "stuck_handler" and "suspended for go" in job["error"]["message"]


@pytest.mark.parametrize("is_async", [False, True])
def test_a_cancel_ends_a_handler_that_is_busy_outside_steps(client, start, monkeypatch, is_async):
    worker, has_begun = Worker(client, "q", lease_seconds=1), threading.Event()
    monkeypatch.setattr(compensation, "BUSY_SECONDS", 0)

    async def on_loop():
        has_begun.set()
        await asyncio.sleep(3600)

    job = worker.workflow(kind="k")(on_loop if is_async else lambda: has_begun.set() or current_job().sleep(3600)).submit()
    start(worker)
    assert has_begun.wait(LIMIT)
    until_state(job.cancel(), "cancelled")


async def in_wait(job):
    await asyncio.wait([asyncio.create_task(job.steps.signal_async("paid"))], timeout=60)


async def in_wait_for(job):
    await asyncio.wait_for(job.steps.receive_async("paid"), 60)


def in_a_future(job):
    with ThreadPoolExecutor() as threads:
        threads.submit(job.steps.signal, "paid").result(timeout=60)


@pytest.mark.parametrize("handler", [in_wait, in_wait_for, in_a_future])
def test_a_timeout_around_a_wait_stops_the_job(monkeypatch, handler):
    monkeypatch.setattr(run, "BUSY_SECONDS", 0.2)
    with pytest.raises(Permanent, match="pass seconds to the wait"):
        run_twice(handler, workflow=True)


def test_a_timeout_around_a_step_does_not_prevent_its_retry():
    async def handler(job):
        return await asyncio.wait_for(job.steps.run_async("quote", lambda key: 1 / (job.attempt - 1)), 60)

    assert run_twice(handler, workflow=True) == 1


def test_a_timeout_around_slow_io_is_not_one_around_the_pending_wait(client, monkeypatch):
    worker = Worker(client, "q")
    monkeypatch.setattr(run, "BUSY_SECONDS", 0)

    @worker.workflow(output=True)
    async def order():
        loser = asyncio.create_task(current_job().steps.signal_async("never"))
        await asyncio.wait_for(asyncio.sleep(0.3), 60)
        return loser.done()

    job = order.submit()
    worker.drain()
    assert job.result(0) is False
