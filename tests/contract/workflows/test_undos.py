"""A step declares its undo, which runs once after a cancel or a rollback."""

from functools import partial

import pytest
from deployment import Deployment, Json, numbered
from holdfast import HoldfastError
from subject import Subject
from waiting import wait_for

from workflows.flows import HOUR, ROLLBACK, child, deploy, do, gather, needs_steps, sleep, step, submit, undoable

pytestmark = needs_steps

ABORT = do({"signal": "abort"}, ROLLBACK)
ROLLED_BACK = {"caught": "RolledBack", "then": None}


def or_roll_back(op: Json) -> Json:
    """Returns code that rolls back after an error, and raises the error again."""
    return {"try": op, "except": "any", "then": ROLLBACK, "raise": True}


def overtaken(op: Json) -> Json:
    return {"try": op, "except": "RolledBack"}


def cancel_at(deployment: Deployment, id: str, *waits: str) -> None:
    deployment.wait_until_suspended(id, *waits)
    deployment.cancel(id)


def test_a_rollback_undoes_steps_in_reverse_order_each_with_its_own_key_and_the_result(shared: Deployment) -> None:
    charge = {"run": "charge", "value": {"payment": 7}, "undo": {}}
    id = submit(shared, "rolled-back", undoable("reserve"), step("log"), charge, sleep("none", 0), ROLLBACK, step("mail"))

    assert shared.output(id) == ["reserve", "log", {"payment": 7}, None, None, "mail"]
    assert shared.step_order(id) == ["reserve", "log", "charge", "undo:charge", "undo:reserve", "mail"]
    assert shared.undone(id) == [("charge", {"payment": 7}), ("reserve", "reserve")]

    keys = {name: key for name, [key] in shared.step_keys()[id].items()}
    assert len(set(keys.values())) == len(keys)
    assert [undo["step_key"] for undo in shared.undos(id)] == [keys["charge"], keys["reserve"]]


def test_parallel_steps_are_undone_in_the_reverse_order_of_their_outcomes(shared: Deployment) -> None:
    legs = ["hotel", "flight", "car"]
    id = submit(shared, "trip", {"parallel": [undoable(leg, hold=f"trip.{leg}") for leg in sorted(legs)]}, sleep("here"))
    for leg in legs:
        shared.touch(f"trip.{leg}")
        wait_for(f"the record of {leg}", lambda leg=leg: leg in shared.parts(id, "step"))
    cancel_at(shared, id, "here")

    shared.wait_until(id, "cancelled")
    assert shared.undone(id) == [(leg, leg) for leg in reversed(legs)]


def test_a_rollback_lets_a_begun_step_finish_and_its_branch_goes_no_further(shared: Deployment) -> None:
    order = do(undoable("pack", hold="packed"), step("ship"))
    id = submit(shared, "rollback-in-step", undoable("charge"), {"parallel": [overtaken(order), ABORT]}, {"signal": "end"})
    shared.wait_for_step(id, "pack")
    shared.signal(id, "abort")
    wait_for("the record of the rollback", lambda: "rollback:0" in shared.parts(id, "step"))
    assert shared.undone(id) == []
    shared.touch("packed")

    # The last run finds the record of `pack`, and must not hand it to the branch either.
    shared.wait_until_suspended(id, "end")
    shared.signal(id, "end")
    assert shared.output(id) == ["charge", [ROLLED_BACK, [None, None]], None]
    assert shared.step_order(id) == ["charge", "pack", "undo:pack", "undo:charge"]


def test_a_rollback_overtakes_the_branches_that_queue_for_a_limiter(shared: Deployment) -> None:
    id = "queued-legs"
    legs = [overtaken({"limit": undoable(leg, hold=id)}) for leg in ("hotel", "flight", "car")]
    submit(shared, id, {"parallel": [*legs, ABORT]}, step("mail"), {"signal": "end"})
    [first] = wait_for("the first leg", lambda: shared.step_order(id))
    shared.signal(id, "abort")
    wait_for("the record of the rollback", lambda: "rollback:0" in shared.parts(id, "step"))
    shared.touch(id)

    # The last run must overtake the queued branches too.
    shared.wait_until_suspended(id, "end")
    shared.signal(id, "end")
    assert shared.output(id) == [[ROLLED_BACK, ROLLED_BACK, ROLLED_BACK, [None, None]], "mail", None]
    assert shared.step_order(id) == [first, f"undo:{first}", "mail"]


@pytest.mark.parametrize("trigger", ["cancel", "rollback"])
def test_a_branch_gives_up_its_limiter_when_an_undo_takes_a_third_of_its_timeout(shared: Deployment, trigger: str) -> None:
    id = f"limited-undo-{trigger}"
    holder = {"limit": do(undoable("charge", {"hold": id}, timeout=5, max_attempts=1), sleep("here"))}
    submit(shared, id, undoable("reserve"), {"parallel": [overtaken(holder), ABORT]})
    shared.wait_until_suspended(id, "here", "abort")
    if trigger == "cancel":
        shared.cancel(id)
    else:
        shared.signal(id, "abort")

    # The undo ends only after another job has had the limiter, as if the undo itself were queued for it.
    shared.wait_for_step(id, "undo:charge")
    shared.wait_until(submit(shared, f"{id}-neighbour", {"limit": step("pass")}), "succeeded")
    shared.touch(id)

    shared.wait_until(id, "cancelled" if trigger == "cancel" else "succeeded")
    assert shared.step_order(id) == ["reserve", "charge", "undo:charge", "undo:reserve"]


def test_a_rollback_cancels_the_open_children_and_waits_until_they_have_ended(shared: Deployment) -> None:
    fan = gather("fan", child(undoable("pack")), child(undoable("load", {"hold": "unloaded"}), sleep("here")))
    id = submit(shared, "rollback-in-child", undoable("charge"), {"parallel": [overtaken(fan), ABORT]})
    shared.wait_until_suspended(id, "fan", "abort")
    packer, loader = (shared.parts(id, "child")[name]["id"] for name in ("fan.0", "fan.1"))
    shared.wait_until(packer, "succeeded")
    shared.wait_until_suspended(loader, "here")

    shared.signal(id, "abort")
    shared.wait_until_suspended(id, "rollback")
    assert shared.undone(id) == []
    shared.touch("unloaded")

    assert shared.output(id) == ["charge", [ROLLED_BACK, [None, None]]]
    assert shared.step_order(id, loader) == ["charge", "load", "undo:load", "undo:charge"]
    assert (shared.job(loader)["state"], shared.undone(packer)) == ("cancelled", [])


def test_each_undo_runs_once_through_several_rollbacks_and_a_cancel(shared: Deployment) -> None:
    id = submit(shared, "rebooked", undoable("first"), ROLLBACK, undoable("second"), ROLLBACK, ROLLBACK, undoable("third"), sleep("here"))
    cancel_at(shared, id, "here")

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id) == ["first", "undo:first", "second", "undo:second", "third", "undo:third"]


@pytest.mark.parametrize("during", ["ship", "undo:charge"])
def test_a_refund_is_submitted_once_whenever_the_cancel_comes(shared: Deployment, during: str) -> None:
    def refunds() -> int:
        return len(shared.client.call("GET", "/jobs/jobs?kind=added")["jobs"])

    id, before = f"refund-during-{during.replace(':', '-')}", refunds()
    ship = step("ship", decline=True, **({"hold": id} if during == "ship" else {}))
    submit(shared, id, undoable("charge", {"hold": id, "submit": "added"}), or_roll_back(ship))
    shared.wait_for_step(id, during)
    shared.cancel(id)
    shared.touch(id)

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id) == ["charge", "ship", "undo:charge"]
    assert refunds() == before + 1
    wait_for("the end of the refund", lambda: len(shared.client.call("GET", "/jobs/jobs?kind=added&state=succeeded")["jobs"]) > before)


def test_an_undo_has_the_retries_of_its_step_and_a_cancel_does_not_end_them(shared: Deployment) -> None:
    charge = undoable("charge", {"errors": 1}, max_attempts=2, backoff=HOUR)
    id = submit(shared, "refund-retried", undoable("reserve"), charge, ROLLBACK, step("mail"), max_attempts=1)
    cancel_at(shared, id, "undo:charge")
    wait_for("the next delivery", lambda: shared.runs().count(id) > 1)
    shared.wait_until_suspended(id, "undo:charge")
    shared.server.advance(HOUR)

    shared.wait_until(id, "cancelled")
    assert shared.step_order(id) == ["reserve", "charge", "undo:charge", "undo:charge", "undo:reserve"]
    assert len(set(shared.step_keys()[id]["undo:charge"])) == 1


def test_a_crash_repeats_only_the_undo_that_was_running(shared: Deployment) -> None:
    steps = [undoable("reserve"), undoable("charge", {"hold": "restarted"}), undoable("pack")]
    cancelled, rolled_back = submit(shared, "crash-in-cancel", *steps, sleep("here")), submit(shared, "crash-in-rollback", *steps, ROLLBACK)
    cancel_at(shared, cancelled, "here")
    for id in (cancelled, rolled_back):
        shared.wait_for_step(id, "undo:charge")
    shared.crash(then_touch="restarted")

    for id, state in {cancelled: "cancelled", rolled_back: "succeeded"}.items():
        shared.wait_until(id, state)
        assert shared.undone(id) == [(name, name) for name in ("pack", "charge", "charge", "reserve")], id
        assert len(set(shared.step_keys()[id]["undo:charge"])) == 1, id


def test_an_undo_cannot_wait_and_its_name_is_reserved(shared: Deployment) -> None:
    waiting = submit(shared, "waiting-undo", undoable("charge", {"wait": True}), {"swallow": ROLLBACK})
    clashing = submit(shared, "clashing-undo", undoable("charge"), step("undo:charge"))

    assert shared.permanent_error(waiting)["code"] == "nested_step"
    assert shared.permanent_error(clashing)["code"] == "duplicate_step"
    assert shared.step_order(clashing) == ["charge"]


def test_an_undo_that_fails_for_good_holds_up_the_others_and_the_parent_until_a_replay(shared: Deployment) -> None:
    shipment = child(undoable("pack"), undoable("load", {"errors": 2}, max_attempts=2, backoff=0), sleep("here"))
    id = submit(shared, "parent-of-failed-undo", undoable("charge"), gather("fan", shipment))
    shared.wait_until_suspended(id, "fan")
    loader = shared.parts(id, "child")["fan.0"]["id"]
    shared.wait_until_suspended(loader, "here")
    shared.cancel(id)

    error = shared.permanent_error(loader)
    assert error["code"] == "undo_failed" and "load" in error["message"] and "secret-text" in error["message"], error
    shared.wait_until_suspended(id, "rollback")
    assert shared.step_order(id, loader) == ["charge", "pack", "load", "undo:load", "undo:load"]

    shared.replay(loader)
    shared.wait_until(id, "cancelled")
    assert shared.step_order(id, loader)[5:] == ["undo:load", "undo:pack", "undo:charge"]


def test_the_handler_cannot_catch_the_failure_of_an_undo(shared: Deployment) -> None:
    id = submit(shared, "declined-undo", undoable("reserve"), undoable("charge", {"decline": True}), {"swallow": ROLLBACK}, step("mail"))
    assert shared.permanent_error(id)["code"] == "undo_failed"

    shared.replay(id)
    assert shared.permanent_error(id)["code"] == "undo_failed"
    assert shared.step_order(id) == ["reserve", "charge", "undo:charge", "undo:charge"]


def test_a_step_is_marked_before_it_begins(shared: Deployment) -> None:
    id = submit(shared, "marked-early", step("log"), undoable("charge", hold="charged"), step("ship"))
    shared.wait_for_step(id, "charge")
    assert shared.job(id)["undos"] == ["charge"]
    shared.cancel(id)
    shared.touch("charged")

    shared.wait_until(id, "cancelled")
    assert shared.undone(id) == [("charge", "charge")]


def test_a_job_does_not_succeed_before_a_step_with_an_undo_that_has_lost_a_race(shared: Deployment) -> None:
    race = {"race": [undoable("charge", errors=1, backoff=HOUR), {"signal": "abort"}], "cancel": True}
    id = submit(shared, "marked-loser", race)
    shared.wait_until_suspended(id, "charge", "abort")
    shared.signal(id, "abort")
    shared.wait_until_suspended(id, "charge")
    shared.server.advance(HOUR)

    assert shared.output(id) == [[1, None, None]]
    assert shared.step_order(id) == ["charge", "charge"]


@pytest.mark.parametrize("cancel", [False, True], ids=["others-go-on", "others-are-cancelled"])
def test_a_rollback_waits_for_the_retry_of_a_step_whose_neighbour_has_failed(shared: Deployment, cancel: bool) -> None:
    id = f"failed-neighbour-{cancel}"
    legs = [undoable("hotel", errors=1, backoff=HOUR), undoable("flight", hold=id, decline=True)]
    submit(shared, id, {"try": {"parallel": legs, "cancel": cancel}, "except": "any", "then": ROLLBACK})
    shared.wait_for_step(id, "hotel")
    shared.touch(id)
    shared.wait_until_suspended(id, "hotel")
    shared.server.advance(HOUR)

    shared.wait_until(id, "succeeded")
    assert shared.undone(id) == [("hotel", "hotel")]


def test_a_failed_step_is_undone_without_a_result_unless_its_error_was_permanent(shared: Deployment) -> None:
    exhausted = submit(shared, "exhausted-charge", or_roll_back(undoable("charge", errors=2, max_attempts=2)))
    declined = submit(shared, "declined-charge", or_roll_back(undoable("charge", decline=True)))
    uncaught = submit(shared, "uncaught-charge", undoable("charge", decline=True))
    for id in (exhausted, declined, uncaught):
        shared.wait_until(id, "quarantined")

    assert shared.step_order(exhausted) == ["charge", "charge", "undo:charge"]
    assert shared.undone(exhausted) == [("charge", None)]
    assert shared.undone(declined) == []
    assert shared.cancel(uncaught)["state"] == "cancelled"


def test_a_step_whose_attempts_crash_or_time_out_is_undone_without_a_result_after_a_cancel(deployment: Deployment) -> None:
    def submit_saga(id: str, ship: Json, **options: int) -> str:
        caught = {"try": undoable("ship", **ship), "except": "any", "then": step("apologize")}
        return submit(deployment, id, undoable("charge"), caught, **options)

    def is_over(worker: Subject) -> bool:
        return worker.has_exited() or deployment.job("crashes")["state"] == "quarantined"

    # A worker with child processes outlasts the crashes. Any other is replaced after each.
    submit_saga("crashes", {"exit": True}, max_attempts=3)
    for name in numbered("worker", 4):
        worker = deployment.start(name, concurrency=4)
        wait_for("a crash or the quarantine", partial(is_over, worker))
        if not worker.has_exited():
            break
        deployment.expire_leases()

    # A step's own timeout is its failure, which the handler could catch.
    submit(deployment, "own-timeout", undoable("charge"), undoable("ship", hold="own-timeout", timeout=1), max_attempts=1)
    # The next job must have the event loop to itself, or a slow moment of this one could return it to the queue.
    deployment.wait_until("own-timeout", "quarantined")
    submit_saga("job-timeout", {"hold": "job-timeout"}, max_attempts=1, timeout_seconds=2)

    for id, attempts in {"crashes": 3, "own-timeout": 1, "job-timeout": 1}.items():
        assert deployment.wait_until(id, "quarantined")["error"]["message"].startswith("step ship: "), id
        assert deployment.undone(id) == [], id

        deployment.touch(id)  # An undo waits for the code of an attempt that has timed out.
        deployment.cancel(id)
        deployment.wait_until(id, "cancelled")
        assert deployment.step_order(id) == ["charge", *["ship"] * attempts, "undo:ship", "undo:charge"], id
        assert deployment.undone(id) == [("ship", None), ("charge", "charge")], id


def test_an_uncaught_failure_undoes_nothing_until_the_job_is_cancelled(shared: Deployment) -> None:
    ops = [undoable("charge"), undoable("ship", errors=1)]
    replayed, cancelled = (submit(shared, id, *ops, max_attempts=1) for id in ("failed-and-replayed", "failed-and-cancelled"))
    for id in (replayed, cancelled):
        assert set(shared.wait_until(id, "quarantined")["undos"]) == {"charge", "ship"}

    shared.replay(replayed)
    assert shared.output(replayed) == ["charge", "ship"]
    assert shared.step_order(replayed) == ["charge", "ship", "ship"]

    shared.cancel(cancelled)
    shared.wait_until(cancelled, "cancelled")
    assert shared.step_order(cancelled) == ["charge", "ship", "undo:ship", "undo:charge"]


def test_a_job_that_is_cancelled_in_quarantine_is_undone_although_its_handler_would_now_return(shared: Deployment) -> None:
    id = "fixed-and-cancelled"
    submit(shared, id, undoable("charge"), deploy(id, step("charge"), None))
    assert shared.permanent_error(id)["code"] == "duplicate_step"
    shared.touch(id)

    shared.cancel(id)
    shared.wait_until(id, "cancelled")
    assert shared.undone(id) == [("charge", "charge")]


def test_a_handler_that_fails_leaves_the_retry_of_a_step_with_an_undo_to_the_cancel(shared: Deployment) -> None:
    id = "failed-beside-retry"
    submit(shared, id, {"race": [undoable("charge", errors=1, backoff=HOUR), step("check", hold=id, decline=True)]})
    shared.wait_for_step(id, "charge")
    shared.touch(id)
    assert shared.wait_until(id, "quarantined")["undos"] == ["charge"]

    shared.server.advance(HOUR)
    shared.cancel(id)
    shared.wait_until(id, "cancelled")
    assert shared.undone(id) == [("charge", "charge")]


def test_force_and_discard_skip_the_undos_and_report_it(shared: Deployment) -> None:
    forced = submit(shared, "forced", undoable("reserve"), undoable("charge", {"errors": 1}, backoff=HOUR), sleep("here"))
    discarded = submit(shared, "discarded", undoable("charge"), step("ship", decline=True))
    cancel_at(shared, forced, "here")
    shared.wait_until_suspended(forced, "undo:charge")
    shared.wait_until(discarded, "quarantined")

    job = shared.cancel(forced, force=True)
    assert (job["state"], sorted(job["skipped_undos"])) == ("cancelled", ["charge", "reserve"])
    job = shared.client.call("POST", f"/jobs/jobs/{discarded}/discard", {})
    assert (job["state"], job["skipped_undos"]) == ("discarded", ["charge"])


@pytest.mark.parametrize("trigger", ["cancel", "rollback"])
def test_a_due_undo_that_the_handler_no_longer_declares_quarantines_the_job(shared: Deployment, trigger: str) -> None:
    id = f"undo-removed-{trigger}"
    submit(shared, id, deploy(id, undoable("charge"), step("charge")), undoable("pack"), ABORT)
    shared.wait_until_suspended(id, "abort")
    shared.touch(id)
    if trigger == "cancel":
        shared.cancel(id)
    else:
        shared.signal(id, "abort")

    error = shared.permanent_error(id)
    assert error["code"] == "undo_missing" and "charge" in error["message"], error
    assert shared.undone(id) == []

    (shared.folder / id).unlink()
    shared.replay(id)
    shared.wait_until(id, "cancelled" if trigger == "cancel" else "succeeded")
    assert shared.undone(id) == [("pack", "pack"), ("charge", "charge")]


def test_an_undo_that_a_deploy_has_added_is_due_from_the_next_run(shared: Deployment) -> None:
    ops = [deploy("undo-added", step("charge"), undoable("charge")), {"signal": "first"}, {"signal": "second"}]
    asleep, woken = (submit(shared, id, *ops) for id in ("undo-added-asleep", "undo-added-woken"))
    for id in (asleep, woken):
        shared.wait_until_suspended(id, "first")
    shared.touch("undo-added")

    job = shared.cancel(asleep)
    assert (job["state"], job["undos"]) == ("cancelled", [])

    shared.signal(woken, "first")
    cancel_at(shared, woken, "second")
    shared.wait_until(woken, "cancelled")
    assert shared.undone(woken) == [("charge", "charge")]


def test_no_replay_accepts_a_run_that_misses_its_rollback(shared: Deployment) -> None:
    id = "rollback-removed"
    submit(shared, id, undoable("charge"), deploy(id, ROLLBACK, None), {"signal": "go"}, step("ship"))
    shared.wait_until_suspended(id, "go")
    shared.touch(id)
    shared.signal(id, "go")
    assert shared.permanent_error(id)["code"] == "diverged"

    shared.replay(id, accept_path=True)
    error = shared.permanent_error(id)
    assert error["code"] == "diverged" and "rollback" in error["message"], error
    assert shared.step_order(id) == ["charge", "undo:charge"]


def test_a_replay_keeps_the_failure_that_led_to_a_rollback(shared: Deployment) -> None:
    id = submit(shared, "refunded-and-replayed", undoable("charge"), or_roll_back(step("ship", errors=1)), max_attempts=1)
    shared.wait_until(id, "quarantined")
    shared.replay(id)

    assert shared.wait_until(id, "quarantined")["error"]["message"].startswith("step ship: ")
    assert shared.step_order(id) == ["charge", "ship", "undo:charge"]


def test_a_fresh_replay_is_rejected_while_undos_are_due_and_has_new_keys_after_one_has_run(shared: Deployment) -> None:
    due = submit(shared, "fresh-while-due", undoable("charge"), step("ship", decline=True))
    undone = submit(shared, "fresh-after-undo", undoable("charge"), or_roll_back(step("ship", errors=1)), max_attempts=1)
    for id in (due, undone):
        shared.wait_until(id, "quarantined")

    with pytest.raises(HoldfastError, match="undos_due"):
        shared.replay(due, fresh=True)

    shared.replay(undone, fresh=True)
    assert shared.output(undone) == ["charge", "ship"]
    assert len(set(shared.step_keys()[undone]["charge"])) == 2


def test_undos_are_due_only_until_their_round_ends(shared: Deployment) -> None:
    continued = submit(shared, "two-rounds", undoable("january"), {"continue": [undoable("february"), sleep("here")]})
    cancel_at(shared, continued, "here")
    shared.wait_until(continued, "cancelled")
    assert shared.undone(continued) == [("february", "february")]

    ended = submit(shared, "no-return", undoable("charge"), {"follow": [sleep("here")], "id": "after-no-return"})
    assert not shared.wait_until(ended, "succeeded").get("undos")
    shared.wait_until_suspended("after-no-return", "here")
    assert shared.cancel("after-no-return")["state"] == "cancelled"
