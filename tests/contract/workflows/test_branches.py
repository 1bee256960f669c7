"""What a branch does outside steps is neither cut short nor trusted, and a wait in a branch leaves the whole handler."""

import pytest
from deployment import Deployment, Json, numbered

from workflows.flows import HOUR, do, needs_steps, receive, sleep, step, submit

pytestmark = needs_steps


def limited(**fields: int) -> Json:
    return {"race": [{"limit": step("call", **fields)}, sleep("deadline")]}


def test_a_branch_that_queues_for_a_shared_limiter_gets_its_turn(shared: Deployment) -> None:
    # The Node.js library waits longer than the others before it takes a handler to be at rest.
    holder = submit(shared, "limiter-holder", limited(millis=20_000 if shared.subject == "node" else 1500))
    shared.wait_for_step(holder, "call")
    queued = [submit(shared, id, limited()) for id in numbered("limiter", 2)]

    for id in (holder, *queued):
        assert shared.output(id) == [[0, "call", None]]


def test_a_loser_that_outlasts_its_handler_releases_a_shared_limiter(shared: Deployment) -> None:
    alarm = {"submit": "loser-alarm", "payload": {}}
    loser = {"try": {"limit": sleep("held")}, "except": "any", "then": alarm}
    first = submit(shared, "limiter-loser", {"race": [loser, step("quick", millis=200)]})
    assert shared.output(first) == [[1, "quick", None]]

    second = submit(shared, "limiter-after-loser", {"limit": step("call")})
    assert shared.output(second) == ["call"]
    assert shared.client.call("GET", "/jobs/jobs?kind=loser-alarm")["jobs"] == []


@pytest.mark.not_for(**dict.fromkeys(["threads", "processes"], "the system decides every race of threads"))
def test_a_race_that_io_decides_has_diverged(shared: Deployment) -> None:
    offers = [do(step("quote-a"), {"pause": 600}), do(step("quote-b"), {"pause": 200})]
    id = submit(shared, "io-race", {"race": offers, "then": [step("book-a"), step("book-b")]})

    assert shared.permanent_error(id)["code"] == "diverged"
    assert shared.step_runs(id) == {"quote-a": 1, "quote-b": 1}


def test_a_wait_in_a_branch_leaves_a_handler_that_is_blocked_on_an_event(shared: Deployment) -> None:
    id = submit(shared, "ballot", {"event": {"loop": 2, "body": receive("vote", "votes")}}, step("announce"))
    for round, vote in enumerate(["yes", "no"]):
        shared.wait_until_suspended(id, f"vote-{round}")
        shared.send(id, "votes", vote)

    assert shared.output(id) == [["yes", "no"], "announce"]


def test_a_retry_in_a_branch_leaves_a_handler_that_is_blocked_on_a_queue(shared: Deployment) -> None:
    crawl = {"queue": [step("a", errors=1, backoff=HOUR), step("b"), step("c")], "workers": 2}
    id = submit(shared, "crawl", crawl, step("index"))
    shared.wait_until_suspended(id, "a")
    shared.server.advance(HOUR)

    assert shared.output(id) == [["a", "b", "c"], "index"]
    assert shared.step_runs(id) == {"a": 2, "b": 1, "c": 1, "index": 1}
