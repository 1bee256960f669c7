"""What a workflow sees of a step that fails."""

import re

import pytest
from deployment import Deployment, Json

from workflows.flows import HOUR, REJECTED, do, gather, needs_steps, sleep, step, submit

pytestmark = needs_steps


def saga(ship: Json, refund: Json) -> list[Json]:
    return [step("charge"), {"try": ship, "except": "any", "then": refund, "raise": True, "finally": step("close")}]


def test_a_retry_is_invisible_to_the_handler(shared: Deployment) -> None:
    id = submit(shared, "retried", *saga(step("ship", errors=2), step("refund")))
    assert shared.output(id) == ["charge", "ship"]
    assert shared.step_runs(id) == {"charge": 1, "ship": 3, "close": 1}
    assert len(shared.failures(id)) == 2


@pytest.mark.parametrize(("id", "failure", "attempts"), [("declined", {"decline": True}, 1), ("exhausted", {"errors": 2}, 2)])
def test_a_failure_that_was_compensated_outlasts_a_replay(shared: Deployment, id: str, failure: Json, attempts: int) -> None:
    submit(shared, id, *saga(step("ship", **failure), step("refund")), max_attempts=2)
    for replays in range(2):
        if replays:
            shared.client.replay("jobs", id)
        error = shared.wait_until(id, "quarantined")["error"]
        assert error["message"].startswith("step ship: "), error
        assert shared.step_runs(id) == {"charge": 1, "ship": attempts, "refund": 1, "close": 1}
    assert shared.parts(id, "step")["ship"]["state"] == "failed"


@pytest.mark.parametrize("attempts", [1, 2])
def test_a_failure_names_its_step_and_omits_the_frames_of_the_library(shared: Deployment, attempts: int) -> None:
    id = f"named-{attempts}"
    ops = [step("list"), step("charge", errors=attempts)]
    shared.submit(id, kind="workflow", payload={"ops": ops}, max_attempts=attempts, backoff={"first_seconds": HOUR, "max_seconds": HOUR})
    job = shared.wait_until(id, "quarantined" if attempts == 1 else "waiting")
    assert job["failed_step"] == "charge", job
    assert job["error"]["message"].startswith("step charge: "), job
    assert not re.search(r"holdfast/_|src/(replay|worker|client)/|holdfast_worker::", job["error"]["stack"]), job["error"]["stack"]
    shared.client.cancel("jobs", id)


def test_a_replay_clears_a_failure_that_nothing_has_followed(shared: Deployment) -> None:
    id = submit(shared, "mended", step("charge"), step("ship", errors=2), max_attempts=2)
    shared.wait_until(id, "quarantined")
    shared.client.replay("jobs", id)
    assert shared.output(id) == ["charge", "ship"]
    assert shared.step_runs(id) == {"charge": 1, "ship": 3}


def test_a_new_process_catches_a_recorded_failure_by_its_class(shared: Deployment) -> None:
    cases = {
        "Declined": step("ship", decline=True),
        "Broken": step("ship", errors=2),
        "ChildFailed": gather("ship", REJECTED),
        "WaitTimedOut": {"signal": "ship", "seconds": 0},
    }
    for error, ship in cases.items():
        inner = {"try": ship, "except": "Broken" if error == "Declined" else "Declined", "then": step("wrong")}
        submit(shared, error, {"try": inner, "except": error, "then": do(step("refund", hold="refunds"), sleep("rest"))}, max_attempts=2)
        shared.wait_for_step(error, "refund")
    before = {error: shared.step_runs(error) for error in cases}
    shared.crash(then_touch="refunds")

    for error in cases:
        shared.wait_until_suspended(error, "rest")
    shared.server.advance("1h")
    for error in cases:
        assert shared.output(error) == [{"caught": error, "then": ["refund", None]}]
        assert shared.step_runs(error) == {**before[error], "refund": 2}
        assert len(set(shared.step_keys()[error]["refund"])) == 1


def test_an_error_of_the_library_cannot_be_swallowed(shared: Deployment) -> None:
    id = submit(shared, "twice", step("charge"), {"try": step("charge"), "except": "any"}, {"try": step("ship"), "except": "any"})
    error = shared.permanent_error(id)
    assert error["code"] == "duplicate_step" and "charge" in error["message"], error
    assert shared.step_runs(id) == {"charge": 1}
