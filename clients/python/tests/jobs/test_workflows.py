"""Workflows against a server: what is special to this library. `tests/contract` has the rules that all workers share."""

import asyncio
import threading
from datetime import date

import in_child
import pytest
from front import error
from holdfast import AsyncClient, Client, HoldfastError, NewJob, Suspended, WaitTimedOut, Worker, current_job
from holdfast._replay import ending
from waiting import LIMIT, events, until, until_state


def posted(front, verb):
    return [body for path, body in front.requests if path.endswith(f"/{verb}")]


def test_draining_and_the_clock_take_a_workflow_to_its_end(client, account):
    worker = Worker(client, "q", create_queues=True)

    @worker.task(queue="days", output=True)
    def day(number: int) -> date:
        assert current_job().parent == {"queue": "q", "id": "may"}
        return date(2020, 5, number)

    @worker.workflow(output=True)
    def month() -> int:
        steps = current_job().steps
        days = steps.gather("days", map(day.new_job, (3, 1, 2)))
        steps.sleep("rest", 3600)
        try:
            return steps.signal("never", seconds=60)
        except WaitTimedOut:
            return days[steps.signal("pick")].day

    job = month.options(id="may").submit().signal("pick", 2)
    worker.drain()
    assert (job.refresh()["waiting_for"]["name"], job["children"]["succeeded"]) == ("rest", 3)
    for seconds in (3600, 60):
        assert job.refresh()["state"] == "waiting"
        account.advance(seconds)
        worker.drain()
    assert job.result(0) == 2
    assert [part["name"] for part in job.parts()] == ["days", "days.0", "days.1", "days.2", "never", "pick", "rest"]
    assert [part["output"]["value"] for part in client.parts("q", "may", output=True, type="child", prefix="days.1")] == ["2020-05-01"]


def test_a_fresh_replay_runs_steps_and_children_again(client):
    worker, runs = Worker(client, "q"), []
    worker.on("child")(lambda job: runs.append("child"))

    @worker.workflow(max_attempts=1)
    def parent():
        job = current_job()
        job.steps.run("step", lambda key: runs.append("step"))
        job.steps.gather("all", [NewJob("child")])
        raise KeyError

    async def signal_twice():
        async with AsyncClient() as other:
            job = await other.submit("q", "a", "parent")
            assert [part["name"] for part in await (await job.signal("s", 1)).parts()] == ["s"]
            with pytest.raises(HoldfastError, match="job_conflict"):
                await other.signal("q", "a", "s", 2)

    asyncio.run(signal_twice())
    worker.drain()
    for fields, expected in (({}, 1), ({"fresh": True}, 2)):
        client.replay("q", "a", **fields)
        worker.drain()
        assert (runs, client.job("q", "a")["error"]["code"]) == (["step", "child"] * expected, "max_attempts")


def test_gather_sends_each_child_once_and_notices_another_payload(client, front):
    client.create_queue("idle")
    worker = Worker(Client(front.url), "q")
    payloads = [*range(1050), *["x" * 200_000] * 6]

    @worker.workflow(max_attempts=1)
    def parent():
        current_job().steps.gather("all", [NewJob("k", each).in_queue("idle") for each in payloads])

    def fail_the_third_call_and_the_wait(path, body, ask):
        is_third = path.endswith("/parts") and len(posted(front, "parts")) == 3
        return error(400, "invalid", "refused") if is_third or path.endswith("/wait") else None

    front.rule = fail_the_third_call_and_the_wait
    job = client.submit("q", "a", "parent")
    worker.drain()
    assert (job.refresh()["error"]["code"], job["parts"]) == ("invalid", 200)
    client.replay("q", "a")
    worker.drain()
    assert [len(body["parts"]) for body in posted(front, "parts")] == [100] * 11 + [55, 1]
    assert len(job.parts()) == job.refresh()["children"]["queued"] == 1056

    client.replay("q", "a")
    payloads[1040] = "changed"
    worker.drain()
    assert [part["name"] for part in posted(front, "parts")[-1]["parts"]] == ["all.1040"]
    assert job.refresh()["error"]["code"] == "job_conflict"


def test_a_refused_or_unanswered_call_is_repeated_without_its_code(client, front):
    worker, runs = Worker(Client(front.url), "q"), []

    @worker.workflow(kind="k", output=True)
    def handler():
        job = current_job()
        value = job.steps.run("step", lambda key: runs.append(key) or len(runs))
        job.steps.signal("go")
        return value

    def rule(path, body, ask):
        verb = path.rpartition("/")[2]
        if verb == "parts" and len(posted(front, verb)) == 1:
            return error(429, "quota_exceeded", "full")
        if (verb, len(posted(front, verb))) in (("parts", 2), ("wait", 1)):
            ask()
            return 502, b"the answer was lost"

    front.rule = rule
    job = client.submit("q", "a", "k")
    worker.drain()
    assert not any("?" in path for path, _ in front.requests), "a job without parts needs no read"
    job.signal("go")
    worker.drain()
    assert (job.result(0), len(runs), events(job).count("delivered")) == (1, 1, 2)


def test_a_parent_makes_way_for_its_children_at_a_quota(client, front):
    worker = Worker(Client(front.url), "q", lease_seconds=2)
    worker.workflow(kind="parent")(lambda: current_job().steps.gather("all", [NewJob("k")]))
    front.rule = lambda path, *_: error(429, "quota_exceeded", "full") if path.endswith("/parts") else None
    job = client.submit("q", "a", "parent")
    with worker:
        until(lambda: posted(front, "snooze"))
        client.cancel("q", "a", force=True)
    assert len(posted(front, "parts")) > 1 and "failed" not in events(job)


@pytest.mark.parametrize("is_async", [False, True])
def test_nothing_follows_a_wait_whose_answer_a_heartbeat_overtakes(client, front, caplog, is_async):
    worker, seen, refused = Worker(Client(front.url), "q", lease_seconds=3), [], threading.Event()

    def plain():
        try:
            current_job().steps.sleep("nap", 3600)
        except Suspended:
            raise KeyError from None

    async def on_loop():
        try:
            await current_job().steps.sleep_async("nap", 3600)
        except Suspended:
            return

    @worker.use
    def observe(job):
        try:
            yield
        except BaseException as raised:
            seen.append(type(raised))
            raise

    def rule(path, body, ask):
        answer = ask()
        if path.endswith("/heartbeat") and answer[0] == 409:
            refused.set()
        if path.endswith("/wait") and not body.get("stay"):
            assert refused.wait(LIMIT)
        return answer

    front.rule = rule
    worker.workflow(kind="k")(on_loop if is_async else plain)
    job = client.submit("q", "a", "k")
    worker.drain()
    assert (seen, job.refresh()["state"], caplog.messages) == ([Suspended], "waiting", [])
    assert not any(posted(front, verb) for verb in ("succeed", "fail", "snooze"))


def test_a_handler_that_goes_on_after_its_wait_loses_its_slot(client, start, monkeypatch):
    monkeypatch.setattr(ending, "STUCK_SECONDS", 0.2)
    worker, release = Worker(client, "q", lease_seconds=2), threading.Event()
    worker.on("next")(lambda job: None)

    @worker.workflow
    def stubborn():
        try:
            current_job().steps.signal("never")
        except Suspended:
            release.wait(LIMIT)

    job = client.submit("q", kind="stubborn")
    start(worker)
    assert until_state(job, "quarantined")["error"]["code"] == "stuck_handler"
    assert client.submit("q", kind="next").wait(LIMIT / 2)["state"] == "succeeded"
    release.set()


def test_a_child_process_unwinds_and_stays(client, tmp_path):
    worker = Worker(client, "q")
    worker.workflow(kind="parent", process=True, output=True)(in_child.workflow)
    worker.on("metadata", output=True)(lambda job: job.metadata["via"])

    @client.use
    def stamp(submission):
        submission.metadata["via"] = "middleware"
        yield

    job = client.submit("q", kind="parent", payload={"log": str(tmp_path / "log")})
    worker.drain()
    first, second, outputs = job.result(0)
    assert (first, outputs, (tmp_path / "log").read_text()) == (second, ["middleware"], "unwound\n" * 2)


def test_an_undo_runs_in_the_child_process(client, tmp_path):
    worker = Worker(client, "q")
    job = worker.workflow(process=True)(in_child.saga).submit(str(tmp_path / "log"))
    with worker:
        until_state(job, "waiting").cancel()
        until_state(job, "cancelled")
    assert (tmp_path / "log").read_text() == "True"


def test_a_child_needs_its_queue(client):
    for create_queues, state in ((False, "quarantined"), (True, "waiting")):
        worker = Worker(client, "q", create_queues=create_queues)
        worker.workflow(kind="k")(lambda: current_job().steps.gather("all", [NewJob("k").in_queue("new")]))
        job = client.submit("q", kind="k")
        worker.drain()
        assert job.refresh()["state"] == state
        assert create_queues or job["error"]["code"] == "not_found"


def test_steps_are_refused_before_their_code_where_they_cannot_work(client):
    client.create_queue("q.fifo")
    worker, runs = Worker(client, "q.fifo"), []
    worker.workflow(kind="k")(lambda: current_job().steps.run("step", runs.append))
    ordered = client.submit("q.fifo", kind="k", group="g")
    worker.drain()
    assert ordered.refresh()["error"]["code"] == "invalid" and "FIFO" in ordered["error"]["message"]
    assert not runs


@pytest.mark.parametrize("is_async", [False, True])
def test_a_timeout_names_the_running_steps(client, is_async):
    worker = Worker(client, "q", create_queues=True)

    def order():
        job = current_job()
        job.steps.run("charge", lambda key: None)
        job.steps.run("ship", lambda key: job.sleep(LIMIT))

    async def order_async():
        await asyncio.gather(*(current_job().steps.run_async(name, lambda key: asyncio.sleep(LIMIT)) for name in ("ship", "mail")))

    job = worker.workflow(timeout_seconds=1, max_attempts=1)(order_async if is_async else order).submit()
    with worker:
        until(lambda: job.refresh()["state"] == "quarantined")
    names = "steps ship, mail" if is_async else "step ship"
    assert job.refresh()["error"]["message"] == f"{names}: the attempt took more than 1 seconds"
