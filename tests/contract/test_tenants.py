"""One customer's failures, fan-out and provider cost only that customer's group, and handlers know their job's times."""

from datetime import datetime

import pytest
from deployment import Deployment, Json, numbered
from waiting import wait_for
from workflows.flows import DAY, HOUR, child, gather, needs_steps, step, submit

ANY_PORT = "127.0.0.1:0"
BACKOFF_SECONDS = 700
# The value of a Retry-After header, and the delay that it causes.
DELAYS = [
    (" 3600 ", 3600),
    ("1200.2", 1201),
    ("99999999", 7 * DAY),
    ("Fri, 31 Dec 2100 23:59:59 GMT", 7 * DAY),
    (None, BACKOFF_SECONDS),
    ("", BACKOFF_SECONDS),
    ("soon", BACKOFF_SECONDS),
    ("-5", BACKOFF_SECONDS),
]

only_exit_codes = pytest.mark.not_for(command="a command's exit code carries neither a delay nor a group")


def test_a_failing_group_holds_back_only_itself(deployment: Deployment) -> None:
    deployment.submit(*numbered("failed", 11), action="fail", max_attempts=1, group="sick")
    worker = deployment.start(concurrency=4, lease_seconds=HOUR, health=ANY_PORT)
    wait_for("the failures", lambda: deployment.count("quarantined") == 11)
    worker.wait_for_log("breaker.* open")

    backlog = numbered("backlog", 8)
    deployment.submit(*backlog, action="wait", group="sick")
    wait_for("the backlog to be snoozed", lambda: sum("snoozed" in deployment.events(id) for id in backlog) >= len(backlog) - 1)
    wait_for("the group's probe", lambda: set(backlog) & set(deployment.runs()))

    # These jobs take all remaining slots, so neither the kind's breaker nor the backlog holds one.
    for group in numbered("healthy", 3):
        deployment.submit(group, action="wait", group=group)
        deployment.wait_for_run(group)
    assert len(set(backlog) & set(deployment.runs())) == 1
    assert worker.probe("/ready")[0] == 200

    deployment.touch("open")
    worker.wait_for_log("breaker.* closed")
    deployment.server.advance(60)
    wait_for("the backlog to succeed", lambda: deployment.count("succeeded") == len(backlog) + 3)


def test_failures_in_three_groups_open_the_breaker_of_the_kind(deployment: Deployment) -> None:
    worker = deployment.start(health=ANY_PORT)
    for group in ("first", "second"):
        deployment.submit(*numbered(group, 7), action="fail", max_attempts=1, group=group)
    wait_for("the failures of two groups", lambda: deployment.count("quarantined") == 14)
    assert worker.probe("/ready")[0] == 200

    deployment.submit(*numbered("third", 4), action="fail", max_attempts=1, group="third")
    wait_for("the worker not to be ready", lambda: worker.probe("/ready")[0] == 503)


@needs_steps
def test_children_inherit_the_group_unless_they_name_one_or_none(shared: Deployment) -> None:
    children = [child(), {**child(), "group": "globex"}, {**child(), "group": None}]
    # The sleep makes a later run compare the children with their record.
    id = submit(shared, "fan-out", gather("fan", *children), {"sleep": "again", "seconds": 1}, group="acme")
    shared.wait_until(id, "succeeded")

    parts = shared.parts(id, "child")
    assert [shared.job(parts[f"fan.{place}"]["id"]).get("group") for place in range(3)] == ["acme", "globex", None]


@needs_steps
def test_follow_ups_inherit_the_group_unless_they_name_one_or_none(shared: Deployment) -> None:
    groups: dict[str, Json] = {"inherits": {}, "names-one": {"group": "globex"}, "opts-out": {"group": None}}
    id = submit(shared, "followed", *({"follow": [], "id": id, **group} for id, group in groups.items()), kind="plain", group="acme")
    shared.wait_until(id, "succeeded")

    assert [shared.wait_until(id, "succeeded").get("group") for id in groups] == ["acme", "globex", None]


def assert_group_is_held(shared: Deployment, snoozed: str, group: str) -> None:
    shared.wait_until(snoozed, "waiting")
    shared.submit(f"{snoozed}-same", group=group)
    for other in numbered(f"{snoozed}-other", 2):
        shared.submit(other, group=other)
        shared.wait_until(other, "succeeded")
    assert "delivered" not in shared.events(f"{snoozed}-same")

    shared.server.advance(HOUR)
    shared.wait_until(f"{snoozed}-same", "succeeded")
    shared.wait_until(snoozed, "succeeded")
    assert shared.failures(snoozed) == []


@only_exit_codes
def test_a_group_snooze_holds_back_the_group(shared: Deployment) -> None:
    shared.submit("throttled", action="snooze_group", seconds=HOUR, group="throttled")
    assert_group_is_held(shared, "throttled", "throttled")


@needs_steps
def test_a_group_snooze_works_inside_a_step(shared: Deployment) -> None:
    id = submit(shared, "throttled-step", step("before"), step("call", snooze_group=HOUR, max_attempts=1), group="throttled-step")
    assert_group_is_held(shared, id, "throttled-step")
    assert shared.step_runs(id) == {"before": 1, "call": 2}


@only_exit_codes
@pytest.mark.parametrize(("action", "event"), [("retry_after", "retry_scheduled"), ("postpone", "snoozed")])
def test_a_delay_is_used_if_it_can_be_read_and_otherwise_the_backoff(shared: Deployment, action: str, event: str) -> None:
    backoff = {"first_seconds": BACKOFF_SECONDS, "max_seconds": BACKOFF_SECONDS, "jitter": 0}
    ids = numbered(action, len(DELAYS))
    for id, (delay, _) in zip(ids, DELAYS, strict=True):
        # The group keeps these failures from opening the shared worker's breaker.
        shared.submit(id, payload={"action": action, "seconds": 0, "delay": delay}, backoff=backoff, group=action)

    timelines = [shared.wait_until(id, "waiting")["timeline"] for id in ids]
    for id in ids:
        shared.cancel(id)

    delays = [[each["seconds"] for each in timeline if each["event"] == event] for timeline in timelines]
    assert delays == [[seconds] for _, seconds in DELAYS]


@pytest.mark.not_for(command="the action is one of the libraries' programs")
def test_a_handler_knows_when_its_job_was_created_was_due_and_expires(shared: Deployment) -> None:
    shared.submit("timed", action="times", run_at="2020-05-17T12:00:00.250Z", expires_seconds=DAY, group="acme")
    job = shared.wait_until("timed", "succeeded")

    times = {name: round(datetime.fromisoformat(job[name]).timestamp() * 1000) for name in ("created", "run_at", "expires_at")}
    assert job["output"] == {**times, "group": "acme"}


def test_a_cancel_reaches_a_silent_handler_long_before_its_next_heartbeat(deployment: Deployment) -> None:
    deployment.submit("silent", action="wait")
    deployment.start(lease_seconds=HOUR)
    deployment.wait_for_run("silent")

    deployment.cancel("silent")
    deployment.wait_until("silent", "cancelled")
