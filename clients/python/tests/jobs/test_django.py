"""Django with PostgreSQL, which tests/compat/tests/it/clients/libraries/django.rs provides.

It restarts PostgreSQL when the file $RESTART_REQUEST appears.
"""

import asyncio
import importlib
import os
import pickle
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from functools import partial
from pathlib import Path

import django
import pytest
from asgiref.sync import sync_to_async
from command import running
from django.core.exceptions import ImproperlyConfigured
from django.core.management import call_command
from django.db import connection, connections, transaction
from django.utils import timezone
from holdfast import Client, HoldfastError, JobFailed, Permanent, Worker, current_job, enqueue, outbox, run_twice
from waiting import LIMIT, until

SITE = Path(__file__).with_name("django_site")


@pytest.fixture(scope="module", autouse=True)
def site(server):
    """Sets Django up in this process, and runs the project's worker and a dispatcher in others."""
    sys.path.insert(0, str(SITE))
    os.environ["DJANGO_SETTINGS_MODULE"] = "site_settings"
    django.setup()
    for alias in connections:
        call_command("migrate", database=alias, verbosity=0)
    with connection.cursor() as cursor:
        cursor.execute("create table failures (job text, hook text, code text)")
    dispatch = ["holdfast", "outbox", "run", "--database", "dbname=postgres", "--listen", "127.0.0.1:0"]
    with server.account(), running(SITE), subprocess.Popen(dispatch) as dispatcher:
        yield
        dispatcher.kill()


@pytest.fixture
def tasks():
    return importlib.import_module("store.tasks")


@pytest.fixture
def standard():
    return importlib.import_module("store.standard")


@pytest.fixture
def framework():
    return importlib.import_module("holdfast.django._framework")


def find(id):
    with suppress(HoldfastError), Client() as client:
        return client.job("default", id)


def finished(result):
    until(lambda: result.refresh() or result.is_finished)
    return result


def test_a_restart_of_postgresql_costs_no_attempt(tasks):
    sorts = [tasks.on_thread, tasks.on_loop, tasks.on_executor, tasks.in_child]
    assert [task.submit().result(LIMIT) for task in sorts] == [1] * 4
    id = tasks.echo.enqueue(connection, 0)
    until(lambda: find(id))  # The dispatcher survives a restart only once it has started.
    request = Path(os.environ["RESTART_REQUEST"])
    request.touch()
    until(lambda: not request.exists())
    assert not connection.is_usable()
    connection.close()
    assert [task.submit().result(LIMIT) for task in sorts] == [1] * 4


def test_a_transaction_that_was_left_open_does_not_reach_the_next_job(tasks):
    assert tasks.leave_a_transaction_open.submit().wait(LIMIT)["error"]["code"] == "open_transaction"
    assert tasks.on_thread.submit().result(LIMIT) == 1


def test_a_raw_begin_does_not_swallow_the_writes_of_later_jobs(client, caplog):
    worker = Worker(client, "q", concurrency=1)

    @worker.task
    def execute(statement):
        connection.cursor().execute(statement)

    with worker:
        assert execute.submit("begin").wait(LIMIT)["error"]["code"] == "open_transaction"
        execute.submit("create table committed (id int)").result(LIMIT)
        assert "committed" in connection.introspection.table_names() and "left a transaction open" in caplog.text


def test_a_worker_that_has_stopped_leaves_no_connection(client):
    worker, opened = Worker(client, "q"), []

    @worker.task
    def connect():
        connection.ensure_connection()
        opened.append(connection.connection)

    with worker:
        for _ in range(2):
            connect.submit().result(LIMIT)
        assert opened[0] is opened[1] and not opened[0].closed
    until(lambda: opened[0].closed)


@pytest.mark.parametrize("module", ["models_first", "configures"])
def test_django_is_set_up_in_the_worker_and_its_children(client, module):
    with running(SITE, f"{module}:worker"):
        assert client.submit("q", kind="count").result(LIMIT) == 1


def test_enqueue_joins_djangos_transaction(tasks):
    with connection.cursor() as cursor:
        for handle in (connection, connections["default"], cursor):
            with transaction.atomic():
                undone = tasks.echo.enqueue(handle, "undone")
                transaction.set_rollback(True)
            with transaction.atomic():
                kept = tasks.echo.options(run_at=timezone.now()).enqueue(handle, "100%s")
            assert until(lambda id=kept: find(id)).result(LIMIT) == "100%s" and not find(undone)
    with connections["lite"].cursor() as cursor:
        ids = [enqueue(handle, "q", kind="export", delay_seconds=5) for handle in (connections["lite"], cursor)]
        assert [id for id, in cursor.execute("select job_id from holdfast_outbox order by id")] == ids


@pytest.mark.parametrize("alias", [None, "lite"])
def test_submit_on_commit_sends_the_arguments_of_the_call_after_the_commit(tasks, alias):
    echo, value = tasks.echo.options(using=alias), [1]
    with transaction.atomic(alias):
        kept = echo.submit_on_commit(value)
        value.append(2)
        with transaction.atomic(alias):
            undone = echo.submit_on_commit(0)
            transaction.set_rollback(True, alias)
        with pytest.raises(ValueError, match="id must be"):
            echo.options(id="order:42").submit_on_commit(0)
        with pytest.raises(ValueError, match="needs a group"):
            echo.options(queue="ordered.fifo").submit_on_commit(0)
        with pytest.raises(TypeError, match="value"):
            echo.submit_on_commit(object())
        assert not find(kept)
    assert find(kept).result(LIMIT) == [1] and not find(undone)
    assert find(echo.submit_on_commit("outside a transaction"))


def test_a_cancel_in_the_outbox_follows_its_job(tasks):
    with transaction.atomic():
        for _ in range(2):
            id = tasks.echo.options(id="unwanted", delay_seconds=600).enqueue(connection, 0)
        outbox.cancel(connection, tasks.echo.queue, id)
    assert until(lambda: find(id)).wait(LIMIT)["state"] == "cancelled"


@pytest.mark.parametrize(("vendor", "url"), [("postgresql", "dbname=postgres"), ("sqlite", "sqlite:unused.db")])
def test_the_migration_makes_the_table_of_outbox_init(vendor, url):
    printed = subprocess.check_output(["holdfast", "outbox", "init", "--print", "--database", url], text=True)
    statements = importlib.import_module("holdfast.django.migrations.0001_outbox").statements(vendor)
    assert all(f"{statement};" in printed for statement in statements) and printed.count("create ") == len(statements)


def test_the_backend_returns_results(standard):
    result = standard.add.enqueue(1, 2, start=4)
    assert (result.status, result.args) == ("READY", [1, 2])
    assert (finished(result).return_value, result.attempts, result.errors) == (7, 1, [])
    assert result.enqueued_at <= result.started_at <= result.finished_at and result.worker_ids[0]
    count = standard.count_with_a_name_that_is_longer_than_the_kind_of_a_job_can_be
    id = finished(asyncio.run(count.aenqueue())).id
    assert id.startswith("bulk:") and asyncio.run(count.aget_result(id)).return_value == 1


def test_the_backend_retries_and_shows_the_last_error(standard):
    second = finished(standard.fail_until.enqueue(2))
    assert (second.return_value, second.attempts) == (second.id, 2)
    never = finished(standard.fail_until.enqueue(3))
    assert (never.status, never.attempts) == ("FAILED", 2) and never.finished_at
    assert never.errors[0].exception_class is ConnectionError
    assert "in fail_until" in never.errors[0].traceback and "not yet" in never.errors[0].traceback


def hook_runs(result):
    with connection.cursor() as cursor:
        cursor.execute("select hook, code from failures where job = %s", [finished(result).id.partition(":")[2]])
        return cursor.fetchall()


@pytest.mark.parametrize("backend", ["default", "on_commit", "outbox"])
def test_a_task_of_the_backend_has_a_group_a_lifetime_and_a_hook(standard, backend):
    export = pickle.loads(pickle.dumps(standard.export.using(backend=backend)))
    result = export.enqueue("acme")
    assert hook_runs(result) == [("own", "closed")]

    job = find(result.id.partition(":")[2])
    assert (result.backend, job["group"], job["expires_seconds"]) == (backend, "acme", 3600)
    with pytest.raises(ValueError, match="function for group"):
        export.enqueue(None)


def test_the_settings_name_the_default_hook(standard):
    assert hook_runs(standard.fail_until.enqueue(3)) == [("default", "ConnectionError")]


def test_the_backend_defers_a_task(standard):
    tomorrow = timezone.now() + timedelta(days=1)
    result = standard.add.get_result(standard.add.using(run_after=tomorrow).enqueue(1).id)
    job = find(result.id.partition(":")[2])
    assert (result.status, result.args, job["run_at"][:10]) == ("READY", [1], tomorrow.date().isoformat())
    job.cancel()
    assert finished(result).errors[0].exception_class is JobFailed


@pytest.mark.parametrize("error_type", ["holdfast.Permanent", "holdfast.job.Permanent"])
def test_the_backend_finds_the_librarys_exception_under_its_released_name_too(standard, error_type):
    from holdfast.django._results import result_of

    job = {"queue": "q", "id": "a", "state": "quarantined", "error": {"code": "bad", "message": "why", "error_type": error_type}}
    assert result_of(standard.add, job).errors[0].exception_class is Permanent


@pytest.mark.parametrize("backend", ["on_commit", "outbox"])
def test_the_backend_follows_the_transaction(standard, framework, backend):
    add = standard.add.using(backend=backend)
    with transaction.atomic():
        undone = add.enqueue(1)
        transaction.set_rollback(True)
    with transaction.atomic():
        kept = add.enqueue(2)
    assert finished(kept).return_value == 2
    with pytest.raises(framework.exceptions.TaskResultDoesNotExist):
        undone.refresh()


def test_the_backend_refuses_mistakes(standard, framework):
    for arguments in ({"end": 1}, {"start": object()}):
        with pytest.raises(TypeError):
            standard.add.enqueue(**arguments)
    for id in ("", "default:absent", "default:..", "other:1", 7):
        with pytest.raises(framework.exceptions.TaskResultDoesNotExist):
            standard.add.get_result(id)
    for options in ({"submit": "later"}, {"retries": 1}, {"max_attempts": 0}, {"database": "absent"}):
        with pytest.raises(ImproperlyConfigured, match=next(iter(options))):
            type(standard.add.get_backend())("other", {"OPTIONS": options})


@pytest.mark.parametrize(("kind", "payload", "failure"), [
    ("store.standard.add", {"kwargs": {"locale": "de"}}, "unsupported"),
    ("os.getcwd", {}, "unsupported"),
    ("store.standard.add", [1], "permanent"),
])
def test_the_backend_leaves_what_it_does_not_know_to_another_worker(kind, payload, failure):
    with Client() as client:
        client.create_queue("default")
        job = client.submit("default", kind=kind, payload=payload)
        assert until(lambda: job.refresh()["error"])["class"] == failure


def test_the_backend_sends_signals(standard, framework, start):
    from holdfast.django import worker

    seen = []

    def receive(task_result, **_):
        seen.append(task_result.status)

    for signal in (framework.signals.task_enqueued, framework.signals.task_started, framework.signals.task_finished):
        signal.connect(receive)
    with pytest.MonkeyPatch.context() as patch:
        # A queue of its own keeps the jobs from the worker in the other process.
        patch.setattr(worker, "_queues", ["signals"])
        patch.setattr(standard.add.get_backend(), "queues", set())
        results = [standard.fail_until.using(queue_name="signals").enqueue(attempt) for attempt in (1, 3)]
        start(worker)
        for result in results:
            finished(result)
    assert sorted(seen) == ["FAILED", "READY", "READY", "RUNNING", "RUNNING", "RUNNING", "SUCCESSFUL"]


def test_a_transaction_may_be_inside_a_step_but_not_around_one():
    @transaction.atomic
    def count(key):
        with connection.cursor() as cursor:
            cursor.execute("select 1")
            return cursor.fetchone()[0]

    def handler(job):
        return job.steps.run("count", count)

    assert run_twice(handler, workflow=True) == 1
    with pytest.raises(Permanent) as raised:
        run_twice(transaction.atomic(handler), workflow=True)
    assert raised.value.code == "step_in_transaction"


@pytest.mark.parametrize("begin", [
    lambda: transaction.atomic().__enter__(), lambda: transaction.set_autocommit(False), lambda: connection.cursor().execute("begin"),
], ids=["atomic", "manual", "raw"])
@pytest.mark.parametrize("where", ["thread", "sync_to_async", "to_thread"])
def test_a_step_that_leaves_its_transaction_open_fails_unrecorded(client, begin, where):
    worker = Worker(client, "q")

    def insert(key):
        begin()
        connection.cursor().execute("create table lost (id int)")
        return 1

    def on_thread():
        current_job().steps.run("insert", insert)

    async def on_loop():
        code = sync_to_async(insert) if where == "sync_to_async" else partial(asyncio.to_thread, insert)
        await current_job().steps.run_async("insert", code)

    job = worker.workflow(on_thread if where == "thread" else on_loop).submit()
    worker.drain()
    assert job.refresh()["error"]["code"] == "open_transaction" and job["error"]["message"].startswith("step insert: ")
    assert "succeeded" not in [part["state"] for part in job.parts()] and "lost" not in connection.introspection.table_names()


def test_the_transaction_of_middleware_is_not_one_that_the_task_left_open(client):
    worker = Worker(client, "q", middleware=[lambda job: transaction.atomic()])
    job = worker.task(kind="select")(lambda: connection.cursor().execute("select 1")).submit()
    worker.drain()
    assert job.refresh()["state"] == "succeeded"


def test_a_workflow_whose_guard_reads_what_its_step_wrote_has_diverged(client):
    worker, shipped = Worker(client, "q"), []

    def execute(statement):
        with connection.cursor() as cursor:
            cursor.execute(statement)
            return cursor.description and cursor.fetchone()[0]

    @worker.workflow
    def fulfil():
        steps = current_job().steps
        if execute("select state from orders") == "new":
            steps.run("pay", lambda key: execute("update orders set state = 'paid'"))
            steps.sleep("cool-off", 3600)
            steps.run("ship", shipped.append)

    execute("create table orders as select 'new' as state")
    job = fulfil.submit()
    worker.drain()
    client.run("q", job.id)
    worker.drain()
    assert job.refresh()["error"]["code"] == "diverged" and "cool-off" in job["error"]["message"] and not shipped


@pytest.mark.parametrize("is_async", [False, True])
def test_a_workflow_receives_messages_and_undoes_a_step_with_the_orm(client, is_async):
    worker, table = Worker(client, "q"), f"ledger_{int(is_async)}"
    connection.cursor().execute(f"create table {table} (id serial, entry text)")

    def book(entry, key):
        with transaction.atomic():
            connection.cursor().execute(f"insert into {table} (entry) values (%s)", [entry])

    def refund(key, result):
        book("refund", key)

    def order():
        steps = current_job().steps
        steps.run("charge", partial(book, steps.receive("item")), undo=refund, timeout_seconds=60)
        steps.receive("shipped")

    async def order_async():
        steps = current_job().steps
        charge = partial(sync_to_async(book), await steps.receive_async("item"))
        await steps.run_async("charge", charge, undo=sync_to_async(refund), timeout_seconds=60)
        await steps.receive_async("shipped")

    job = worker.workflow(order_async if is_async else order).submit().send("item", "book")
    worker.drain()
    job.cancel()
    worker.drain()

    assert job.refresh()["state"] == "cancelled"
    assert connection.cursor().execute(f"select entry from {table} order by id").fetchall() == [("book",), ("refund",)]


@pytest.mark.parametrize("in_thread", [False, True])
def test_an_undo_may_leave_no_transaction_open(client, in_thread):
    worker, opened = Worker(client, "q"), []

    def leave_open(key, result):
        transaction.atomic().__enter__()
        opened.append(connection.connection)

    @worker.workflow
    def order():
        steps = current_job().steps
        charge = partial(steps.run, "charge", str, undo=leave_open)
        with ThreadPoolExecutor() as threads:
            threads.submit(charge).result() if in_thread else charge()
        steps.rollback()

    job = order.submit()
    worker.drain()
    assert (job.refresh()["error"]["code"], job["undos"]) == ("open_transaction", ["charge"])
    assert [bool(each.closed) for each in opened] == [True]


def test_an_undo_does_not_run_in_the_transaction_around_a_submission_that_the_cancel_has_stopped(client):
    worker, depths = Worker(client, "q"), []
    mail = worker.task(kind="mail")(lambda: None)

    @worker.workflow
    def order():
        job = current_job()
        job.steps.run("charge", lambda key: client.cancel("q", job.id), undo=lambda key, result: depths.append(connection.in_atomic_block))
        with transaction.atomic():
            mail.submit()

    job = order.submit()
    worker.drain()
    assert (job.refresh()["state"], depths) == ("cancelled", [False])


def test_a_step_with_a_timeout_may_leave_no_transaction_and_leaves_no_connection(client):
    worker, opened = Worker(client, "q"), []

    def leave_open(key):
        transaction.atomic().__enter__()
        opened.append(connection.connection)

    @worker.workflow
    def order():
        current_job().steps.run("read", lambda key: connection.ensure_connection() or opened.append(connection.connection),
                                timeout_seconds=60)
        current_job().steps.run("write", leave_open, timeout_seconds=60)

    job = order.submit()
    worker.drain()
    assert job.refresh()["error"]["code"] == "open_transaction"
    assert [bool(each.closed) for each in opened] == [True, True]


def test_a_workflow_submits_on_commit_once(client):
    worker, sent = Worker(client, "q"), []
    mail = worker.task(kind="mail")(lambda to: sent.append(to))

    @worker.workflow
    def welcome():
        with transaction.atomic():
            mail.submit("ada")
            mail.submit_on_commit("bo")
        current_job().steps.signal("go")

    job = welcome.submit()
    worker.drain()
    job.signal("go")
    worker.drain()
    assert (job.refresh()["state"], sorted(sent)) == ("succeeded", ["ada", "bo"])
