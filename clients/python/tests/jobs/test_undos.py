"""Undos with Python's closures, threads, tasks and `with` blocks. `tests/contract` has the rules that all workers share."""

import asyncio
import gc
import itertools
import sqlite3
import threading
import time
from contextlib import closing, suppress
from functools import partial

import pytest
from holdfast import Permanent, Worker, current_job, run_twice
from holdfast._replay.undo import compensation

ITEMS = ["a", "b", "c"]


def with_a_lambda(steps, refund):
    for item in ITEMS:
        steps.run(item, str, undo=lambda key, result: refund(item))  # noqa: B023


def with_a_local_function(steps, refund):
    def give_back():
        refund(item)

    for item in ITEMS:  # noqa: B007
        steps.run(item, str, undo=partial(lambda function, key, result: function(), give_back))


def with_a_counter(steps, refund):
    place = 0
    while place < len(ITEMS):
        steps.run(ITEMS[place], str, undo=lambda key, result: refund(ITEMS[place]))  # noqa: B023
        place += 1


def with_a_comprehension(steps, refund):
    [steps.run(item, str, undo=lambda key, result: refund(item)) for item in ITEMS]  # noqa: B023


def with_its_own_target(steps, refund):
    def charge(item):
        payment = None
        payment = steps.run(item, lambda key: item, undo=lambda key, result: refund(payment))

    for item in ITEMS:
        charge(item)


@pytest.mark.parametrize("charge", [with_a_lambda, with_a_local_function, with_a_counter, with_a_comprehension, with_its_own_target])
def test_an_undo_sees_the_values_of_its_own_iteration(charge):
    refunds = []
    run_twice(lambda job: charge(job.steps, refunds.append) or job.steps.rollback(), workflow=True)
    assert refunds == ["c", "c", "b", "b", "a", "a"]


def test_an_undo_sees_its_iteration_although_its_step_is_awaited_later():
    refunds = set()

    async def handler(job):
        await asyncio.gather(*(job.steps.run_async(item, str, undo=lambda key, result: refunds.add(item)) for item in ITEMS))  # noqa: B023
        await job.steps.rollback_async()

    run_twice(handler, workflow=True)
    assert refunds == set(ITEMS)


def assigned_by_the_call(steps):
    for item in ITEMS:
        payment = steps.run(item, pytest.fail, undo=lambda key, result: print(payment))  # noqa: B023


def assigned_afterwards(steps):
    payment = ""
    for item in ITEMS:
        response = steps.run(item, pytest.fail, undo=lambda key, result: print(payment))  # noqa: B023
        payment = response["id"]


def assigned_in_a_clause(steps):
    for item in ITEMS:
        try:
            raise KeyError
        except KeyError:
            payment = steps.run(item, pytest.fail, undo=lambda key, result: print(payment))  # noqa: B023
        print(item)


@pytest.mark.parametrize("charge", [assigned_by_the_call, assigned_afterwards, assigned_in_a_clause])
def test_an_undo_may_not_use_a_variable_that_its_loop_assigns_after_the_step(charge):
    with pytest.raises(Permanent, match="uses the variable payment"):
        run_twice(lambda job: charge(job.steps), workflow=True)


def test_an_undo_may_assign_a_variable_of_its_handler():
    count = 0

    def undo(key, result):
        nonlocal count
        count += 1

    run_twice(lambda job: job.steps.run("charge", str, undo=undo) and job.steps.rollback(), workflow=True)
    assert count == 2


@pytest.mark.parametrize("is_async", [False, True])
def test_the_undos_of_a_cancel_use_the_connection_that_the_handler_has_open(client, is_async):
    worker, rows = Worker(client, "q"), []

    def order():
        steps = current_job().steps
        with closing(sqlite3.connect(":memory:")) as database:  # Only this thread may use it.
            steps.run("charge", str, undo=lambda key, result: rows.extend(database.execute("select 1")))
            steps.signal("never")

    async def order_async():
        steps = current_job().steps
        with closing(sqlite3.connect(":memory:")) as database:
            await steps.run_async("charge", str, undo=lambda key, result: rows.extend(database.execute("select 1")))
            await steps.signal_async("never")

    job = worker.workflow(order_async if is_async else order).submit()
    worker.drain()
    job.cancel()
    worker.drain()
    assert (job.refresh()["state"], rows) == ("cancelled", [(1,)])


def test_a_step_with_an_undo_outlasts_a_task_that_is_cancelled_again_and_again():
    effects = []

    async def handler(job):
        has_begun = asyncio.Event()

        async def charge(key):
            has_begun.set()
            await asyncio.sleep(0.05)
            effects.append("charged")

        task = asyncio.create_task(job.steps.run_async("charge", charge, undo=lambda key, result: effects.append("refunded")))
        await job.steps.run_async("check", lambda key: has_begun.wait())
        while task.cancel():
            await asyncio.sleep(0)
        await job.steps.rollback_async()

    run_twice(handler, workflow=True)
    assert effects[-3:] == ["charged", "refunded", "refunded"]


def test_a_replay_lets_a_loser_in_io_declare_its_undo_before_the_winner_cancels_it(client):
    worker, refunds = Worker(client, "q"), []

    @worker.workflow
    async def order():
        steps, has_begun, has_lost = current_job().steps, asyncio.Event(), asyncio.Event()

        async def charge(key):
            has_begun.set()
            await has_lost.wait()

        async def pay():
            await asyncio.sleep(0.1)
            await steps.run_async("charge", charge, undo=lambda key, result: refunds.append(key))

        loser = asyncio.create_task(pay())
        await steps.run_async("check", lambda key: has_begun.wait())
        loser.cancel()
        has_lost.set()
        await steps.signal_async("never")

    job = order.submit()
    worker.drain()
    job.cancel()
    worker.drain()
    assert (job.refresh()["state"], len(refunds)) == ("cancelled", 1)


def test_the_same_overtaken_branch_wins_a_race_in_every_run():
    winners = []

    async def handler(job):
        calls = {"b": job.steps.signal_async("b"), "a": job.steps.sleep_async("a", 60), "rollback": job.steps.rollback_async()}
        tasks = [asyncio.create_task(call, name=name) for name, call in calls.items()]
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        winners.append([task.get_name() for task in done])
        await tasks[-1]
        await job.steps.sleep_async("rest", 60)

    run_twice(handler, workflow=True)
    assert winners == [["a"]] * 3


def test_an_overtaken_branch_that_nothing_awaits_is_not_logged(client, caplog):
    worker = Worker(client, "q")

    @worker.workflow
    async def order():
        steps = current_job().steps
        asyncio.create_task(steps.signal_async("never"))
        await steps.run_async("charge", str, undo=lambda key, result: None)
        await steps.rollback_async()

    job = order.submit()
    worker.drain()
    gc.collect()
    assert (job.refresh()["state"], caplog.messages) == ("succeeded", [])


def test_a_branch_that_ignores_a_rollback_for_ever_stops_the_job():
    async def handler(job):
        async def insist():
            for attempt in itertools.count():
                with suppress(Permanent):
                    await job.steps.signal_async(f"approval-{attempt}")

        await asyncio.gather(insist(), job.steps.rollback_async())

    with pytest.raises(Permanent) as raised:
        run_twice(handler, workflow=True)
    assert raised.value.code == "stuck_handler"


@pytest.mark.parametrize("is_async", [False, True])
def test_an_undo_waits_for_the_code_of_an_attempt_that_has_timed_out(client, is_async):
    worker, effects = Worker(client, "q"), []
    options = {"undo": lambda key, result: effects.append("undone"), "timeout_seconds": 1, "max_attempts": 1}

    def book(key):
        time.sleep(1.4)
        effects.append("booked")

    async def book_async(key):
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        await asyncio.sleep(0.4)
        effects.append("booked")

    def order():
        with suppress(TimeoutError):
            current_job().steps.run("book", book, **options)
        current_job().steps.rollback()

    async def order_async():
        with suppress(TimeoutError):
            await current_job().steps.run_async("book", book_async, **options)
        await current_job().steps.rollback_async()

    job = worker.workflow(order_async if is_async else order).submit()
    worker.drain()
    assert (job.refresh()["state"], effects) == ("succeeded", ["booked", "undone"])


def test_an_undo_fails_while_an_attempt_of_an_earlier_delivery_does_not_end(client, monkeypatch):
    worker, may_end, undone = Worker(client, "q"), threading.Event(), []

    @worker.workflow(max_attempts=1)
    def order():
        current_job().steps.run("book", lambda key: may_end.wait(), undo=lambda key, result: undone.append(key), timeout_seconds=1)

    job = order.submit()
    worker.drain()
    job.cancel()
    with monkeypatch.context() as patch:
        patch.setattr(compensation, "STUCK_SECONDS", 0.1)
        worker.drain()
    may_end.set()

    error = job.refresh()["error"]
    assert (error["code"], undone) == ("undo_failed", [])
    assert "still running" in error["message"]

    client.replay("q", job.id)
    worker.drain()
    assert (job.refresh()["state"], len(undone)) == ("cancelled", 1)


@pytest.mark.parametrize("style", ["async", "plain", "own_loop"])
def test_an_undo_gets_the_semaphore_that_its_handler_holds(client, monkeypatch, style):
    worker, undone = Worker(client, "q"), []
    if style == "plain":  # The holder of a thread's semaphore is unknown, so the engine goes by time.
        monkeypatch.setattr(compensation, "STUCK_SECONDS", 0.1)

    def order():
        limiter = threading.Semaphore()

        def refund(key, result):
            with limiter:
                undone.append(key)

        with limiter:
            current_job().steps.run("charge", str, undo=refund)
            current_job().steps.signal("never")

    async def order_async():
        limiter = asyncio.Semaphore()

        async def refund(key, result):
            async with limiter:
                await asyncio.sleep(0.05)
                undone.append(key)

        async with limiter:
            await current_job().steps.run_async("charge", str, undo=refund)
            await current_job().steps.signal_async("never")

    handler = {"async": order_async, "plain": order, "own_loop": lambda: asyncio.run(order_async())}[style]
    job = worker.workflow(kind="order")(handler).submit()
    worker.drain()
    job.cancel()
    worker.drain()
    assert (job.refresh()["state"], len(undone)) == ("cancelled", 1)


def test_the_failure_of_an_undo_without_a_message_names_only_the_code():
    def refund(key, result):
        raise Permanent("no")

    with pytest.raises(Permanent, match=r"has failed: no \(try"):
        run_twice(lambda job: job.steps.run("charge", str, undo=refund) and job.steps.rollback(), workflow=True)


MISTAKES = {
    "duplicate_step": lambda steps, undo: steps.run("charge", str),
    "invalid": lambda steps, undo: steps.sleep("rest", None),
    "invalid_output": lambda steps, undo: steps.run("ship", lambda key: object(), undo=undo),
}


@pytest.mark.parametrize("code", MISTAKES)
def test_a_job_that_the_library_has_stopped_is_undone_by_a_cancel(client, code):
    worker, results = Worker(client, "q"), []

    def undo(key, result):
        results.append(result)

    @worker.workflow
    def order():
        steps = current_job().steps
        steps.run("charge", lambda key: "paid", undo=undo)
        MISTAKES[code](steps, undo)

    job = order.submit()
    worker.drain()
    assert job.refresh()["error"]["code"] == code

    job.cancel()
    worker.drain()
    assert (job.refresh()["state"], results) == ("cancelled", [None, "paid"] if code == "invalid_output" else ["paid"])


def test_a_blocking_submission_of_a_cancelled_async_handler_does_not_block_its_undos(client):
    worker, effects = Worker(client, "q"), []
    mail = worker.task(kind="mail")(lambda: effects.append("mailed"))

    @worker.workflow
    async def order():
        job = current_job()
        await job.steps.run_async("charge", lambda key: client.cancel("q", job.id), undo=lambda key, result: effects.append("refunded"))
        mail.submit()

    job = order.submit()
    worker.drain()
    assert (job.refresh()["state"], effects) == ("cancelled", ["refunded"])


def test_a_cancelled_workflow_begins_no_effect_outside_steps(client):
    worker, effects = Worker(client, "q"), []

    @worker.workflow
    def report():
        job = current_job()
        job.steps.run("charge", lambda key: client.cancel("q", job.id), undo=lambda key, result: effects.append("refunded"))
        job.effect("report", probe=bool, run=effects.append)

    job = report.submit()
    worker.drain()
    assert (job.refresh()["state"], effects) == ("cancelled", ["refunded"])
