"""What a task declares holds, however its jobs were submitted."""

import pytest
from deployment import Deployment
from waiting import wait_for

AT_ONCE = {"first_seconds": 0}
NO_FOLLOW_UPS = "a command submits no follow-ups"


@pytest.mark.parametrize("limit", [1, 11])
def test_the_handlers_limit_holds_for_a_job_without_its_own(deployment: Deployment, limit: int) -> None:
    deployment.submit("plain")
    deployment.submit("limited", max_attempts=3)
    deployment.submit("inherits", action="fail", backoff=AT_ONCE)
    # A limit of 10 equals the default, and is the job's own all the same.
    deployment.submit("own", kind="other", action="fail", backoff=AT_ONCE, max_attempts=10)
    deployment.start(max_attempts=limit)
    for id, runs in [("inherits", limit), ("own", 10)]:
        deployment.wait_until(id, "quarantined")
        assert deployment.runs().count(id) == runs
    assert deployment.wait_until("plain", "succeeded")["output"]["max_attempts"] == limit
    assert deployment.wait_until("limited", "succeeded")["output"]["max_attempts"] == 3


def test_a_scheduled_job_has_the_handlers_limit_and_the_time_of_its_tick(deployment: Deployment) -> None:
    ticks = {}
    for action in ("fail", "return"):
        schedule = {"every_seconds": 1, "overlap": "skip", "kind": "work", "payload": {"action": action}, "backoff": AT_ONCE}
        deployment.client.call("PUT", f"/schedules/jobs/{action}", schedule)
    wait_for("a tick of each schedule", lambda: deployment.count("queued") == 2)
    for job in deployment.client.call("GET", "/jobs/jobs")["jobs"]:
        ticks[job["schedule"]] = job["id"]
        deployment.client.call("DELETE", f"/schedules/jobs/{job['schedule']}")

    deployment.start(max_attempts=1)
    deployment.wait_until(ticks["fail"], "quarantined")
    assert deployment.runs().count(ticks["fail"]) == 1
    time = deployment.wait_until(ticks["return"], "succeeded")["output"]["scheduled_at"]
    assert ticks["return"] == f"return-{time[:19].replace('-', '').replace(':', '')}Z"


def test_a_schedule_that_is_run_by_hand_gives_its_job_a_time(shared: Deployment) -> None:
    shared.client.call("PUT", "/schedules/jobs/by-hand", {"every_seconds": 86_400, "kind": "work", "payload": {"action": "return"}})
    shared.client.call("POST", "/schedules/jobs/by-hand/run", {"id": "by-hand"})
    shared.client.call("DELETE", "/schedules/jobs/by-hand")

    assert shared.output("by-hand")["scheduled_at"]


def test_the_handlers_limit_holds_when_an_attempt_times_out(deployment: Deployment) -> None:
    deployment.submit("handlers-timeout", action="wait", backoff=AT_ONCE)
    deployment.submit("own-timeout", action="wait", backoff=AT_ONCE, timeout_seconds=3)
    deployment.start(concurrency=2, max_attempts=1, timeout_seconds=3)
    for id in ("handlers-timeout", "own-timeout"):
        deployment.wait_until(id, "quarantined")
        assert deployment.failures(id) == ["timeout"]


@pytest.mark.not_for(command=NO_FOLLOW_UPS)
def test_a_follow_up_goes_to_the_queue_of_its_task(deployment: Deployment) -> None:
    deployment.client.create_queue("elsewhere")
    deployment.submit("parent", action="follow")
    deployment.start()
    deployment.wait_until("parent", "succeeded")
    assert deployment.job("child", "elsewhere")["state"] == "queued"


@pytest.mark.not_for(command="there is one command for all kinds")
def test_a_second_handler_for_a_kind_and_version_is_refused(deployment: Deployment) -> None:
    deployment.submit("untouched")
    worker = deployment.start(duplicate=True)
    assert worker.exit_code() != 0
    worker.wait_for_log(r"kind \W?work\b")
    assert "delivered" not in deployment.events("untouched")


@pytest.mark.not_for(command=NO_FOLLOW_UPS)
def test_a_worker_that_creates_queues_creates_that_of_a_follow_up(deployment: Deployment) -> None:
    deployment.submit("parent", action="follow")
    deployment.start(queues=["urgent", "jobs"], create_queues=True)
    deployment.wait_until("parent", "succeeded")
    assert deployment.job("child", "elsewhere")["state"] == "queued"
    assert deployment.runs() == ["parent"]
