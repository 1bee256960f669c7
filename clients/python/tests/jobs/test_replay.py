"""The replay engine with Python's own tasks, threads and cancellation. `tests/contract` has the rules that all workers share."""

import asyncio
import gc
import time
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from contextlib import suppress
from decimal import Decimal

import pytest
from holdfast import Client, Permanent, Worker, current_job, run_twice
from holdfast._replay import run
from waiting import events, until


def decline(key):
    raise Permanent("declined", "no funds")


async def never(key):
    await asyncio.Event().wait()


def test_a_workflow_that_a_test_calls_has_its_rules():
    worker, effects = Worker(Client(), "q"), []

    @worker.workflow
    def price(count: int):
        return Decimal(20) * count

    @worker.workflow(max_attempts=2)
    def order():
        steps = current_job().steps
        try:
            steps.run("ship", lambda key: effects.append("ship") or 1 / 0)
        except ZeroDivisionError:
            return steps.gather("refund", [price.new_job(3)])

    assert run_twice(lambda job: order()) == [Decimal(60)]
    assert effects == ["ship"] * 3


def test_the_earliest_wait_of_a_rehearsal_ends_first_and_its_losers_are_not_logged(caplog):
    async def handler(job):
        async def nap(name, *hours):
            for number, each in enumerate(hours):
                await job.steps.sleep_async(f"{name}-{number}", each * 3600)
            return name

        naps = [asyncio.create_task(nap("twice", 2, 2)), asyncio.create_task(nap("once", 3))]
        return (await asyncio.wait(naps, return_when=asyncio.FIRST_COMPLETED))[0].pop().result()

    assert run_twice(handler, workflow=True) == "once"
    gc.collect()
    assert not caplog.messages


def test_branches_that_share_a_list_take_the_same_items_in_every_run():
    runs = []

    async def handler(job):
        items, taken = list(range(6)), []

        async def branch(name):
            while items:
                taken.append((name, item := items.pop()))
                await job.steps.run_async(f"item-{item}", lambda key, item=item: asyncio.sleep(item % 3 / 100))

        await asyncio.gather(branch("a"), branch("b"))
        runs.append(taken)
        await job.steps.sleep_async("rest", 60)

    run_twice(handler, workflow=True)
    assert runs == [runs[0]] * 3


def test_a_branch_keeps_its_win_although_a_replay_repeats_its_io(client, account):
    worker, winners = Worker(client, "q"), []

    @worker.workflow
    async def race():
        steps, has_won = current_job().steps, asyncio.Event()

        async def early():
            await steps.run_async("early", lambda key: None)
            await asyncio.sleep(0.05)

        async def late(key):
            await has_won.wait()
            await asyncio.sleep(0.5)

        tasks = [asyncio.create_task(early(), name="early"), asyncio.create_task(steps.run_async("late", late), name="late")]
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        winners.append([task.get_name() for task in done])
        has_won.set()
        await steps.signal_async("go")

    job = race.submit()
    worker.drain()
    job.signal("go")
    worker.drain()
    assert (job.refresh()["state"], winners) == ("succeeded", [["early"]] * 2)


def test_a_step_that_timed_out_does_so_in_every_run(client, monkeypatch):
    worker, runs, limits = Worker(client, "q"), [], [0.2, 0.2, None]

    @worker.workflow(output=True)
    async def quote():
        steps = current_job().steps
        try:
            return await asyncio.wait_for(steps.run_async("quote", lambda key: runs.append(key) or never(key)), limits.pop(0))
        except TimeoutError:
            await steps.signal_async("first")
            await steps.signal_async("second")

    job = quote.submit()
    worker.drain()
    assert [(part["name"], part["error"]["code"]) for part in job.parts()] == [("quote", "abandoned")]
    job.signal("first")
    worker.drain()
    assert (job.refresh()["waiting_for"]["name"], len(runs)) == ("second", 1)
    monkeypatch.setattr(run, "STUCK_SECONDS", 0)
    job.signal("second")
    worker.drain()
    assert job.refresh()["error"]["code"] == "diverged" and "the step quote" in job["error"]["message"]


def test_a_signal_does_not_win_later_against_a_timeout_that_has_fired(client):
    worker = Worker(client, "q")

    @worker.workflow(output=True)
    async def approval():
        steps, has_timed_out = current_job().steps, asyncio.Event()
        beside = asyncio.create_task(steps.run_async("beside", lambda key: has_timed_out.wait()))
        try:
            answer = await asyncio.wait_for(steps.signal_async("approved"), 0.1)
        except TimeoutError:
            answer = "late"
        has_timed_out.set()
        await beside
        await steps.signal_async("go")
        return answer

    job = approval.submit()
    worker.drain()
    job.signal("approved", "yes").signal("go")
    worker.drain()
    assert job.result(0) == "late"


def test_a_cancelled_wait_is_dropped_while_the_next_step_runs(client):
    worker = Worker(client, "q")

    @worker.workflow
    async def race():
        job = current_job()

        def until_waits(count):
            return lambda key: asyncio.to_thread(until, lambda: len(client.job("q", job.id).get("waits") or []) == count)

        loser = asyncio.create_task(job.steps.signal_async("never", seconds=60))
        await job.steps.run_async("winner", until_waits(1))
        loser.cancel()
        await job.steps.run_async("next", until_waits(0))

    job = race.submit()
    worker.drain()
    assert job.refresh()["state"] == "succeeded"


def test_a_timeout_that_leaves_the_handler_is_retried(client):
    worker, codes = Worker(client, "q"), [never, lambda key: "quoted"]

    @worker.workflow(output=True, backoff={"first_seconds": 0})
    async def quote():
        return await asyncio.wait_for(current_job().steps.run_async("quote", codes.pop(0)), 0.2 if codes else None)

    job = quote.submit()
    worker.drain()
    assert job.result(0) == "quoted"


def test_a_task_group_loses_no_step_to_a_retry_and_reports_a_recorded_failure(client):
    worker, runs = Worker(client, "q"), []

    @worker.workflow(backoff={"first_seconds": 0})
    async def trip():
        steps, has_failed, has_finished = current_job().steps, asyncio.Event(), asyncio.Event()

        async def slow(key):
            await has_failed.wait()
            await asyncio.sleep(0.05)
            runs.append("slow")
            has_finished.set()

        async def flaky(key):
            if has_failed.is_set():
                await has_finished.wait()
            has_failed.set()
            runs.append("flaky")
            return decline(key) if "slow" in runs else 1 / 0

        async with asyncio.TaskGroup() as group:
            group.create_task(steps.run_async("slow", slow))
            group.create_task(steps.run_async("flaky", flaky))

    job = trip.submit()
    worker.drain()
    error = client.job("q", job.id, payload=True)["error"]
    assert runs == ["flaky", "slow", "flaky"]
    assert (error["code"], error["message"]) == ("declined", "step flaky: no funds") and "in decline" in error["stack"]


def test_a_cancellation_lets_an_async_step_finish_and_then_cancels_the_handler(client):
    worker, seen = Worker(client, "q"), []

    @worker.workflow
    async def order():
        job = current_job()

        async def charge(key):
            await asyncio.to_thread(client.cancel, "q", job.id)
            await job.checkpoint_async("learns of the cancellation")
            await asyncio.sleep(0.05)
            seen.append("charged")

        await job.steps.run_async("charge", charge)
        await never("")

    job = order.submit()
    worker.drain()
    assert (job.refresh()["state"], seen, [part["name"] for part in job.parts()]) == ("cancelled", ["charged"], ["charge"])


@pytest.mark.parametrize("is_slow", [False, True])
def test_a_loser_does_not_suspend_a_main_line_that_is_in_io(client, monkeypatch, is_slow):
    worker, runs = Worker(client, "q"), []
    if is_slow:
        monkeypatch.setattr(run, "BUSY_SECONDS", 0)

    @worker.workflow(output=True)
    def race():
        steps, threads = current_job().steps, ThreadPoolExecutor(2)
        runs.append(steps)
        wait([threads.submit(steps.signal, "never"), threads.submit(steps.run, "first", str)], return_when=FIRST_COMPLETED)
        threads.shutdown(wait=False)
        time.sleep(0.5)
        return steps.run("second", lambda key: "done")

    job = race.submit()
    worker.drain()
    assert (job.result(0), events(job).count("delivered")) == ("done", 1)
    assert len(runs) == 1 or is_slow


def test_a_loop_that_catches_an_error_of_the_library_ends():
    def handler(job):
        while True:
            with suppress(Exception):
                return job.steps.run("ship", decline)

    with pytest.raises(Permanent, match="the name ship is used twice"):
        run_twice(handler, workflow=True)


def test_a_blocking_call_may_not_hold_up_another_on_its_loop():
    async def handler(job):
        alone = job.steps.run("alone", lambda key: 1)
        other = asyncio.create_task(job.steps.run_async("other", lambda key: asyncio.sleep(0.05)))
        await asyncio.sleep(0)
        return alone + job.steps.run("beside", lambda key: 1) + await other

    with pytest.raises(Permanent, match="beside would block the event loop"):
        run_twice(handler, workflow=True)


def test_a_handle_returns_a_workflows_types(client):
    worker = Worker(client, "q")

    @worker.workflow(output=True)
    def price():
        return current_job().steps.run("price", lambda key: Decimal(20)) * 3

    job = price.submit()
    worker.drain()
    assert job.result(0) == Decimal(60)
