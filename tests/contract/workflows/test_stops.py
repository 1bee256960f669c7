"""A run stops between steps: none begins afterwards, and each that has begun counts."""

from deployment import Deployment, numbered
from waiting import wait_for

from workflows.flows import ROLLBACK, echo, gather, needs_steps, receive, select, sleep, step, submit

pytestmark = needs_steps


def test_no_step_begins_after_a_cancel(shared: Deployment) -> None:
    rest = {"try": step("charge"), "except": "any", "then": step("refund")}
    id = submit(shared, "cancelled", step("reserve", hold="reserved"), rest, step("ship"))
    shared.wait_for_step(id, "reserve")
    shared.cancel(id)
    shared.touch("reserved")

    shared.wait_until(id, "cancelled")
    assert shared.step_runs(id) == {"reserve": 1}
    assert list(shared.parts(id, "step")) == ["reserve"]


def test_a_step_or_wait_in_a_task_is_unsupported_whatever_the_handler_catches(shared: Deployment) -> None:
    calls = {
        "run": step("charge"),
        "sleep": sleep("rest"),
        "signal": {"signal": "paid"},
        "receive": receive("reply", "replies"),
        "select": select("next", signals=["paid"]),
        "gather": gather("fan", echo("x")),
        "rollback": ROLLBACK,
    }
    for name, call in calls.items():
        id = submit(shared, f"task-{name}", {"swallow": call}, kind="plain")

        error = shared.wait_until(id, "waiting")["error"]
        assert error["class"] == "unsupported" and "workflow" in error["message"], error
        assert (shared.step_runs(id), shared.parts(id, "child")) == ({}, {}), id
        shared.cancel(id)


def test_a_slow_step_counts_although_its_neighbour_fails(shared: Deployment) -> None:
    id = submit(shared, "neighbours", {"parallel": [step("slow", millis=300), step("flaky", errors=3)]})
    assert shared.output(id) == [["slow", "flaky"]]
    assert shared.step_runs(id) == {"slow": 1, "flaky": 4}


def test_a_timeout_and_a_shutdown_apply_to_each_step(deployment: Deployment) -> None:
    worker = deployment.start("old", concurrency=2, timeout_seconds=3)
    names = numbered("step", 12)
    for id, fields in {"own": {"timeout_seconds": 3}, "inherited": {}}.items():
        submit(deployment, id, *(step(name, millis=300) for name in names), **fields)
    for id in ("own", "inherited"):
        assert deployment.output(id) == names
        assert (deployment.step_runs(id), deployment.failures(id)) == (dict.fromkeys(names, 1), [])

    submit(deployment, "handed", step("first", hold="stopping"), {"try": step("second"), "except": "any"}, timeout_seconds=600)
    deployment.submit("witness", action="save", timeout_seconds=600)
    deployment.wait_for_step("handed", "first")
    deployment.wait_for_run("witness")
    worker.terminate()
    wait_for("the worker to be stopping", lambda: "snoozed" in deployment.events("witness"))
    deployment.touch("stopping")
    assert worker.exit_code() == 0
    assert deployment.step_runs("handed") == {"first": 1}

    deployment.start("new")
    assert deployment.output("handed") == ["first", "second"]
    assert (deployment.step_runs("handed"), deployment.failures("handed")) == ({"first": 1, "second": 1}, [])
