"""A workflow waits for a set of events."""

import pytest
from deployment import Deployment, numbered
from holdfast import HoldfastError

from workflows.flows import DAY, HOUR, do, echo, gather, needs_steps, sleep, step, submit

pytestmark = needs_steps


def test_the_first_event_wins_a_race(shared: Deployment) -> None:
    names = ["done", "error", "deadline"]
    for name in names:
        submit(shared, f"first-{name}", {"race": [{"signal": "done"}, {"signal": "error"}, sleep("deadline")]})
        shared.wait_until_suspended(f"first-{name}", *names)
    for place, name in enumerate(names[:2]):
        shared.signal(f"first-{name}", name, "text")
        assert shared.output(f"first-{name}") == [[place, "text", None]]
        assert not shared.job(f"first-{name}").get("waits")
    shared.server.advance(HOUR)
    assert shared.output("first-deadline") == [[2, None, None]]


def test_a_late_loser_does_not_win_the_next_run(shared: Deployment) -> None:
    id = submit(shared, "late-loser", {"race": [{"signal": "answer"}, sleep("deadline")]}, {"signal": "end"})
    shared.wait_until_suspended(id, "answer", "deadline")
    shared.server.advance(HOUR)
    shared.signal(id, "answer")
    shared.signal(id, "end")
    assert shared.output(id) == [[1, None, None], None]


def test_a_signal_beats_a_step_that_still_runs(shared: Deployment) -> None:
    id = submit(shared, "aborted", {"race": [step("slow", hold="slow"), {"signal": "abort"}], "then": [step("keep"), step("undo")]})
    shared.wait_for_step(id, "slow")
    shared.signal(id, "abort")
    shared.wait_for_step(id, "undo")
    shared.touch("slow")
    assert shared.output(id) == [[1, None, "undo"]]
    assert shared.step_runs(id) == {"slow": 1, "undo": 1}


def test_a_pending_loser_does_not_suspend_a_main_line_in_ordinary_io(shared: Deployment) -> None:
    race = {"race": [{"signal": "never"}, step("quick")]}
    endings = {"returns": [], "steps": [step("after")], "waits": [{"signal": "go"}]}
    for name, ops in endings.items():
        submit(shared, f"io-{name}", race, {"pause": 1200}, *ops)
    shared.signal("io-waits", "go", "gone")
    outputs = [shared.output(f"io-{name}")[2:] for name in endings]
    assert outputs == [[], ["after"], ["gone"]]


def test_a_waiting_branch_does_not_hold_up_one_in_ordinary_io(shared: Deployment) -> None:
    id = submit(shared, "io-branch", {"parallel": [{"signal": "answer"}, do({"pause": 300}, step("ask"))]})
    shared.wait_for_step(id, "ask")
    shared.signal(id, "answer", 42)
    assert shared.output(id) == [[42, [None, "ask"]]]


def test_the_clocks_of_parallel_sleeps_start_together(shared: Deployment) -> None:
    hours = [3, 1, 2]
    id = submit(shared, "sleepers", {"parallel": [do(sleep(f"sleep-{each}", each * HOUR), step(f"woke-{each}")) for each in hours]})
    for hour in range(3):
        shared.wait_until_suspended(id, *(f"sleep-{each}" for each in hours if each > hour))
        assert set(shared.step_runs(id)) == {f"woke-{each}" for each in hours if each <= hour}
        shared.server.advance(HOUR)
    assert shared.output(id) == [[[None, f"woke-{each}"] for each in hours]]


def test_a_reminder_leaves_the_signal_open(shared: Deployment) -> None:
    first, second = ({"signal": name, "of": "approved", "seconds": DAY} for name in ("day-1", "day-2"))
    approval = {"try": first, "except": "WaitTimedOut", "then": do(step("remind"), second)}
    id = submit(shared, "approval", approval, sleep("rest"))
    shared.wait_until_suspended(id, "day-1")
    shared.server.advance(DAY)
    shared.wait_until_suspended(id, "day-2")
    shared.signal(id, "approved", "ada")
    shared.wait_until_suspended(id, "rest")
    shared.server.advance(HOUR)
    # The first wait has timed out, although the last run finds the signal.
    assert shared.output(id) == [{"caught": "WaitTimedOut", "then": ["remind", "ada"]}, None]


def test_a_signal_that_a_plain_wait_has_closed_cannot_be_awaited_again(shared: Deployment) -> None:
    waits = [{"signal": "approved", "seconds": 0, "default": None}, {"signal": "again", "of": "approved"}]
    error = shared.permanent_error(submit(shared, "closed", *waits))
    assert error["code"] == "invalid" and "approved" in error["message"], error


def test_stray_signals_do_not_keep_out_the_awaited_one(shared: Deployment) -> None:
    id = submit(shared, "strays", {"signal": "go"})
    shared.wait_until_suspended(id, "go")
    for name in numbered("stray", 100):
        shared.signal(id, name)
    with pytest.raises(HoldfastError, match="too_many_parts"):
        shared.signal(id, "another")
    shared.signal(id, "go", 1)
    assert shared.output(id) == [1]


def test_a_gather_waits_only_for_its_own_children(shared: Deployment) -> None:
    shared.client.create_queue("idle")
    slow = {"try": gather("c.slow", echo("never", queue="idle"), seconds=HOUR), "except": "WaitTimedOut"}
    id = submit(shared, "own", slow, gather("c", echo("quick")))
    shared.wait_until_suspended(id, "c.slow")
    shared.server.advance(HOUR)
    assert shared.output(id) == [{"caught": "WaitTimedOut", "then": None}, ["quick"]]
