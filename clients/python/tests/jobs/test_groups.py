"""The rules of the circuit breakers, the reading of delays, and the requests with which a worker spares other groups."""

import threading
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from email.utils import format_datetime

import pytest
from holdfast import Client, Job, NewJob, RetryAfter, Snooze, Worker, current_job
from holdfast._worker.breaker import GROUPS_MAX, Breakers
from waiting import LIMIT, until, until_state

WEEK = 7 * 86_400


def job_in(group, kind="sync"):
    return Job({"id": "a", "queue": "q", "kind": kind, "attempt": 1, "group": group}, dict)


def fail(breakers, group, times, kind="sync"):
    for _ in range(times):
        breakers.record(job_in(group, kind), has_failed=True)


def test_a_groups_breaker_opens_for_one_kind_and_closes_at_a_success():
    breakers = Breakers()
    fail(breakers, "acme", 10)
    assert not breakers.open_for_group(job_in("acme"))

    fail(breakers, "acme", 1)
    assert breakers.open_for_group(job_in("acme"))
    assert not breakers.open_for_group(job_in("acme", "mail"))

    breakers.record(job_in("acme"), has_failed=False)
    assert not breakers.open_for_group(job_in("acme"))


def test_groups_with_open_breakers_do_not_add_up_to_a_failing_kind():
    breakers = Breakers()
    for group in range(5):
        fail(breakers, str(group), 100)
    assert not breakers.of_kind("sync").is_open

    fail(breakers, None, 11)
    assert breakers.of_kind("sync").is_open


def test_plain_messages_have_no_breaker_for_their_group():
    breakers = Breakers()
    fail(breakers, "acme", 11, kind=None)
    assert breakers.of_kind(None).is_open
    assert not breakers.open_for_group(job_in("acme", None))


def test_only_the_most_recently_failing_groups_are_remembered():
    breakers = Breakers()
    fail(breakers, "old", 11)
    fail(breakers, "recent", 11)
    for group in range(GROUPS_MAX - 1):
        fail(breakers, f"failing-{group}", 1)
        breakers.record(job_in(f"healthy-{group}"), has_failed=False)
    assert not breakers.open_for_group(job_in("old"))
    assert breakers.open_for_group(job_in("recent"))


def test_the_snooze_of_a_failing_group_grows_with_its_backlog_up_to_a_minute():
    breakers = Breakers()
    fail(breakers, "acme", 11)
    snoozes = [breakers.open_for_group(job_in("acme")).next_snooze() for _ in range(10_000)]
    assert snoozes[0] == 1
    assert 30 <= snoozes[-1] <= max(snoozes) == 60


@pytest.mark.parametrize(
    ("delay", "seconds"),
    [
        *((delay, 3) for delay in (3, 2.1, "3", " 3\t", b"3", "2.5", Decimal("2.5"), timedelta(seconds=2.5))),
        *((delay, 0) for delay in (0, "0", "Sun, 06 Nov 1994 08:49:37 GMT", "Sunday, 06-Nov-94 08:49:37 GMT", "Sun Nov  6 08:49:37 1994")),
        *((delay, WEEK) for delay in (WEEK + 1, 10**400, float("inf"), "9" * 400)),
        *((delay, None) for delay in (None, "", " ", "soon", "nan", "inf", "1_0", b"\xff", -1, "-1", -(10**400), float("nan"), True, [3])),
        ("Sun, 99 Nov 1994 08:49:37 GMT", None),
        (Decimal("sNaN"), None),
    ],
    ids=lambda value: repr(value)[:40],
)
def test_a_delay_is_read_or_left_to_the_backoff(delay, seconds):
    assert RetryAfter(delay).seconds == Snooze(delay).seconds == seconds


def test_a_date_gives_the_time_until_then():
    date = datetime.now(UTC) + timedelta(hours=1)
    for delay in (date, format_datetime(date, usegmt=True)):
        assert 3600 - LIMIT < RetryAfter(delay).seconds <= 3600


def test_a_missing_delay_is_that_of_the_handlers_or_the_steps_backoff(client):
    worker = Worker(client, "q")

    @worker.task(backoff={"first_seconds": 700, "jitter": 0})
    def postpone():
        raise Snooze(None)

    def throttled(key):
        raise RetryAfter(None)

    @worker.workflow
    def call():
        current_job().steps.run("call", throttled, backoff={"first_seconds": 800, "jitter": 0})

    snoozed, retried = postpone.submit(), call.submit()
    worker.drain()
    assert [job.refresh()["timeline"][-1]["seconds"] for job in (snoozed, retried)] == [700, 800]


def reports_of(front, step):
    """Returns the reports of one step, whether they were sent alone or in batches."""
    batched = [report for _, body in front.requests for report in (body or {}).get("reports", ()) if report["step"] == step]
    return batched + [body for path, body in front.requests if path.endswith(f"/{step}")]


def test_the_jobs_that_a_breaker_returns_do_not_count_against_the_rate(client, front, start):
    worker = Worker(Client(front.url), "q", concurrency=4)
    worker.on("sync", max_attempts=1)(lambda job: 1 / 0)
    client.submit_many("q", [NewJob("sync", group="acme") for _ in range(40)])
    start(worker)
    assert {report["ran"] for report in until(lambda: reports_of(front, "snooze"))} == {False}


def test_running_jobs_share_one_check_and_a_failed_check_stops_none(client, front, start):
    def checks():
        return [body["reports"] for path, body in front.requests if path == "/reports/q" and body["reports"][0]["step"] == "check"]

    front.rule = lambda path, body, ask: (404, b"") if body.get("reports", [{}])[0].get("step") == "check" else None
    worker, done = Worker(Client(front.url), "q", concurrency=3), threading.Event()
    worker.on("wait")(lambda job: done.wait(LIMIT))
    jobs = client.submit_many("q", [NewJob("wait") for _ in range(3)])
    start(worker)

    until(lambda: len(checks()) >= 2)
    done.set()
    assert {report["id"] for report in checks()[1]} == {job.id for job in jobs}
    assert [until_state(job, "succeeded")["attempt"] for job in jobs] == [1] * 3
