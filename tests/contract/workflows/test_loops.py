"""A workflow continues with `continue_with`, or with a follow-up that has its own id."""

import pytest
from deployment import Deployment, Json
from waiting import wait_for

from workflows.flows import DAY, HOUR, child, do, gather, needs_steps, receive, sleep, step, submit, undoable

pytestmark = needs_steps

CONTINUE = {"continue": [{"signal": "end"}]}


def test_an_endless_loop_keeps_its_id_until_it_is_cancelled(shared: Deployment) -> None:
    id = submit(shared, "sub-8", step("bill"), sleep("month", 30 * DAY), {"follow": None, "again": True})
    for month in (1, 2, 3):
        if month > 1:
            shared.server.advance(30 * DAY)
        shared.wait_for_step(id, "bill", runs=month)
        shared.wait_until_suspended(id, "month")
    assert len(set(shared.step_keys()[id]["bill"])) == 3
    shared.client.cancel("jobs", id)
    assert (shared.job(id)["state"], shared.step_runs(id)) == ("cancelled", {"bill": 3})


def test_a_continued_job_keeps_only_its_unread_signals(shared: Deployment) -> None:
    second = [{"signal": "unread"}, {"signal": "read"}]
    id = submit(shared, "inbox", {"signal": "read"}, {"follow": second, "again": True})
    shared.signal(id, "unread", "kept")
    shared.signal(id, "read", "first")
    wait_for("the next round", lambda: "continued" in shared.events(id))
    shared.wait_until_suspended(id, "read")
    shared.signal(id, "read", "second")
    assert shared.output(id) == ["kept", "second"]


def test_a_parent_waits_for_the_last_round_of_its_child(shared: Deployment) -> None:
    rounds = [step("poll"), {"follow": [{"signal": "ready"}], "again": True}]
    id = submit(shared, "patient", gather("poll", child(*rounds)))
    shared.wait_until_suspended(id, "poll")
    poller = shared.parts(id, "child")["poll.0"]["id"]
    shared.wait_until_suspended(poller, "ready")
    assert shared.job(id)["state"] == "waiting"
    shared.signal(poller, "ready", "done")
    assert shared.output(id) == [[["done"]]]


def test_a_task_that_follows_up_with_its_own_id_ends(shared: Deployment) -> None:
    id = submit(shared, "sub-9", {"follow": None, "again": True}, kind="plain")
    assert shared.output(id) == [None]
    assert shared.runs().count(id) == 1


def test_a_continuation_can_keep_the_options_of_its_job(deployment: Deployment) -> None:
    options = {"group": "ada", "unique_key": "plan-ada", "metadata": {"plan": "gold"}}
    id = submit(deployment, "sub-10", step("bill"), {"continue": [{"signal": "end"}]}, **options)
    worker = deployment.start()
    deployment.wait_until_suspended(id, "end")
    worker.stop()

    # Only a claim shows the group and the metadata.
    deployment.signal(id, "end", "ended")
    [job] = deployment.client.call("POST", "/claims/jobs", {"wait_seconds": 20})["jobs"]
    assert {name: job.get(name) for name in options} == options

    deployment.expire_leases()
    deployment.start("next")
    assert deployment.output(id) == ["ended"]


@pytest.mark.parametrize(
    ("id", "ending"),
    [
        pytest.param("continued", CONTINUE, id="plain"),
        pytest.param("continued-caught", {"swallow": CONTINUE, "then": step("apologize")}, id="caught"),
        pytest.param("continued-finally", {"try": CONTINUE, "finally": step("close")}, id="finally"),
    ],
)
def test_nothing_runs_after_a_continuation(shared: Deployment, id: str, ending: Json) -> None:
    submit(shared, id, step("bill"), ending, step("pay-out"), receive("next", "top-ups"))
    shared.wait_until_suspended(id, "end")
    shared.signal(id, "end", "ended")

    assert shared.output(id) == ["ended"]
    assert shared.step_order(id) == ["bill"]


def test_a_handler_that_catches_its_continuation_and_returns_still_continues(shared: Deployment) -> None:
    id = submit(shared, "continued-returned", {"swallow": CONTINUE})
    shared.wait_until_suspended(id, "end")
    shared.signal(id, "end", "ended")

    assert shared.output(id) == ["ended"]


def test_a_continuation_lets_begun_steps_finish_and_no_other_branch_go_on(shared: Deployment) -> None:
    branches = [
        do(step("export", hold="exported"), step("mail")),
        undoable("charge", errors=1, backoff=HOUR),
        do(step("count", hold="counted"), CONTINUE),
    ]
    id = submit(shared, "continued-beside", {"parallel": branches})
    for name in ("export", "charge"):
        shared.wait_for_step(id, name)
    shared.touch("counted")
    wait_for("the record", lambda: "count" in shared.parts(id, "step"))
    shared.touch("exported")

    shared.wait_until_suspended(id, "charge")
    assert "export" in shared.parts(id, "step")
    shared.server.advance(HOUR)

    shared.wait_until_suspended(id, "end")
    assert shared.step_runs(id) == {"export": 1, "charge": 2, "count": 1}
