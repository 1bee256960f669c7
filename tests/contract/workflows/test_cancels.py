"""A cancel is not an exception: begun steps finish, no new work begins, and the undos run."""

from typing import Any

import pytest
from deployment import Deployment, Json
from holdfast import HoldfastError
from waiting import wait_for

from workflows.flows import DAY, HOUR, child, deploy, do, echo, gather, needs_steps, receive, select, sleep, step, submit, undoable

pytestmark = needs_steps

SIGNALS = [{"signal": "done"}, {"signal": "error"}]
# Code in which a job is cancelled, and the waits that it is suspended on.
PLACES: dict[str, tuple[Json, list[str]]] = {
    "sleep": (sleep("here"), ["here"]),
    "signal": ({"signal": "here"}, ["here"]),
    "receive": (receive("here", "replies", default="none"), ["here"]),
    "select": (select("here", channels=["cart"], signals=["checkout"]), ["here"]),
    "gather": (gather("here", child({"signal": "never"})), ["here"]),
    "lenient-gather": (gather("here", child({"signal": "never"}), allow_failures=True), ["here"]),
    "race": ({"race": SIGNALS, "then": [step("publish"), step("alert")], "peek": True, "cancel": True}, ["done", "error"]),
    "task-group": ({"try": {"parallel": SIGNALS, "cancel": True}, "except": "any", "then": step("apologize")}, ["done", "error"]),
    "settle": ({"settle": SIGNALS}, ["done", "error"]),
    "catch-all": ({"swallow": sleep("here"), "then": step("apologize")}, ["here"]),
    "finally": ({"try": sleep("here"), "finally": step("close")}, ["here"]),
    "event": ({"event": receive("here", "votes")}, ["here"]),
    "queue": ({"queue": [sleep("here"), step("next")], "workers": 1}, ["here"]),
}


def submit_saga(deployment: Deployment, id: str, body: Json) -> str:
    return submit(deployment, id, undoable("charge"), body, step("ship"))


def cancel_in_step(deployment: Deployment, id: str, name: str) -> None:
    """Cancels the job while a step runs, and then creates the file with the job's id, which that step holds for."""
    deployment.wait_for_step(id, name)
    deployment.cancel(id)
    deployment.touch(id)


@pytest.mark.parametrize("place", PLACES)
def test_no_code_around_a_wait_can_absorb_a_cancel(shared: Deployment, place: str) -> None:
    body, waits = PLACES[place]
    id = submit_saga(shared, f"cancelled-in-{place}", body)
    shared.wait_until_suspended(id, *waits)
    shared.cancel(id)

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id) == ["charge", "undo:charge"]
    assert all(each["state"] == "cancelled" for each in shared.parts(id, "child").values())
    assert [line for line in shared.log().splitlines() if id in line and "failed" in line] == []


def test_an_agent_that_catches_every_error_of_its_tools_stops(shared: Deployment) -> None:
    turn = do(step("model"), {"swallow": step("tool", errors=1, backoff=HOUR), "then": step("report")})
    id = submit_saga(shared, "agent", {"loop": 3, "body": turn})
    shared.wait_until_suspended(id, "tool-0")
    shared.cancel(id)

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id) == ["charge", "model-0", "tool-0", "undo:charge"]


@pytest.mark.parametrize("place", ["sleep", "gather"])
def test_a_handler_that_catches_everything_and_returns_has_not_succeeded(shared: Deployment, place: str) -> None:
    body, waits = PLACES[place]
    id = submit(shared, f"returned-from-{place}", undoable("charge"), {"swallow": body})
    shared.wait_until_suspended(id, *waits)
    shared.cancel(id)

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id) == ["charge", "undo:charge"]


def test_a_waiting_job_without_undos_ends_without_a_worker(shared: Deployment) -> None:
    id = submit(shared, "nothing-to-undo", step("charge"), {"try": sleep("here"), "finally": step("refund")})
    shared.wait_until_suspended(id, "here")

    job = shared.cancel(id)
    assert (job["state"], job["undos"]) == ("cancelled", [])
    assert shared.step_order(id) == ["charge"]


def test_a_running_step_finishes_and_no_branch_goes_on(shared: Deployment) -> None:
    id = "cancelled-in-step"
    submit_saga(shared, id, {"parallel": [do(step("pack", hold=id), step("label"), sleep("pickup")), sleep("cool-off")]})
    cancel_in_step(shared, id, "pack")

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id) == ["charge", "pack", "undo:charge"]
    assert shared.parts(id, "step")["pack"]["state"] == "succeeded"


NEW_WORK = {
    "step": undoable("ship"),
    "gather": gather("label", echo("x")),
    "submit": {"submit": "after-cancel", "payload": {}},
    "follow-up": {"follow": [step("mail")], "id": "after-cancel"},
    "continuation": {"continue": [step("renew")]},
    "sleep": sleep("none", 0),
}


@pytest.mark.parametrize("work", NEW_WORK)
def test_no_new_work_begins_after_a_cancel(shared: Deployment, work: str) -> None:
    id = f"cancelled-before-{work}"
    submit(shared, id, undoable("charge"), step("pack", hold=id), NEW_WORK[work])
    cancel_in_step(shared, id, "pack")

    shared.wait_until(id, "cancelled")
    assert (shared.step_order(id), shared.parts(id, "child")) == (["charge", "pack", "undo:charge"], {})
    assert shared.client.call("GET", "/jobs/jobs?kind=after-cancel")["jobs"] == []
    with pytest.raises(HoldfastError, match="not_found"):
        shared.job("after-cancel")


def test_a_step_that_fails_after_a_cancel_starts_no_step_in_except(shared: Deployment) -> None:
    id = "cancelled-in-failure"
    ship = {"try": step("ship", hold=id, decline=True), "except": "any", "then": step("apologize"), "finally": step("close")}
    submit(shared, id, undoable("charge"), ship)
    cancel_in_step(shared, id, "ship")

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id) == ["charge", "ship", "undo:charge"]


@pytest.mark.parametrize("has_undo", [False, True])
def test_a_handler_that_returns_without_new_work_has_succeeded(shared: Deployment, has_undo: bool) -> None:
    id = f"cancelled-in-last-step-{has_undo}"
    submit(shared, id, (undoable if has_undo else step)("charge"), step("ship", hold=id))
    cancel_in_step(shared, id, "ship")

    assert shared.output(id) == ["charge", "ship"]
    assert shared.step_order(id) == ["charge", "ship"]


@pytest.mark.not_for(rust="a race drops its losers")
def test_a_handler_that_returns_beside_a_pending_wait_has_not_succeeded(shared: Deployment) -> None:
    id = "cancelled-beside-loser"
    submit(shared, id, undoable("charge"), {"race": [{"signal": "never"}, step("ship", hold=id)]})
    cancel_in_step(shared, id, "ship")

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id) == ["charge", "ship", "undo:charge"]


def test_a_cancel_is_not_lost_on_a_pending_loser_while_the_main_line_is_in_io(shared: Deployment) -> None:
    race = {"race": [{"signal": "never"}, step("quick")], "cancel": True}
    id = submit_saga(shared, "cancelled-in-io", do(race, {"pause": 200}, undoable("pack"), sleep("here")))
    wait_for("the sleep", lambda: (job := shared.job(id))["state"] == "waiting" and "here" in str(job["waits"]))
    shared.cancel(id)

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id) == ["charge", "quick", "pack", "undo:pack", "undo:charge"]


def test_a_step_with_an_undo_is_retried_after_a_cancel_and_then_undone(shared: Deployment) -> None:
    order = do(undoable("charge", errors=1, backoff=HOUR), step("ship"))
    id = submit(shared, "cancelled-in-backoff", {"race": [sleep("deadline", 7 * DAY), order], "cancel": True})
    shared.wait_until_suspended(id, "deadline", "charge")
    shared.cancel(id)

    assert shared.wait_until_suspended(id, "charge")["cancelling"]
    with pytest.raises(HoldfastError, match="job_ended"):
        shared.signal(id, "paid")
    shared.cancel(id)
    shared.server.advance(HOUR)

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id) == ["charge", "charge", "undo:charge"]
    assert shared.undone(id) == [("charge", "charge")]


def cancel_in_child(deployment: Deployment, id: str) -> str:
    """Cancels a job while its last child is in the step `load`, which holds for the file with the job's id. Returns the child's id."""
    deployment.wait_until_suspended(id, "fan")
    *_, (_, last) = sorted(deployment.parts(id, "child").items())
    deployment.wait_for_step(last["id"], "load")
    deployment.cancel(id)

    deployment.wait_until_suspended(id, "rollback")
    assert deployment.undone(id) == []
    deployment.touch(id)
    return str(last["id"])


def test_the_undos_begin_after_the_cancelled_children_have_ended(shared: Deployment) -> None:
    id = "cancelled-in-child"
    submit_saga(shared, id, gather("fan", child(undoable("pack")), child(undoable("load", hold=id), step("drive"))))
    shared.wait_until_suspended(id, "fan")
    packer = shared.parts(id, "child")["fan.0"]["id"]
    shared.wait_until(packer, "succeeded")
    loader = cancel_in_child(shared, id)

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id, loader) == ["charge", "load", "undo:load", "undo:charge"]
    assert (shared.job(packer)["state"], shared.undone(packer)) == ("succeeded", [])


def test_a_gather_whose_children_all_succeed_after_a_cancel_returns_their_outputs(shared: Deployment) -> None:
    id = "cancelled-in-last-child"
    submit(shared, id, undoable("charge"), gather("fan", child(undoable("load", hold=id))))
    loader = cancel_in_child(shared, id)

    assert shared.output(id) == ["charge", [["load"]]]
    assert shared.step_order(id, loader) == ["charge", "load"]


def test_the_cancel_of_a_parent_without_undos_reaches_its_open_and_quarantined_children(shared: Deployment) -> None:
    children = [child(undoable("book"), sleep("here")), child(undoable("book"), step("pay", decline=True))]
    id = submit(shared, "parent-of-sagas", gather("fan", *children))
    shared.wait_until_suspended(id, "fan")
    waiting, failed = (shared.parts(id, "child")[name]["id"] for name in ("fan.0", "fan.1"))
    shared.wait_until_suspended(waiting, "here")
    shared.wait_until(failed, "quarantined")
    assert shared.cancel(id)["state"] == "cancelled"

    for each in (waiting, failed):
        wait_for("the cancel of the child", lambda id=each: shared.job(id)["state"] == "cancelled")
        assert shared.undone(each) == [("book", "book")]


def test_a_cancel_after_a_deploy_begins_no_added_part(shared: Deployment) -> None:
    charge, file = undoable("charge"), "deploy-before-cancel"
    behind = submit(shared, "added-behind-undo", charge, deploy(file, None, step("audit")), sleep("here"))
    in_front = {
        submit(shared, f"{name}-in-front-of-undo", deploy(file, None, part), charge, sleep("here"))
        for name, part in {"step": step("audit"), "wait": sleep("first")}.items()
    }
    for id in (behind, *in_front):
        shared.wait_until_suspended(id, "here")
    shared.touch(file)
    for id in (behind, *in_front):
        shared.cancel(id)

    shared.wait_until(behind, "cancelled")
    for id in in_front:
        assert shared.permanent_error(id)["code"] == "undo_missing"

    (shared.folder / file).unlink()
    for id in in_front:
        shared.replay(id)
    for id in (behind, *in_front):
        shared.wait_until(id, "cancelled")
        assert shared.step_order(id) == ["charge", "undo:charge"], id


@pytest.mark.parametrize(
    ("code", "mistake", "undone"),
    [
        ("concurrent_receive", {"race": [receive("item", "cart"), sleep("deadline")]}, []),
        ("duplicate_step", step("charge"), []),
        ("invalid_output", {"run": "price", "type": "opaque", "undo": {}}, [("price", None)]),
    ],
    ids=["concurrent_receive", "duplicate_step", "invalid_output"],
)
def test_the_error_that_has_stopped_a_job_does_not_stop_its_undos(shared: Deployment, code: str, mistake: Json, undone: list[Any]) -> None:
    id = submit_saga(shared, f"cancelled-after-{code}", mistake)
    assert shared.permanent_error(id)["code"] == code
    shared.cancel(id)

    shared.wait_until(id, "cancelled")
    assert shared.undone(id) == [*undone, ("charge", "charge")]


def test_a_step_that_has_lost_a_race_behind_io_is_undone(shared: Deployment) -> None:
    id = "cancelled-after-race"
    race = {"race": [do({"pause": 100}, undoable("charge", hold=id)), {"signal": "abort"}], "cancel": True}
    submit(shared, id, race, step("note"), sleep("here"))
    shared.wait_for_step(id, "charge")
    shared.signal(id, "abort")
    shared.wait_for_step(id, "note")
    shared.touch(id)
    shared.wait_until_suspended(id, "here")
    shared.cancel(id)

    shared.wait_until(id, "cancelled")
    assert shared.undone(id) == [("charge", "charge")]
