"""`select` returns the event that the server accepted first, and is the only way to wait for a message beside another event."""

import pytest
from deployment import Deployment, Json

from workflows.flows import DAY, HOUR, child, do, gather, needs_steps, receive, select, sleep, step, submit

pytestmark = needs_steps

GO = {"signal": "go"}
NEXT = select("next", channels=["cart", "coupons"], signals=["checkout", "abandon"])


def event(name: str, value: object) -> Json:
    return {"name": name, "value": value}


def test_events_come_in_their_order_of_arrival_in_every_run(shared: Deployment) -> None:
    id = submit(shared, "cart", GO, {"loop": 6, "body": NEXT}, {"signal": "end"})
    events = [("cart", "tea"), ("coupons", "half"), ("abandon", None), ("cart", "milk"), ("checkout", {"pay": "card"}), ("cart", "jam")]
    for name, value in events:
        (shared.send if name in NEXT["channels"] else shared.signal)(id, name, value)
    shared.signal(id, "go")

    shared.wait_until_suspended(id, "end")
    shared.signal(id, "end")
    assert shared.output(id) == [None, [event(*each) for each in events], None]


def test_a_message_a_signal_or_the_timeout_wakes_a_select(shared: Deployment) -> None:
    id = submit(shared, "slow-cart", {"loop": 4, "body": {**NEXT, "seconds": HOUR}})
    shared.wait_until_suspended(id, "next-0")
    shared.send(id, "cart", "tea")
    shared.wait_until_suspended(id, "next-1")
    shared.server.advance(HOUR)

    # The select that has timed out takes no later event, and closes no signal.
    shared.wait_until_suspended(id, "next-2")
    shared.signal(id, "checkout", "card")
    shared.wait_until_suspended(id, "next-3")
    shared.send(id, "coupons", "half")
    assert shared.output(id) == [[event("cart", "tea"), None, event("checkout", "card"), event("coupons", "half")]]


def test_messages_that_came_before_the_timeout_come_first_although_no_worker_ran(shared: Deployment) -> None:
    change = select("change", channels=["plans"], seconds=30 * DAY)
    id = submit(shared, "plan", change, {**change, "select": "again", "seconds": 0}, {**change, "select": "last", "seconds": 0})
    shared.wait_until_suspended(id, "change")

    shared.holdfast("queue", "pause", "jobs")
    try:
        for plan in ("silver", "gold"):
            shared.send(id, "plans", plan)
        shared.server.advance(30 * DAY)
    finally:
        shared.holdfast("queue", "resume", "jobs")
    assert shared.output(id) == [event("plans", "silver"), event("plans", "gold"), None]


def test_the_other_events_stay_unread(shared: Deployment) -> None:
    id = submit(shared, "unread-events", GO, NEXT, {"signal": "checkout"}, receive("coupon", "coupons"))
    shared.send(id, "cart", "tea")
    shared.send(id, "coupons", "half")
    shared.signal(id, "checkout", "card")
    shared.send(id, "cart", "milk")
    shared.signal(id, "go")

    assert shared.output(id) == [None, event("cart", "tea"), "card", "half"]
    assert shared.job(id)["unread"] == 1


def test_a_signal_wins_once_in_a_round(shared: Deployment) -> None:
    first, second = select("first", signals=["pause"]), select("second", signals=["pause"], channels=["notes"])
    id = submit(shared, "paused-twice", first, second, {"continue": [select("third", signals=["pause"])]})
    shared.signal(id, "pause", "morning")
    shared.wait_until_suspended(id, "second")
    shared.send(id, "notes", "hello")

    shared.wait_until_suspended(id, "third")
    shared.signal(id, "pause", "evening")
    assert shared.output(id) == [event("pause", "evening")]


def test_a_signal_that_has_not_won_outlasts_the_continuation(shared: Deployment) -> None:
    month = select("month", signals=["stop"], seconds=30 * DAY)
    id = submit(shared, "stopped-in-charge", month, step("charge", hold="month-charged"), {"continue": [month]})
    shared.wait_until_suspended(id, "month")
    shared.server.advance(30 * DAY)

    shared.wait_for_step(id, "charge")
    shared.signal(id, "stop", "ada")
    shared.touch("month-charged")
    assert shared.output(id) == [event("stop", "ada")]


ITEM = receive("item", "cart")
# Code with a receive or select named `item` that is pending beside the wait `other`.
CONCURRENT = {
    "signal": {"race": [ITEM, {"signal": "other"}], "cancel": True},
    "sleep": {"race": [ITEM, sleep("other")]},
    "gather": {"parallel": [gather("other", child({"signal": "never"})), ITEM]},
    "receive": {"parallel": [ITEM, receive("other", "coupons")]},
    "select": {"race": [select("item", signals=["checkout"]), sleep("other")]},
    "later": {"parallel": [ITEM, do(step("bill"), sleep("other"))]},
}


def assert_stopped(deployment: Deployment, id: str) -> None:
    error = deployment.permanent_error(id)
    assert error["code"] == "concurrent_receive", error
    assert all(word in error["message"] for word in ("item", "other", "select")), error
    assert "ship" not in deployment.step_runs(id)


@pytest.mark.parametrize("case", CONCURRENT)
def test_a_receive_beside_another_wait_stops_the_job(shared: Deployment, case: str) -> None:
    assert_stopped(shared, submit(shared, f"receive-beside-{case}", {"swallow": CONCURRENT[case]}, step("ship")))


def test_a_receive_beside_another_wait_stops_the_job_although_both_events_have_come(shared: Deployment) -> None:
    id = submit(shared, "receive-beside-early", GO, CONCURRENT["signal"], step("ship"))
    shared.send(id, "cart", "tea")
    shared.signal(id, "other")
    shared.signal(id, "go")

    assert_stopped(shared, id)


def test_a_select_may_be_pending_beside_steps_and_their_retries(shared: Deployment) -> None:
    id = submit(shared, "select-beside-retry", {"parallel": [NEXT, do(step("price"), step("stock", errors=1, backoff=HOUR))]})
    shared.wait_until_suspended(id, "next", "stock")
    shared.server.advance(HOUR)
    shared.wait_until_suspended(id, "next")
    shared.signal(id, "checkout")

    assert shared.output(id) == [[event("checkout", None), ["price", "stock"]]]
