"""Versions, recorded client calls, step options, messages and cancels, as far as they are particular to Python."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import pytest
from holdfast import JobHandle, NewJob, Permanent, Stopped, Unsupported, Worker, current_job, run_twice
from waiting import LIMIT, until, until_state


def mail_task(worker, sent):
    @worker.task(output=True)
    def mail(to: str) -> str:
        sent.append(to)
        return to

    return mail


def run_through_sleeps(client, worker, job):
    worker.drain()
    while job.refresh()["state"] == "waiting":
        client.run("q", job.id)
        worker.drain()
    return job.result(0)


def test_each_payload_version_of_a_workflow_has_its_own_handler(client):
    old_worker, new_worker = Worker(client, "q"), Worker(client, "q")
    old = old_worker.workflow(kind="order", output=True)(lambda: "charged")
    new_worker.workflow(kind="order", output=True)(old.function)
    new = new_worker.workflow(kind="order", output=True, payload_version=2)(lambda: "approved first")

    job = new.submit()
    old_worker.drain()
    assert (job.refresh()["payload_version"], job["error"]["class"]) == (2, "unsupported")

    earlier = old.submit()
    client.run("q", job.id)
    new_worker.drain()
    assert (earlier.result(0), job.result(0)) == ("charged", "approved first")


def test_the_submissions_of_a_handler_take_effect_once(client):
    worker, sent, handles = Worker(client, "q"), [], []
    mail = mail_task(worker, sent)

    @worker.workflow
    def welcome():
        handle = mail.submit("ada")
        handles.append((handle.id, handle["state"]))
        for _ in range(2):
            mail.options(id="named").submit("bo")
        batch = [mail.new_job("cy"), NewJob("mail", {"to": "di"})]
        assert [each.id for each in client.submit_many("q", batch * 2)] == [each.id for each in batch * 2]

        current_job().steps.sleep("first", 3600)
        current_job().steps.sleep("second", 3600)

    run_through_sleeps(client, worker, welcome.submit())
    assert sorted(sent) == ["ada", "bo", "cy", "di"]
    assert handles == [handles[0]] * 3


def test_an_unrecorded_second_submission_of_an_id_is_not_a_changed_path(client):
    worker, sent, counts = Worker(client, "q"), [], [1, 2]
    mail = mail_task(worker, sent)

    @worker.workflow
    def welcome():
        for _ in range(counts.pop(0)):
            mail.options(id="named").submit("bo")
        current_job().steps.sleep("rest", 3600)

    run_through_sleeps(client, worker, welcome.submit())
    assert sent == ["bo"]


def test_a_shared_pool_records_only_the_submissions_of_the_handler(client):
    worker, sent, pool = Worker(client, "q"), [], ThreadPoolExecutor(1)
    mail = mail_task(worker, sent)

    @worker.workflow
    def welcome():
        pool.submit(mail.submit, "ada").result()
        current_job().steps.run("inside", lambda key: pool.submit(mail.submit, "bo").result())
        current_job().steps.sleep("rest", 3600)

    job = welcome.submit()
    with pool:
        run_through_sleeps(client, worker, job)
    assert sorted(sent) == ["ada", "bo"]
    assert {part["name"] for part in job.parts()} == {"submit:mail:0", "inside", "rest"}


def test_a_blocking_submission_works_beside_the_other_branches_of_an_async_handler(client):
    worker, sent = Worker(client, "q"), []
    mail = mail_task(worker, sent)

    @worker.workflow
    async def welcome():
        steps = current_job().steps

        async def greet():
            mail.submit("ada")
            await steps.run_async("note", lambda key: None)
            mail.submit("bo")

        await asyncio.gather(steps.sleep_async("rest", 3600), steps.run_async("slow", lambda key: asyncio.sleep(0.05)), greet())
        await mail.submit_async("cy")
        await steps.sleep_async("later", 3600)

    run_through_sleeps(client, worker, welcome.submit())
    assert sorted(sent) == ["ada", "bo", "cy"]


def test_a_step_returns_a_working_handle_in_every_run(client):
    worker, sent = Worker(client, "q"), []
    mail = mail_task(worker, sent)

    @worker.workflow(output=True)
    def welcome():
        handle = current_job().steps.run("mail", lambda key: mail.submit("ada"))
        current_job().steps.sleep("rest", 3600)
        return isinstance(handle, JobHandle) and handle.result(0)

    assert (run_through_sleeps(client, worker, welcome.submit()), sent) == ("ada", ["ada"])


def test_the_messages_signals_and_cancels_of_a_handler_take_effect_once(client):
    worker = Worker(client, "q")

    @worker.workflow
    def listen():
        current_job().steps.signal("never")

    @worker.workflow
    def talk():
        client.send("q", "listener", "notes", "hello")
        client.signal("q", "listener", "started")
        current_job().steps.sleep("first", 3600)
        client.cancel("q", "listener")
        current_job().steps.sleep("second", 3600)

    listener = listen.options(id="listener").submit()
    job = talk.submit()
    run_through_sleeps(client, worker, job)

    assert (listener.refresh()["state"], listener["unread"]) == ("cancelled", 1)
    assert {part["name"] for part in job.parts() if part["type"] == "step"} == {"send:notes:0", "signal:started:0", "cancel:0"}


def test_a_rejected_submission_raises_the_same_error_in_every_run(client):
    worker, codes = Worker(client, "q"), []

    @worker.workflow
    def welcome():
        try:
            client.submit("missing", kind="mail")
        except Exception as error:
            codes.append((type(error).__name__, error.code))
        current_job().steps.sleep("rest", 3600)

    run_through_sleeps(client, worker, welcome.submit())
    assert codes == [("HoldfastError", "not_found")] * 2


def test_a_rehearsal_gives_a_step_its_own_attempts_and_checkpoint():
    seen = []

    def handler(job):
        def copy(key):
            seen.append((job.attempt, job.last_checkpoint))
            job.checkpoint(f"page-{job.attempt}")
            raise ConnectionError

        try:
            job.steps.run("copy", copy, max_attempts=2)
        except ConnectionError:
            return job.steps.run("next", lambda key: job.last_checkpoint)

    assert run_twice(handler, workflow=True) is None
    assert seen == [(1, None), (2, "page-1"), (2, "page-2")]


def test_a_rehearsal_delivers_messages_in_order_and_then_times_out():
    def handler(job):
        return [job.steps.receive(f"bid-{number}", of="bids", seconds=60, default="none") for number in range(3)]

    assert run_twice(handler, messages={"bids": [3, 1]}, workflow=True) == [3, 1, "none"]


@pytest.mark.parametrize("options", [{"max_attempts": 0}, {"backoff": {"first": 1}}, {"timeout_seconds": "soon"}])
def test_an_invalid_option_of_a_step_is_rejected_before_its_code_runs(options):
    with pytest.raises(Permanent, match="the step charge") as raised:
        run_twice(lambda job: job.steps.run("charge", pytest.fail, **options), workflow=True)
    assert raised.value.code == "invalid"


def test_a_rehearsal_of_a_task_has_no_steps():
    with pytest.raises(Unsupported, match="worker.workflow"):
        run_twice(lambda job: job.steps.run("charge", pytest.fail))


@pytest.mark.parametrize("option", ["strict", "cleanup"])
def test_an_unknown_option_of_a_workflow_fails_at_its_registration(client, option):
    with pytest.raises(TypeError, match=option):
        Worker(client, "q").workflow(**{option: False})


def test_the_code_of_a_step_that_has_timed_out_is_told_to_stop(client):
    worker, stopped = Worker(client, "q"), threading.Event()

    @worker.workflow(output=True)
    def order():
        def ship(key):
            try:
                current_job().sleep(3600)
            except Stopped:
                stopped.set()

        try:
            current_job().steps.run("ship", ship, timeout_seconds=1, max_attempts=1)
        except TimeoutError:
            return current_job().steps.run("refund", lambda key: Decimal(20), timeout_seconds=60)

    job = order.submit()
    worker.drain()
    assert job.result(0) == Decimal(20)
    assert stopped.wait(LIMIT)


def test_a_cancel_reaches_a_running_handler_through_its_heartbeat(client):
    worker, events = Worker(client, "q", lease_seconds=1), []

    @worker.workflow
    async def order():
        steps = current_job().steps

        async def pack(key):
            events.append("pack")
            while not current_job()._is_cancelling:
                await asyncio.sleep(0.01)

        await steps.run_async("pack", pack, undo=lambda key, result: events.append("refund"))
        await asyncio.gather(steps.run_async("ship", events.append), steps.receive_async("reply"))

    with worker:
        job = order.submit()
        until(lambda: events)
        job.cancel()
        until_state(job, "cancelled")
    assert events == ["pack", "refund"]


def test_a_semaphore_of_the_handler_frees_the_worker_while_another_job_runs(client):
    worker, has_begun, may_end = Worker(client, "q", concurrency=2), threading.Event(), threading.Event()

    @worker.task
    def neighbour():
        has_begun.set()
        may_end.wait(LIMIT)

    @worker.workflow
    async def one_at_a_time():
        limiter = asyncio.Semaphore(1)

        async def rest(name):
            async with limiter:
                await current_job().steps.sleep_async(name, 3600)

        await asyncio.gather(rest("first"), rest("second"))

    with worker:
        neighbour.submit()
        assert has_begun.wait(LIMIT)
        job = until_state(one_at_a_time.submit(), "waiting")
        may_end.set()
    assert job["waiting_for"]["name"] == "first"
    assert "snoozed" not in [event["event"] for event in job["timeline"]]


def test_a_step_that_nothing_awaits_is_retried_with_its_job(client):
    worker, attempts, tasks = Worker(client, "q"), [], []

    @worker.workflow(backoff={"first_seconds": 0})
    async def forgetful():
        async def notify(key):
            await asyncio.sleep(0.05)
            attempts.append(key)
            return 1 / (len(attempts) - 1)

        tasks.append(asyncio.create_task(current_job().steps.run_async("notify", notify)))

    job = forgetful.submit()
    worker.drain()
    assert (job.refresh()["state"], len(attempts)) == ("succeeded", 2)


def test_only_a_workflow_can_continue_its_job():
    with pytest.raises(Permanent, match="worker.workflow"):
        run_twice(lambda job: job.continue_with({}))
