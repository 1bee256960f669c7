"""Replays and restores repeat no effect under another key."""

from deployment import Deployment
from waiting import wait_for

from workflows.flows import child, do, gather, needs_steps, sleep, step, submit

pytestmark = needs_steps


def test_a_bulk_replay_skips_children_that_were_compensated(shared: Deployment) -> None:
    ship = gather("ship", child(step("ship", decline=True), queue="bulk"))
    submit(shared, "refunded", {"try": ship, "except": "ChildFailed", "then": step("refund")})
    submit(shared, "refunding", {"try": ship, "except": "ChildFailed", "then": do(step("refund"), {"signal": "end"})})
    submit(shared, "lenient", {**ship, "allow_failures": True}, step("refund"), {"signal": "end"})
    submit(shared, "blocked", ship)
    shared.wait_until("refunded", "succeeded")
    shared.wait_until_suspended("refunding", "end")
    shared.wait_until_suspended("lenient", "end")
    assert shared.permanent_error("blocked")["code"] == "child_failed"
    children = {id: shared.parts(id, "child")["ship.0"]["id"] for id in ("refunded", "refunding", "lenient", "blocked")}

    shared.client.call("POST", "/quarantine/bulk/replay", {"code": "declined"})
    wait_for("the end of the replay", lambda: shared.client.call("GET", "/quarantine/bulk/replay")["status"] == "completed")
    replay = shared.client.call("GET", "/quarantine/bulk/replay")
    assert (replay["replayed"], replay["skipped"]) == (1, 3), replay
    shared.wait_for_step(children["blocked"], "ship", runs=2)
    assert [shared.step_runs(each)["ship"] for each in children.values()] == [1, 1, 1, 2]

    shared.client.replay("bulk", children["refunding"])
    shared.wait_for_step(children["refunding"], "ship", runs=2)
    shared.signal("refunding", "end")
    assert shared.output("refunding") == [{"caught": "ChildFailed", "then": ["refund", None]}]


def test_a_corrected_payload_can_keep_steps_and_keys(shared: Deployment) -> None:
    start, kept, dropped = [step("charge"), {"signal": "approved"}], "kept", "dropped"
    for id in (kept, dropped):
        submit(shared, id, *start, step("ship", decline=True))
        shared.signal(id, "approved", "ada")
        shared.wait_until(id, "quarantined")

    corrected = {"payload": {"ops": [*start, step("ship")]}}
    shared.client.call("POST", f"/jobs/jobs/{kept}/replay", {**corrected, "keep_steps": True})
    assert shared.output(kept) == ["charge", "ada", "ship"]
    assert {name: (len(keys), len(set(keys))) for name, keys in shared.step_keys()[kept].items()} == {"charge": (1, 1), "ship": (2, 1)}

    answer = shared.client.call("POST", f"/jobs/jobs/{dropped}/replay", corrected)
    assert answer["dropped"]["steps"] >= 1 and answer["dropped"]["signals"] == 1, answer
    shared.wait_until_suspended(dropped, "approved")


def test_children_keep_their_keys_in_a_fresh_replay(shared: Deployment) -> None:
    grandchild = child(step("deep"))
    id = submit(shared, "afresh", gather("fan", *[child(step("debit"), gather("inner", grandchild))] * 2), step("end", decline=True))
    shared.wait_until(id, "quarantined")
    shared.client.replay("jobs", id, fresh=True)
    shared.wait_for_step(id, "end", runs=2)
    shared.wait_until(id, "quarantined")
    for name in ("debit", "deep"):
        keys = keys_of(shared, name)
        assert len(keys) == 4 and len(set(keys[:2])) == 2 and set(keys[2:]) == set(keys[:2]), keys


def test_a_restore_keeps_keys_and_the_dates_of_sleeps(deployment: Deployment) -> None:
    # Moving the clock would not do: a restore takes that back.
    submit(deployment, "order", sleep("trial", 3), {"signal": "go"}, gather("fan", child(step("pay"))), {"follow": [step("mail")]})
    worker = deployment.start("before")
    wait_for("the sleep", lambda: "wait_started" in deployment.events("order"))
    worker.stop()
    deployment.holdfast("backup", "create", "--unencrypted", "--to", "backups")
    deployment.signal("order", "go")
    worker = deployment.start("between")
    deployment.wait_for_successes(3)
    worker.stop()

    deployment.server.reset()
    deployment.holdfast("restore", "backups", "--account", deployment.account_id)
    deployment.signal("order", "go")
    # The claim does not wait for what was left of the sleep at the backup.
    [claim] = deployment.client.call("POST", "/claims/jobs", {"wait_seconds": 1})["jobs"]
    deployment.client.call("POST", "/jobs/jobs/order/snooze", {"lease": claim["lease"], "seconds": 0})
    deployment.start("after")
    deployment.wait_for_successes(3)
    for name in ("pay", "mail"):
        first, second = keys_of(deployment, name)
        assert first == second


def keys_of(deployment: Deployment, name: str) -> list[str]:
    """Returns the keys of all steps of that name in order, whatever their jobs."""
    return [key for _, each, key in map(str.split, deployment.lines("steps")) if each == name]
