"""Each message that a job has accepted is delivered once, in order."""

from deployment import Deployment
from waiting import wait_for

from workflows.flows import DAY, HOUR, cancels_losers, do, needs_steps, receive, step, submit

pytestmark = needs_steps


def test_each_round_of_a_review_gets_its_own_answer(shared: Deployment) -> None:
    id = submit(shared, "review", {"loop": 2, "body": do(step("draft"), receive("verdict", "review"))})
    for round, verdict in enumerate(["revise", "approve"]):
        shared.wait_until_suspended(id, f"verdict-{round}")
        shared.send(id, "review", verdict)

    assert shared.output(id) == [[["draft", "revise"], ["draft", "approve"]]]


def test_a_second_wait_for_a_signal_that_was_read_logs_a_warning(shared: Deployment) -> None:
    id = submit(shared, "reread", {"loop": 2, "body": {"signal": "verdict", "of": "review"}})
    shared.signal(id, "review", "revise")

    assert shared.output(id) == [["revise", "revise"]]
    wait_for("the warning", lambda: any(id in line and "receive" in line for line in shared.log().splitlines()))


def test_early_messages_keep_their_order_in_each_channel(shared: Deployment) -> None:
    id = submit(shared, "early", {"signal": "go"}, receive("note", "notes"), {"loop": 3, "body": receive("bid", "bids")})
    for channel, value in [("bids", 3), ("bids", 1), ("notes", "hello"), ("bids", 2), ("bids", "unread")]:
        shared.send(id, channel, value)
    shared.signal(id, "go")

    assert shared.output(id) == [None, "hello", [3, 1, 2]]
    assert shared.job(id)["unread"] == 1


def test_equal_messages_all_count_and_outlast_a_continuation(shared: Deployment) -> None:
    second = [receive("top-up", "top-ups"), receive("end", "top-ups")]
    id = submit(shared, "wallet", {"signal": "go"}, receive("top-up", "top-ups"), {"continue": second})
    for message in ("first", "second", "first"):
        shared.send(id, "top-ups", 10, id=message)
    shared.signal(id, "go")

    shared.wait_until_suspended(id, "end")
    shared.send(id, "top-ups", 10, id="first")
    shared.send(id, "top-ups", "end")
    assert shared.output(id) == [10, "end"]


def test_a_receive_that_has_timed_out_takes_no_later_message(shared: Deployment) -> None:
    waits = [receive("first", "replies", seconds=HOUR, default="none"), {"signal": "go"}, receive("second", "replies", seconds=0)]
    id = submit(shared, "slow-reply", *waits)
    shared.wait_until_suspended(id, "first")
    shared.server.advance(HOUR)

    shared.wait_until_suspended(id, "go")
    shared.send(id, "replies", "late")
    shared.signal(id, "go")
    assert shared.output(id) == ["none", None, "late"]


@cancels_losers
def test_a_receive_that_has_lost_a_race_takes_no_message(shared: Deployment) -> None:
    race = {"race": [receive("first", "replies"), step("call", errors=1, backoff=HOUR)], "cancel": True}
    id = submit(shared, "lost-reply", race, step("remind", hold="reminded"), receive("second", "replies"))
    shared.wait_until_suspended(id, "first", "call")
    shared.server.advance(HOUR)

    shared.wait_for_step(id, "remind")
    shared.send(id, "replies", "late")
    shared.touch("reminded")
    assert shared.output(id) == [[1, "call", None], "remind", "late"]


def test_a_receive_behind_io_keeps_its_deadline_when_a_retry_wakes_the_job(shared: Deployment) -> None:
    retries = do(step("first", errors=1, backoff=HOUR), step("second", errors=1, backoff=DAY))
    reply = do({"pause": 200}, receive("reply", "replies", seconds=2 * HOUR, default="none"))
    id = submit(shared, "slow-branch", {"parallel": [retries, reply]})
    shared.wait_until_suspended(id, "first", "reply")
    shared.server.advance(HOUR)

    shared.wait_until_suspended(id, "second", "reply")
    shared.server.advance(HOUR)
    shared.wait_until_suspended(id, "second")

    shared.server.advance(DAY)
    assert shared.output(id) == [[["first", "second"], [None, "none"]]]


def test_a_message_stays_with_its_receive_after_a_crash(deployment: Deployment) -> None:
    id = submit(deployment, "chat", receive("first", "chat"), step("reply", hold="crashed"), receive("second", "chat"))
    for text in ("one", "two"):
        deployment.send(id, "chat", text)
    deployment.start()
    deployment.wait_for_step(id, "reply")

    deployment.crash(then_touch="crashed")
    assert deployment.output(id) == ["one", "reply", "two"]
