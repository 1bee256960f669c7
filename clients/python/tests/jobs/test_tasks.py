"""Tasks that are declared without a worker, options that are functions of the arguments, and hooks."""

import asyncio
import json
import pickle
import sqlite3
import traceback
from datetime import UTC, datetime, timedelta
from uuid import UUID, uuid4

import declared
import pytest
from holdfast import AsyncClient, Client, JobFailed, LastFailure, NewJob, Permanent, RetryAfter, Worker, current_job, run_twice
from waiting import LIMIT, until_state


def declare_export(client, **options):
    @client.task(queue="q", group=lambda tenant: tenant, **options)
    def export(tenant: int, report: UUID | None = None, pages: int = 3) -> UUID: ...

    return export


def test_a_declaration_converts_the_arguments_and_the_output_of_its_implementation(client):
    export, report = declare_export(client), uuid4()
    job = export.submit(7, report)
    with pytest.raises(TypeError, match="no implementation"):
        export(7)

    worker, calls = Worker(client, "q"), []
    worker.handle(export, lambda tenant, report, pages: calls.append((tenant, report, pages)) or report, output=True)
    worker.drain()
    assert job.result(LIMIT) == report
    assert export(8) is None
    assert calls == [(7, report, 3), (8, None, 3)]


def test_a_task_without_a_signature_takes_arguments_by_name_also_as_an_async_workflow(client):
    double = AsyncClient().task("double", queue="q", payload_version=2)
    worker = Worker(client, "q")

    @worker.handle(double, workflow=True, output=True)
    async def implementation(number: int):
        return await current_job().steps.run_async("double", lambda key: 2 * number)

    job = asyncio.run(double.submit_async(number=4))
    worker.drain()
    assert client.job("q", job.id).result(LIMIT) == 8
    assert job["payload_version"] == 2
    assert run_twice(double, {"number": 5}) == 10


def test_a_declared_task_runs_in_a_child_process_and_its_hook_in_the_worker(client):
    worker, failures = Worker(client, "q"), []
    worker.handle(declared.describe, declared.implementation, process=True, output=True, on_failure=lambda _, error: failures.append(error))
    good, bad = declared.describe.submit(uuid4()), declared.describe.submit(UUID(int=0))
    worker.drain()

    assert good.result(LIMIT) == "UUID in en"
    assert bad.refresh()["state"] == "quarantined"
    assert [error.code for error in failures] == ["nil"]


def test_a_function_gives_the_group_and_the_key_on_every_path(client):
    export = declare_export(client, unique_key=lambda tenant, pages: f"{tenant}/{pages}")
    worker = Worker(client, "q")
    worker.on("parent")(lambda job: export.options(id="followed", delay_seconds=60).follow_up(3))
    client.submit("q", kind="parent", group="other")
    worker.drain()

    jobs = [export.submit(1), *client.submit_many("q", [export.new_job(2, pages=9)]), client.job("q", "followed")]
    assert [(job["group"], job["unique_key"]) for job in jobs] == [("1", "1/3"), ("2", "2/9"), ("3", "3/3")]

    database = sqlite3.connect(":memory:")
    database.execute("create table holdfast_outbox (queue, job_id, kind, payload, payload_version, order_key, run_at, options)")
    export.options(expires_seconds=timedelta(minutes=1), unique_until="started", replace=True).enqueue(database, 4)
    options = json.loads(database.execute("select options from holdfast_outbox").fetchone()[0])
    options.pop("metadata", None)
    assert options == {"group": "4", "unique_key": "4/3", "unique_until": "started", "replace": True, "expires_seconds": 60}
    database.close()


def test_an_option_at_the_call_wins_over_the_tasks(client):
    export, start = declare_export(client, delay_seconds=60), datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
    job = export.options(group="chosen", run_at=start).submit(None)
    assert (job["group"], datetime.fromisoformat(job["run_at"])) == ("chosen", start)
    assert export.options(group=None).submit(1).get("group") is None


@pytest.mark.parametrize("tenant", [None, ""])
def test_a_function_that_returns_no_group_raises(tenant):
    with pytest.raises(ValueError, match="function for group"):
        declare_export(Client()).new_job(tenant)


def test_a_schedule_takes_a_task_with_its_options(client):
    export = declare_export(client, max_attempts=2, expires_seconds=600)
    client.set_schedule(export, "nightly", {"tenant": 7}, cron="@daily", max_attempts=4)
    client.set_schedule("q", "hourly", export, {"tenant": 8}, every_seconds=3600, group="shared")

    jobs = [client.job("q", client.run_schedule("q", name).id, payload=True) for name in ("nightly", "hourly")]
    fields = [[job[name] for name in ("kind", "payload", "group", "max_attempts", "expires_seconds")] for job in jobs]
    assert fields == [["export", {"tenant": 7}, "7", 4, 600], ["export", {"tenant": 8}, "shared", 2, 600]]


def plain(tenant):
    pass


def generator(job, error):
    yield


MISTAKES = [
    ("has no option process", lambda client, worker: client.task("a", queue="q", process=True)),
    ("has no option on_failure", lambda client, worker: client.task("a", queue="q", on_failure=print)),
    ("has no option on_failure", lambda client, worker: client.submit("q", kind="a", on_failure=True)),
    ("has no option gruop", lambda client, worker: worker.task(plain, gruop="a")),
    ("has no option gruop", lambda client, worker: worker.task(plain).options(gruop="a")),
    ("has no option group", lambda client, worker: worker.handle(declare_export(client), plain, group="a")),
    ("expires_seconds must be", lambda client, worker: client.task("a", queue="q", expires_seconds=0)),
    ("cannot get customer", lambda client, worker: worker.task(plain, group=lambda customer: customer)),
    ("must take the task's arguments", lambda client, worker: worker.handle(declare_export(client), plain)),
    ("serves only q", lambda client, worker: worker.handle(client.task("a", queue="other"), plain)),
    ("takes the job and the error", lambda client, worker: worker.task(plain, on_failure=lambda error: None)),
    ("yield", lambda client, worker: Worker(client, "q", on_failure=generator)),
    ("needs a kind", lambda client, worker: worker.on(None, on_failure=lambda job, error: None)(plain)),
    ("has no option replace", lambda client, worker: client.set_schedule("q", "s", "a", cron="@daily", replace=True)),
    ("has no option replace", lambda client, worker: client.set_schedule(client.task("a", queue="q", replace=True), "s", cron="@daily")),
    ("missing a required argument", lambda client, worker: client.set_schedule(declare_export(client), "s", cron="@daily")),
]


@pytest.mark.parametrize(("message", "mistake"), MISTAKES)
def test_an_option_that_could_have_no_effect_raises(client, message, mistake):
    with pytest.raises((TypeError, ValueError), match=message):
        mistake(client, Worker(client, "q"))


def test_a_follow_up_cannot_replace_a_job():
    with pytest.raises(Permanent, match="cannot have replace"):
        run_twice(lambda job: job.follow_up("index", unique_key="a", unique_until="started", replace=True))


def test_a_hook_gets_an_exception_and_the_decoded_payload_without_middleware(client):
    worker, seen, wrapped = Worker(client, "q"), [], []

    @worker.use
    def note(job):
        wrapped.append(job.id)
        yield

    @worker.on("parse", decode=int, max_attempts=1, on_failure=lambda job, error: seen.append((job.payload, job.max_attempts, error)))
    def parse(job):
        raise ValueError("no such page")

    client.submit("q", "a", "parse", "7")
    worker.drain()

    [(payload, max_attempts, error)] = seen
    assert (payload, max_attempts, wrapped) == (7, 1, ["a"])
    assert isinstance(error, LastFailure) and isinstance(error, JobFailed)
    assert str(error) == "job q/a failed: ValueError: no such page"
    assert "in parse" in "".join(traceback.format_exception(error))
    assert pickle.loads(pickle.dumps(error)).code == "ValueError"


def test_a_hook_has_no_steps_follow_ups_or_checkpoints_and_cannot_retry(client, caplog):
    worker, errors = Worker(client, "q"), []

    def hook(job, error):
        for call in (lambda: job.steps, lambda: job.follow_up("next"), lambda: job.checkpoint("place"), job.continue_with):
            with pytest.raises(Permanent, match="on_failure cannot use") as raised:
                call()
            errors.append(raised.value)
        raise RetryAfter(0)

    @worker.workflow(on_failure=hook)
    def order():
        raise Permanent("declined")

    job = order.submit()
    worker.drain()
    assert len(errors) == 4
    assert job.refresh()["error"]["code"] == "declined"
    assert "its on_failure failed: retry_after" in caplog.text


def test_a_child_runs_its_hook_before_its_parent_continues(client):
    order = []
    worker = Worker(client, "q", on_failure=lambda job, error: order.append(job.kind))

    @worker.task
    def part():
        raise Permanent("broken")

    @worker.workflow
    def whole():
        current_job().steps.gather("parts", [part.new_job()])

    job = whole.submit()
    worker.drain()
    assert job.refresh()["error"]["code"] == "child_failed"
    assert order == ["part", "whole"]


def test_a_failed_undo_of_a_cancelled_workflow_reaches_the_hook(client):
    worker, reasons = Worker(client, "q"), []

    def refund(key, result):
        raise Permanent("closed")

    @worker.workflow(on_failure=lambda job, error: reasons.append(error.reason))
    def order():
        current_job().steps.run("charge", lambda key: 1, undo=refund)
        current_job().steps.signal("shipped")

    job = order.submit()
    worker.drain()
    job.cancel()
    worker.drain()
    assert (job.refresh()["state"], reasons) == ("quarantined", ["undo_failed"])


def test_each_version_gets_its_own_hook(client):
    def reject(job):
        raise Permanent("rejected")

    worker, seen = Worker(client, "q"), []
    worker.on("export", on_failure=lambda job, error: seen.append(job.payload_version))(reject)
    worker.on("export", versions=[2])(reject)
    jobs = client.submit_many("q", [NewJob("export", payload_version=version) for version in (1, 2)])
    worker.drain()
    assert [job.refresh()["state"] for job in jobs] == ["quarantined"] * 2
    assert seen == [1]


def test_a_job_that_expires_before_any_worker_has_run_reaches_its_hook(client, account, start):
    worker, seen = Worker(client, "q"), []
    send_code = worker.task(plain, expires_seconds=60, on_failure=lambda job, error: seen.append((job.payload, error.code)))
    job = send_code.submit("acme")
    account.advance(61)

    start(worker)
    until_state(job, "discarded")
    assert seen == [({"tenant": "acme"}, "expired")]


def test_a_rehearsal_has_the_times_and_passes_the_group_on():
    worker = Worker(Client(), "q")

    @worker.task(expires_seconds=60)
    def part():
        job = current_job()
        return [job.group, (job.expires_at - job.created).total_seconds()]

    @worker.workflow(group=lambda tenant: tenant)
    def whole(tenant):
        return current_job().steps.gather("parts", [part.new_job(), part.options(group=None).new_job()])

    assert run_twice(whole, {"tenant": "acme"}) == [["acme", 60], [None, 60]]
    job = run_twice(lambda job: job, group=7, metadata={"a": 1})
    assert (job.group, job.metadata, job.run_at, job.expires_at) == ("7", {"a": "1"}, None, None)
    assert job.created <= datetime.now(UTC)
