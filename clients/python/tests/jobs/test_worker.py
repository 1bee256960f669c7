"""What a worker makes of its handlers' ends, and how it claims and reports."""

import asyncio
import os
import re
import threading
from pathlib import Path

import pytest
from front import error
from holdfast import AsyncClient, Client, HoldfastError, JobFailed, NewJob, Permanent, RetryAfter, Snooze, Worker, current_job, run_twice
from waiting import LIMIT, events, until, until_state


def failure_of(job):
    with pytest.raises(JobFailed) as failed:
        job.result(LIMIT)
    assert job["attempt"] == 1
    return f"{failed.value.code}: {failed.value.message}"


def wait_of(job):
    return until_state(job, "waiting")["timeline"][-1]["seconds"]


def test_the_breaker_slows_only_its_kind_and_costs_its_jobs_nothing(client, start, caplog):
    worker, mended, together = Worker(client, "q", concurrency=4), threading.Event(), threading.Barrier(3)
    running = []

    @worker.on("crm")
    def crm(job):
        if job.payload == "fail":
            raise RetryAfter(600)
        running.append(job.id)
        mended.wait(LIMIT)

    worker.on("mail")(lambda job: together.wait(LIMIT))
    start(worker)
    for job in client.submit_many("q", [NewJob("crm", "fail") for _ in range(11)]):
        until_state(job, "waiting")
    assert caplog.text.count("circuit breaker opened for kind crm") == 1
    backlog = client.submit_many("q", [NewJob("crm") for _ in range(150)])
    for job in client.submit_many("q", [NewJob("mail") for _ in range(3)]):
        until_state(job, "succeeded")
    assert len(running) == 1
    assert "snoozed" in events(backlog[-1])
    mended.set()
    for job in backlog:
        assert until_state(job, "succeeded")["attempt"] == 1
    assert caplog.text.count("circuit breaker closed for kind crm") == 1


def test_long_waits_are_kept_and_cut_at_seven_days(client, start):
    worker = Worker(client, "q")

    @worker.on("wait")
    def wait(job):
        raise (RetryAfter if job.payload[0] == "retry" else Snooze)(job.payload[1])

    start(worker)
    for how in ("retry", "snooze"):
        assert wait_of(client.submit("q", kind="wait", payload=[how, 86_400])) == 86_400
        assert wait_of(client.submit("q", kind="wait", payload=[how, 604_801])) == 604_800


def test_the_backoff_of_a_job_wins_over_that_of_its_handler(client, start):
    worker = Worker(client, "q")
    worker.on("fail", backoff={"first_seconds": 1000, "jitter": 0})(lambda job: 1 / 0)
    start(worker)
    assert wait_of(client.submit("q", kind="fail")) == 1000
    assert wait_of(client.submit("q", kind="fail", backoff={"first_seconds": 2000, "jitter": 0})) == 2000


@pytest.mark.parametrize("options", [{"timeout_seconds": 0}, {"backoff": {"factor": 0.5}}, {"backoff": {"first": 1}}, {"process": True}])
def test_a_bad_option_is_refused_at_registration(client, options):
    with pytest.raises((TypeError, ValueError), match=next(iter(options))):
        Worker(client, "q").on("kind", **options)(lambda job: None)


def test_an_output_that_cannot_be_kept_quarantines_the_job_at_once(client, start):
    outputs = {"largest": "x" * (2**20 - 2), "large": "x" * (2**20 - 1), "falsy": 0}
    outputs.update(object=object(), nan=float("nan"), key={(1, 2): 3})
    worker = Worker(client, "q")
    worker.on("give", output=True)(lambda job: outputs[job.id])
    start(worker)
    jobs = {name: client.submit("q", name, "give") for name in outputs}
    assert jobs["largest"].result(LIMIT) == outputs["largest"] and jobs["falsy"].result(LIMIT) == 0
    assert failure_of(jobs["large"]).startswith("invalid_output: the output has 1048577 bytes, and the limit is 1048576")
    for name in ("object", "nan", "key"):
        assert failure_of(jobs[name]).startswith("invalid_output: the output is not JSON")


def test_progress_shows_while_a_job_runs_and_is_not_sent_for_each_call(client, start, front):
    worker, go = Worker(Client(front.url), "q", lease_seconds=600), threading.Event()

    @worker.on("count")
    def count(job):
        for done in range(1001):
            job.progress(done, 2000, "rows")
        go.wait(LIMIT)
        job.progress(2000, 2000)

    start(worker)
    job = client.submit("q", kind="count")
    until(lambda: job.refresh().get("progress") == {"done": 1000, "total": 2000, "text": "rows"})
    go.set()
    job.wait(LIMIT)
    sent = [body["progress"]["done"] for _, body in front.requests if "progress" in body]
    assert sent[-1] == 2000 and len(sent) < 20


def test_follow_ups_exist_exactly_if_their_parent_succeeded(client, start):
    client.create_queue("mail")
    worker = Worker(client, "q")

    @worker.on("order")
    def order(job):
        job.follow_up("receipt", {"order": job.id}, id=f"after-{job.id}", queue="mail", metadata={"a": "b"})
        if job.id == "fails":
            raise Permanent("no_stock")
        job.follow_up("audit", "x" * job.payload.get("size", 0), queue=job.payload.get("queue", "mail"))

    start(worker)
    assert failure_of(client.submit("q", "fails", "order", {})).startswith("no_stock")
    assert failure_of(client.submit("q", "lost", "order", {"queue": "missing"})).startswith("invalid_follow_up: jobs[1]")
    assert "1 MiB" in failure_of(client.submit("q", "large", "order", {"size": 2_000_000}))
    client.submit("q", "good", "order", {}).result(LIMIT)
    claims = client.call("POST", "/claims/mail", {"max": 10})["jobs"]
    assert [claim["kind"] for claim in claims] == ["receipt", "audit"]
    assert (claims[0]["id"], claims[0]["payload"], claims[0]["metadata"]) == ("after-good", {"order": "good"}, {"a": "b"})


def order_of_work(client, start, queues, count):
    worker, order = Worker(client, queues), []
    worker.on("note")(lambda job: order.append(job.queue))
    client.create_queue("urgent")
    for queue in ("q", "urgent"):
        client.submit_many(queue, [NewJob("note") for _ in range(count)])
    start(worker)
    until(lambda: len(order) >= count)
    return order[:count]


def test_a_list_of_queues_is_served_in_strict_order(client, start):
    assert order_of_work(client, start, ["urgent", "q"], 10) == ["urgent"] * 10


def test_weights_share_the_worker_between_queues(client, start):
    # 40 are expected, with a standard deviation below 6.
    assert 10 < order_of_work(client, start, {"q": 1, "urgent": 4}, 200).count("q") < 80


def test_tasks_take_arguments_and_create_their_queue(account, start):
    worker = Worker(Client(), "new", create_queues=True)

    @worker.task(output=True)
    async def greet(name, greeting="Hello", **more):
        await current_job().checkpoint_async("begun")
        return [greeting, name, more, current_job().group]

    @worker.task
    def chain(name):
        greet.options(id="chained").follow_up(name)

    early = greet.options(group="g").submit("Ada", mood="glad")
    start(worker)
    assert early.result(LIMIT) == ["Hello", "Ada", {"mood": "glad"}, "g"]
    chain.submit("Bo").result(LIMIT)
    assert worker.client.job("new", "chained").result(LIMIT)[1] == "Bo"

    async def from_asyncio():
        return await (await greet.submit_async(greeting="Hi", name="Cy")).result(LIMIT)

    assert asyncio.run(from_asyncio())[:2] == ["Hi", "Cy"]
    assert until_state(worker.client.submit("new", kind="chain", payload={"nome": 1}), "waiting")["error"]["class"] == "unsupported"
    assert failure_of(worker.client.submit("new", kind="chain", payload=["Bo"])).startswith("invalid_payload")
    with pytest.raises(TypeError, match="name"):
        chain.submit()


def test_a_missing_queue_is_an_error_unless_the_worker_may_create_it(client):
    with pytest.raises(HoldfastError, match="not_found"), Worker(client, "missing"):
        pass
    with Worker(client, "made.fifo", create_queues=True):
        assert client.submit("made.fifo", kind="any", group="g")["state"] == "queued"


def test_a_generator_is_refused_as_a_handler(client):
    def plain(*_):
        yield

    async def asynchronous(*_):
        yield

    worker = Worker(client, "generators")
    for register in (worker.task, worker.on("kind")):
        for function in (plain, asynchronous):
            with pytest.raises(TypeError, match="yield"):
                register(function)


def test_middleware_wraps_plain_and_async_handlers_alike(client, start):
    worker, seen = Worker(client, "q"), []

    def layer(name):
        def middleware(job):
            seen.append(f"{name} {job.metadata['user']}")
            try:
                yield
            except KeyError:
                seen.append(f"{name} saw it")
                raise

        return middleware

    async def on_loop(job):
        raise KeyError

    worker.use(layer("outer"))
    worker.use(layer("inner"))
    worker.on("plain")(lambda job: {}["x"])
    worker.on("async")(on_loop)
    start(worker)
    for kind in ("plain", "async"):
        job = client.submit("q", kind=kind, metadata={"user": "ada"}, backoff={"first_seconds": 600})
        assert until_state(job, "waiting")["error"]["code"] == "KeyError"
    assert seen == ["outer ada", "inner ada", "inner saw it", "outer saw it"] * 2


def test_an_async_effect_happens_once(client, start, tmp_path):
    runs = []

    async def export(job):
        async def run(place):
            runs.append(job.id)
            Path(place).write_text("csv")

        await job.effect_async(str(tmp_path / job.id), probe=os.path.exists, run=run, publish=os.replace)

    run_twice(export)
    worker = Worker(client, "q")
    worker.on("export")(export)
    start(worker)
    assert client.submit("q", "a", "export").wait(LIMIT)["result"]["key"] == str(tmp_path / "a")
    assert runs == ["test-1", "a"]


def run_together(client, start, front, count):
    """Runs jobs that end only once all of them have started."""
    worker, together = Worker(Client(front.url), "q", concurrency=count), threading.Barrier(count)
    worker.on("meet")(lambda job: together.wait(LIMIT))
    jobs = client.submit_many("q", [NewJob("meet") for _ in range(count)])
    start(worker)
    for job in jobs:
        assert until_state(job, "succeeded")["attempt"] == 1


def test_one_claim_fills_all_slots_and_their_heartbeats_share_a_request(client, start, front):
    run_together(client, start, front, 40)
    (claim_path, claim), (reports_path, reports) = front.requests[:2]
    assert (claim_path, claim["max"], reports_path) == ("/claims/q", 40, "/reports/q")
    assert [report["step"] for report in reports["reports"]] == ["heartbeat"] * 40
    assert front.connections <= 3


def test_reports_go_one_by_one_through_a_proxy_that_rejects_batches(client, start, front):
    front.rule = lambda path, *_: error(404, "not_found", "no such path") if path.startswith("/reports") else None
    run_together(client, start, front, 16)
    assert [path for path, _ in front.requests].count("/reports/q") == 1


def test_an_output_that_the_server_refuses_is_not_retried(client, start, front):
    front.rule = lambda path, body, _: error(400, "invalid", "The body is not valid") if "output" in body else None
    worker = Worker(Client(front.url), "q")
    worker.on("give", output=True)(lambda job: 1)
    start(worker)
    assert failure_of(client.submit("q", kind="give")).startswith("invalid_output: The body is not valid")


@pytest.mark.parametrize(("field", "says"), [(b'"feature_level":25', "feature level 25"), (b'"unknown":0', "no feature level")])
def test_a_server_below_the_baseline_ends_the_worker_and_gets_its_jobs_back(client, front, field, says):
    def with_level(path, body, ask):
        status, answer = ask()
        return status, re.sub(rb'"feature_level":\d+', field, answer)

    front.rule = with_level
    runs = []
    worker = Worker(Client(front.url), "q", concurrency=2)
    worker.on("known")(runs.append)
    client.submit_many("q", [NewJob("known"), NewJob("unknown")])

    with pytest.raises(HoldfastError, match=f"{says}.*upgrade the server to 0.4.0 or later"):
        worker.drain()

    assert not runs
    assert [job["attempt"] for job in client.call("POST", "/claims/q", {"max": 2})["jobs"]] == [1, 1]


def test_a_stack_keeps_the_cause(client, start):
    worker = Worker(client, "q")

    @worker.on("fail", max_attempts=1)
    def fail(job):
        try:
            {}["é" * 9000]
        except KeyError as error:
            raise Permanent("wrapped") from error

    start(worker)
    client.submit("q", "a", "fail").wait(LIMIT)
    error = client.job("q", "a", payload=True)["error"]
    assert error["error_type"] == "holdfast.Permanent" and "KeyError: 'é" in error["stack"] and "* 9000]" in error["stack"]


def test_a_job_made_by_a_task_follows_up_in_that_tasks_queue(client, start):
    worker = Worker(client, "q", create_queues=True)
    mail = worker.task(kind="mail", queue="mail")(lambda to: None)
    worker.on("order", output=True)(lambda job: job.follow_up(mail.new_job("ada")))
    start(worker)
    assert client.job("mail", client.submit("q", kind="order").result(LIMIT), payload=True)["payload"] == {"to": "ada"}


def test_a_key_that_is_unique_until_started_is_free_while_its_job_runs(client):
    reindex = Worker(client, "q").task(kind="reindex")(lambda: None).options(unique_key=7, unique_until="started")
    first = reindex.submit()
    assert reindex.submit().id == first.id
    client.call("POST", "/claims/q", {})
    assert reindex.submit().id != first.id


def test_a_submission_that_a_quarantined_job_blocks_is_logged(client, start, caplog):
    worker = Worker(client, "q")
    worker.on("fail", max_attempts=1)(lambda job: 1 / 0)
    start(worker)
    for until_when in ("ended", "failed", "ended"):
        client.submit("q", until_when, "fail", unique_key=until_when, unique_until=until_when).wait(LIMIT)
    assert client.submit("q", "free", "fail", unique_key="failed").id == "free" and "unique key" not in caplog.text
    client.submit("q", kind="fail", unique_key="ended")
    client.submit_many("q", [NewJob("fail", unique_key="ended")])
    assert caplog.text.count("the quarantined job ended holds its unique key") == 2


def test_a_misleading_schedule_is_rejected_with_the_right_spelling(client):
    with pytest.raises(HoldfastError, match=r"`0 0 \* \* 1`"):
        client.set_schedule("q", "weekly", "report", cron="0 0 */1 * 1", paused=True)


def test_the_servers_warning_about_a_stored_schedule_is_logged(client, caplog, monkeypatch):
    async def stored(*_):
        return {"name": "weekly", "warning": {"message": "write it otherwise"}}

    monkeypatch.setattr(AsyncClient, "_ask", stored)
    client.set_schedule("q", "weekly", "report", cron="0 0 */1 * 1")
    assert "write it otherwise" in caplog.text
