"""A result is recorded faithfully, or refused."""

import json
from urllib.parse import quote

import pytest
from deployment import Deployment

from workflows.flows import child, gather, needs_steps, receive, sleep, step, submit

pytestmark = needs_steps

MIB = 1024 * 1024
TYPES = ["number", "time", "bytes", "set", "map"]


def test_steps_signals_and_outputs_may_be_large(shared: Deployment) -> None:
    large = step("x", repeat=MIB // 4)
    id = submit(shared, "large", large, gather("fan", child(large)), {"signal": "text"})
    shared.wait_until_suspended(id, "text")
    shared.signal(id, "text", "y" * (MIB // 4))
    is_whole = shared.output(id) == ["x" * (MIB // 4), [["x" * (MIB // 4)]], "y" * (MIB // 4)]
    assert is_whole and shared.step_runs(id) == {"x": 1}


def test_a_result_over_the_limit_is_refused_with_the_limit(shared: Deployment) -> None:
    # The quotation marks count.
    fits, exceeds = {"run": "fits", "value": "x", "repeat": MIB - 2}, {"run": "exceeds", "value": "x", "repeat": MIB - 1}
    id = submit(shared, "limit", fits, exceeds)
    error = shared.permanent_error(id)
    assert error["code"] == "too_large" and "exceeds" in error["message"], error
    assert str(MIB) in error["message"] or "1 MiB" in error["message"], error
    assert list(shared.parts(id, "step")) == ["fits"]


def test_a_result_keeps_its_type_in_every_run(shared: Deployment) -> None:
    replayed, fresh = ([{"run": f"{word}-{type}", "type": type} for type in TYPES] for word in ("replayed", "fresh"))
    lookalike = {"$holdfast": 1, "value": "20", "types": [[[], "decimal"]]}
    id = submit(shared, "typed", *replayed, {"run": "lookalike", "value": lookalike}, sleep("rest"), *fresh)
    shared.wait_until_suspended(id, "rest")
    shared.server.advance("1h")
    shared.wait_until(id, "succeeded")
    assert shared.client.job("jobs", id).result() == [*[True] * len(TYPES), lookalike, None, *[True] * len(TYPES)]


@pytest.mark.not_for(rust="its outputs carry no types")
def test_readers_without_a_library_get_plain_json(shared: Deployment) -> None:
    id = submit(shared, "plain", {"set": [7]})

    assert shared.output(id) == {"$holdfast": 1, "value": [[7]], "types": [[[0], "set"]]}
    assert shared.client.call("GET", f"/jobs/jobs/{id}?output=true&plain=true")["output"] == [[7]]
    assert json.loads(shared.holdfast("jobs", "wait", f"jobs/{id}").splitlines()[-1]) == [[7]]


def test_a_name_may_contain_an_address(shared: Deployment) -> None:
    address = "ada+news@example.com"
    id = submit(shared, "addressed", step(f"mail:{address}"), {"signal": f"opened={address}"}, receive("reply", address))
    shared.signal(id, quote(f"opened={address}"), "opened")
    shared.send(id, quote(address), "thanks")

    assert shared.output(id) == [f"mail:{address}", "opened", "thanks"]


def test_a_result_that_would_change_is_refused(shared: Deployment) -> None:
    id = submit(shared, "opaque", {"try": {"run": "price", "type": "opaque"}, "except": "any"}, step("charge"))
    error = shared.permanent_error(id)
    assert error["code"] == "invalid_output" and "price" in error["message"], error
    assert (shared.step_runs(id), shared.parts(id, "step")) == ({"price": 1}, {})


def test_a_workflow_gets_the_results_of_children_that_keep_no_output(shared: Deployment) -> None:
    fan = gather("fan", *(child({"run": "count", "value": number}, kind="quiet") for number in (1, 2)))
    assert shared.output(submit(shared, "sum", fan)) == [[[1], [2]]]
