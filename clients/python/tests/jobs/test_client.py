"""The calls of `Client` and `AsyncClient`."""

import asyncio
import copy
import json
import pickle
import ssl
import subprocess
import threading
from datetime import UTC, datetime, timedelta

import pytest
from front import error
from holdfast import AsyncClient, BatchError, Client, HoldfastError, JobFailed, NewJob, Permanent, Worker
from waiting import LIMIT, until_state


def test_a_handle_is_still_the_plain_job(client):
    job = client.submit("q", "a", "export", {"n": 1})
    assert isinstance(job, dict) and (job["id"], job["state"], job["result"]) == ("a", "queued", None)
    assert job == json.loads(json.dumps(job)) == pickle.loads(pickle.dumps(job)) == copy.deepcopy(job)
    assert client.get("q", "a", payload=True)["payload"] == {"n": 1}


def test_a_generated_id_survives_lost_answers(client, front):
    front.rule = lambda path, body, ask: (ask() and (503, b"")) if len(front.requests) < 3 else None
    job = Client(front.url).submit("q", kind="export")
    assert [path for path, _ in front.requests] == [f"/jobs/q/{job.id}"] * 3
    assert job["repetitions"] == 2 and client.submit("q", kind="export").id != job.id


def test_the_order_of_keys_makes_no_conflict(client):
    client.submit("q", "a", "export", {"a": 1, "b": 2})
    assert client.submit("q", "a", "export", {"b": 2, "a": 1})["repetitions"] == 1


def test_a_handle_follows_the_job_that_holds_the_unique_key(client):
    first = client.submit("q", kind="sync", unique_key="user-1")
    second = client.submit("q", kind="sync", unique_key="user-1")
    assert second.id == first.id and second.cancel()["state"] == "cancelled"
    assert client.submit("q", kind="sync", unique_key="user-1").id != first.id


def test_a_batch_is_split_by_count_and_size_and_names_what_was_refused(client):
    jobs = [NewJob("export", "x" * 200_000 if number < 7 else number) for number in range(230)]
    assert [job.id for job in client.submit_many("q", jobs)] == [job.id for job in jobs]
    with pytest.raises(BatchError, match="2 of 4 jobs were refused; job 1") as refused:
        client.submit_many("q", [jobs[0], NewJob("export", id="not: an id"), NewJob("other", id=jobs[1].id), NewJob("export")])
    again, invalid, conflict, new = refused.value.results
    assert (again["repetitions"], invalid.code, conflict.code, new.refresh()["state"]) == (1, "invalid", "job_conflict", "queued")


def test_a_batch_repeats_only_the_jobs_that_were_unavailable(client, front):
    def lose_the_second(path, body, ask):
        if len(body["jobs"]) == 2:
            answer = json.loads(ask()[1])
            answer["results"][1] = {"status": 503, **json.loads(error(503, "unavailable", "later")[1])}
            return 200, json.dumps(answer).encode()

    front.rule = lose_the_second
    jobs = Client(front.url).submit_many("q", [NewJob("export"), NewJob("export")])
    assert [job["repetitions"] for job in jobs] == [0, 1]


def test_a_result_raises_for_a_job_that_is_late_or_failed_and_a_replay_mends_it(client, start):
    worker = Worker(client, "q")

    @worker.on("invert", output=True)
    def invert(job):
        if job.payload == 0:
            raise Permanent("zero", "SECRET")
        return 1 / job.payload

    job = client.submit("q", kind="invert", payload=0)
    with pytest.raises(TimeoutError, match="still queued"):
        job.result(0.1)
    start(worker)
    with pytest.raises(JobFailed, match="is quarantined: zero$") as failed:
        job.result(LIMIT)
    assert (failed.value.state, failed.value.code, failed.value.message) == ("quarantined", "zero", "SECRET")
    assert client.replay("q", job.id, payload=4).result(LIMIT) == 0.25


def test_a_job_far_ahead_can_run_now_or_be_discarded(client, start):
    worker = Worker(client, "q")
    worker.on("remind")(lambda job: "not kept")
    start(worker)
    first, second = (client.submit("q", kind="remind", run_at=datetime.now(UTC) + timedelta(days=300)) for _ in range(2))
    assert client.run("q", first.id).result(LIMIT) is None
    assert client.discard("q", second.id, code="obsolete")["state"] == "discarded"


def test_schedules_are_set_listed_paused_run_and_deleted(client, front):
    nightly = client.set_schedule("q", "nightly", "report", {"n": 1}, cron="0 3 * * *", timezone="Europe/Berlin", metadata={"a": "b"})
    assert len(nightly["next"]) == 5 and client.schedule("q", "nightly", payload=True)["payload"] == {"n": 1}
    names = [client.set_schedule("q", f"s-{number:03}", "poll", every_seconds=86_400)["name"] for number in range(110)]
    assert [schedule["name"] for schedule in client.schedules("q")] == ["nightly", *names]
    assert client.pause_schedule("q", "nightly")["paused"] and not client.resume_schedule("q", "nightly")["paused"]
    assert client.run_schedule("q", "nightly")["kind"] == "report"
    front.rule = lambda path, body, ask: (ask() and (503, b"")) if len(front.requests) == 1 else None
    Client(front.url).delete_schedule("q", "nightly")
    with pytest.raises(HoldfastError, match="not_found"):
        client.delete_schedule("q", "nightly")
    with pytest.raises(HoldfastError, match="cron"):
        client.set_schedule("q", "bad", "report", cron="every night")


def test_limits_hold_back_a_worker_with_free_slots(client, start):
    assert client.set_limits("q", concurrency=1, rate={"jobs": 100, "per_seconds": 1})["concurrency"] == 1
    worker, go = Worker(client, "q", concurrency=4), threading.Event()
    worker.on("wait")(lambda job: go.wait(LIMIT))
    first, second = client.submit_many("q", [NewJob("wait"), NewJob("wait")])
    start(worker)
    until_state(first, "running")
    assert (client.limits("q")["running"], second.refresh()["state"]) == (1, "queued")
    client.delete_limits("q")
    until_state(second, "running")
    go.set()
    assert client.limits("q")["concurrency"] is None


def test_middleware_wraps_each_submission_and_cannot_hide_its_failure(client):
    seen = []

    @client.use
    def tag(submission):
        submission.metadata["request"] = "r-1"
        try:
            yield
            seen.append(submission.job["state"])
        except HoldfastError as refusal:
            seen.append(refusal.code)

    client.submit("q", kind="export", metadata={"user": "ada"})
    client.submit_many("q", [NewJob("export")])
    with pytest.raises(HoldfastError):
        client.submit("missing", kind="export")
    assert seen == ["queued", "queued", "not_found"]
    claims = client.call("POST", "/claims/q", {"max": 2})["jobs"]
    assert [claim["metadata"] for claim in claims] == [{"user": "ada", "request": "r-1"}, {"request": "r-1"}]


def test_the_async_client_leaves_the_loop_free_while_it_waits(client):
    async def main():
        async with AsyncClient() as calls:
            jobs = await asyncio.gather(*(calls.submit("q", kind="export", payload=number) for number in range(50)))
            waiting = asyncio.ensure_future(jobs[0].result(LIMIT))
            given_up = asyncio.ensure_future(jobs[1].wait())
            assert (await calls.job("q", jobs[2].id, payload=True))["payload"] == 2 and not waiting.done()
            given_up.cancel()
            await calls.cancel("q", jobs[0].id)
            with pytest.raises(JobFailed, match="cancelled"):
                await waiting
            assert (await jobs[1].refresh())["state"] == "queued"

    asyncio.run(main())


@pytest.mark.parametrize(("framing", "connections"), [("length", 1), ("chunks", 1), ("close", 3), ("drop", 3)])
def test_both_clients_keep_connections_and_read_what_proxies_send(client, front, framing, connections):
    front.framing = framing
    blocking, calls = Client(front.url, retry_seconds=0), AsyncClient(front.url, retry_seconds=0)

    async def submit():
        return [(await calls.submit("q", kind="export"))["state"] for _ in range(3)]

    assert [blocking.submit("q", kind="export")["state"] for _ in range(3)] == asyncio.run(submit()) == ["queued"] * 3
    assert front.connections == 2 * connections
    assert asyncio.run(submit()) == ["queued"] * 3, "a client outlives its loop"


def test_the_async_client_checks_certificates(client, front, tmp_path, monkeypatch):
    key, certificate = tmp_path / "key.pem", tmp_path / "certificate.pem"
    make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1"
    subprocess.run([*make.split(), "-keyout", key, "-out", certificate], check=True, capture_output=True)
    front.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    front.tls.load_cert_chain(certificate, key)
    url = front.url.replace("http", "https")
    with pytest.raises(HoldfastError, match="untrusted_certificate"):
        asyncio.run(AsyncClient(url).submit("q", kind="export"))
    monkeypatch.setenv("HOLDFAST_CA_FILE", str(certificate))
    assert asyncio.run(AsyncClient(url).submit("q", kind="export"))["state"] == "queued"
