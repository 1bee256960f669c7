"""A later run takes the path of the first, or stops before its next effect."""

import pytest
from deployment import Deployment, Json, numbered
from waiting import wait_for

from workflows.flows import HOUR, deploy, do, needs_steps, sleep, step, submit

pytestmark = needs_steps


def divergence(deployment: Deployment, id: str) -> str:
    """Waits until the job has diverged, and returns the error's message."""
    error = deployment.permanent_error(id)
    assert error["code"] == "diverged", error
    return str(error["message"])


def deploy_during_trial(deployment: Deployment, file: str, *ids: str) -> None:
    """Changes the code while the jobs are in the sleep `trial`, and ends that sleep."""
    for id in ids:
        deployment.wait_until_suspended(id, "trial")
    deployment.touch(file)
    deployment.server.advance(HOUR)


@pytest.mark.parametrize("cancel", [False, True])
def test_a_race_has_the_same_winner_in_every_run(shared: Deployment, cancel: bool) -> None:
    id = f"offers-{cancel}"
    offers = [step("a", hold=f"{id}.a"), step("b", hold=f"{id}.b")]
    sequels = [do(step(f"book-{offer}"), sleep("rest"), step(f"pay-{offer}")) for offer in "ab"]
    submit(shared, id, {"race": offers, "then": sequels, "cancel": cancel})
    shared.wait_for_step(id, "a")
    shared.touch(f"{id}.b")
    shared.wait_for_step(id, "book-b")
    shared.touch(f"{id}.a")
    shared.wait_until_suspended(id, "rest")
    shared.server.advance("1h")
    assert shared.output(id) == [[1, "b", ["book-b", None, "pay-b"]]]
    assert shared.step_runs(id) == {"a": 1, "b": 1, "book-b": 1, "pay-b": 1}


def unless(file: str, *ops: Json) -> Json:
    """Stands for a handler that returns early if its order is no longer new."""
    return {"if": file, "else": do(*ops)}


def test_a_run_that_misses_the_wait_that_woke_it_has_diverged(shared: Deployment) -> None:
    id = submit(shared, "paid-order", unless("paid", step("pay"), sleep("trial"), step("ship")))
    deploy_during_trial(shared, "paid", id)
    assert "trial" in divergence(shared, id)

    shared.replay(id)
    assert "trial" in divergence(shared, id)

    shared.replay(id, accept_path=True)
    assert shared.output(id) == [None]
    assert shared.step_runs(id) == {"pay": 1}


def test_a_run_that_misses_its_last_step_after_a_crash_has_diverged(shared: Deployment) -> None:
    id = submit(shared, "crashed-order", unless("marked", step("mark"), {"hold": "marked"}, step("ship")))
    wait_for("the record", lambda: shared.parts(id, "step"))
    shared.crash(then_touch="marked")

    assert "mark" in divergence(shared, id)
    assert shared.step_runs(id) == {"mark": 1}


@pytest.mark.parametrize("added", ["pay", "grace"], ids=["step", "sleep"])
def test_a_renamed_part_stops_the_job_until_the_deploy_is_reverted(shared: Deployment, added: str) -> None:
    id = f"renamed-to-{added}"
    after = do(step("pay"), sleep("trial")) if added == "pay" else do(step("charge"), sleep("grace"))
    submit(shared, id, deploy(id, do(step("charge"), sleep("trial")), after), step("ship"))
    deploy_during_trial(shared, id, id)

    message = divergence(shared, id)
    assert added in message and "--accept-path" in message, message

    shared.replay(id)
    assert added in divergence(shared, id)
    assert shared.step_order(id) == ["charge"]

    (shared.folder / id).unlink()
    shared.replay(id)
    assert shared.output(id) == [["charge", None], "ship"]
    assert shared.step_order(id) == ["charge", "ship"]


@pytest.mark.parametrize("wait", ["signal", "retry"])
def test_a_renamed_step_stops_a_job_that_any_wait_has_woken(shared: Deployment, wait: str) -> None:
    id = f"renamed-before-{wait}"
    here = {"signal": "here"} if wait == "signal" else step("here", errors=1, backoff=HOUR)
    submit(shared, id, {"swallow": deploy(id, step("charge"), step("pay"))}, here)
    shared.wait_until_suspended(id, "here")
    before = shared.step_order(id)

    shared.touch(id)
    if wait == "signal":
        shared.signal(id, "here")
    else:
        shared.server.advance(HOUR)

    assert "pay" in divergence(shared, id)
    assert shared.step_order(id) == before


def test_a_deploy_may_remove_a_step_but_not_add_one_in_front(shared: Deployment) -> None:
    removed = submit(shared, "only-removed", step("charge"), deploy("one-change", step("audit"), None), sleep("trial"), step("ship"))
    behind = submit(shared, "added-behind", step("charge"), sleep("trial"), deploy("one-change", None, step("audit")))
    in_front = submit(shared, "added-in-front", step("charge"), deploy("one-change", None, step("audit")), sleep("trial"))
    deploy_during_trial(shared, "one-change", removed, behind, in_front)

    assert shared.output(removed) == ["charge", None, None, "ship"]
    assert shared.output(behind) == ["charge", None, "audit"]
    assert "audit" in divergence(shared, in_front)
    assert shared.step_order(in_front) == ["charge"]


def test_a_step_that_is_added_to_a_loop_does_not_run_for_past_rounds(shared: Deployment) -> None:
    month = do(step("bill"), deploy("receipts", None, step("receipt")), {"signal": "month"})
    id = submit(shared, "subscription", {"loop": 12, "body": month})
    for name in numbered("month", 4):
        shared.signal(id, name)
    shared.wait_until_suspended(id, "month-4")

    shared.touch("receipts")
    shared.signal(id, "month-4")
    assert "receipt-0" in divergence(shared, id)
    assert shared.step_order(id) == numbered("bill", 5)


def test_a_submission_that_is_added_in_front_of_another_repeats_nothing(shared: Deployment) -> None:
    welcome, receipt = ({"submit": "letter", "payload": {"text": text}} for text in ("welcome", "receipt"))
    id = submit(shared, "signup", deploy("welcomes", None, welcome), receipt, sleep("trial"))
    deploy_during_trial(shared, "welcomes", id)

    assert "submit:letter" in divergence(shared, id)
    [letter] = shared.client.call("GET", "/jobs/jobs?kind=letter")["jobs"]
    shared.cancel(letter["id"])


def test_an_accepted_path_may_add_remove_and_move_steps_and_a_later_change_stops_again(shared: Deployment) -> None:
    before, after = do(step("removed"), step("a"), step("b")), do(step("b"), step("added"), step("a"))
    ops = [deploy("second-deploy", None, step("audit")), deploy("first-deploy", before, after), sleep("trial"), step("ship")]
    id = submit(shared, "deployed", *ops, {"signal": "go"}, {"signal": "end"})
    deploy_during_trial(shared, "first-deploy", id)
    assert "added" in divergence(shared, id)

    shared.holdfast("jobs", "replay", f"jobs/{id}", "--accept-path")
    shared.wait_until_suspended(id, "go")
    shared.signal(id, "go")
    shared.wait_until_suspended(id, "end")

    shared.touch("second-deploy")
    shared.signal(id, "end")
    assert "audit" in divergence(shared, id)
    assert shared.step_order(id) == ["removed", "a", "b", "added", "ship"]


def test_a_bulk_replay_accepts_the_new_path_only_with_the_option(shared: Deployment) -> None:
    # The kind sets these jobs apart from those that other scenarios have left in quarantine.
    ids = [submit(shared, id, deploy("bulk", step("charge"), step("pay")), sleep("trial"), kind="flow") for id in numbered("renamed", 2)]
    deploy_during_trial(shared, "bulk", *ids)

    for options in ([], ["--accept-path"]):
        for id in ids:
            divergence(shared, id)
            assert shared.step_order(id) == ["charge"]
        shared.holdfast("jobs", "replay", "jobs", "--kind=flow", "--code=diverged", "--yes", *options)

    for id in ids:
        assert shared.output(id) == ["pay", None]
        assert shared.runs().count(id) == 4


def test_an_accepted_step_is_retried_without_another_acceptance(shared: Deployment) -> None:
    id = "renamed-and-retried"
    submit(shared, id, deploy(id, step("charge"), step("pay", errors=1, backoff=HOUR)), sleep("trial"))
    deploy_during_trial(shared, id, id)
    divergence(shared, id)

    shared.replay(id, accept_path=True)
    shared.wait_until_suspended(id, "pay")
    shared.server.advance(HOUR)
    assert shared.output(id) == ["pay", None]


@pytest.mark.not_for(**dict.fromkeys(["threads", "processes"], "the system decides every race of threads"))
def test_a_race_keeps_its_winner_behind_an_accepted_step(shared: Deployment) -> None:
    race = {"race": [do({"pause": 100}, step("quote")), {"signal": "late"}]}
    id = submit(shared, "added-before-race", deploy("added-before-race", None, step("audit")), race, {"signal": "end"})
    wait_for("the suspension", lambda: shared.job(id)["state"] == "waiting" and "quote" in shared.parts(id, "step"))

    shared.touch(id)
    shared.signal(id, "late")
    shared.signal(id, "end")
    divergence(shared, id)

    shared.replay(id, accept_path=True)
    assert shared.output(id) == ["audit", [0, [None, "quote"], None], None]


def test_the_retry_of_a_step_behind_a_removed_one_is_not_a_new_part(shared: Deployment) -> None:
    id = "removed-before-retry"
    submit(shared, id, deploy(id, step("audit"), None), step("ship", errors=1, backoff=HOUR))
    shared.wait_until_suspended(id, "ship")

    shared.touch(id)
    shared.server.advance(HOUR)
    assert shared.output(id) == [None, "ship"]


def test_a_retry_in_front_of_another_branch_is_not_a_new_part(shared: Deployment) -> None:
    id = submit(shared, "retry-in-front", {"parallel": [step("flaky", errors=1, backoff=HOUR), step("quick")]})
    shared.wait_until_suspended(id, "flaky")
    shared.server.advance(HOUR)

    assert shared.output(id) == [["flaky", "quick"]]


def test_an_old_worker_begins_no_step_of_a_later_payload_version(shared: Deployment) -> None:
    id = submit(shared, "version-2", step("charge"), payload_version=2)

    assert shared.wait_until(id, "waiting")["error"]["class"] == "unsupported"
    assert shared.step_runs(id) == {}
    shared.cancel(id)
