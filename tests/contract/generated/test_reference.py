"""The reference is worth only what it rules out. These outcomes were worked out from the rules of the languages and of workflows."""

from typing import Any

from generated.program import DAY, Cancel, Event, Op, Program
from generated.reference import CANCELLED, CONCURRENT_RECEIVE, DIVERGED, UNDO_FAILED, UNDO_MISSING, outcomes
from generated.terms import LANGUAGES, End, Raised, returned

ROLLBACK = {"rollback": True}


def possible(*ops: Op, language: str = "node", **fields: Any) -> set[tuple[End, int, str]]:
    """Returns each end with its day and its effects: the steps by name, and then the undos in their order."""
    found = set()
    for outcome in outcomes(Program(0, list(ops), **fields), LANGUAGES[language]):
        places = {name: place for place, name in enumerate(outcome.undos)}
        effects = sorted(outcome.effects, key=lambda effect: (places.get(effect[0], -1), effect))
        found.add((outcome.end, outcome.day, " ".join(f"{name}@{day}" for name, day in effects)))
    return found


def step(name: str, **fields: object) -> Op:
    return {"run": name, "value": name, **fields}


def sleep(days: int) -> Op:
    return {"sleep": f"sleep{days}", "seconds": days * DAY}


def race(*branches: Op, **fields: object) -> Op:
    return {"race": list(branches), "then": [None] * len(branches), "cancel": False, **fields}


def signal(day: int, name: str) -> Event:
    return Event(day, name, name, is_signal=True)


def test_only_a_lasting_failure_is_caught() -> None:
    def attempt(**failure: object) -> Op:
        return {"try": step("ship", **failure), "except": "any", "then": step("report"), "raise": True}

    assert possible(attempt(errors=1, crash="inside")) == {(returned(["ship"]), 0, "ship@0")}
    assert possible(attempt(decline=True)) == {(Raised("Declined", "ship"), 0, "report@0 ship@0")}


def test_either_step_may_win_a_race_but_only_one() -> None:
    assert possible(race(step("a"), step("b"), then=[step("pay_a"), step("pay_b")]), sleep(1)) == {
        (returned([[0, "a", "pay_a"], None]), 1, "a@0 b@0 pay_a@0"),
        (returned([[1, "b", "pay_b"], None]), 1, "a@0 b@0 pay_b@0"),
    }


def test_a_race_that_peeks_ignores_the_error_of_its_winner() -> None:
    assert possible(race(step("a", decline=True), sleep(1), peek=True)) == {(returned([[0, None, None]]), 0, "a@0")}


def test_clocks_start_together() -> None:
    branches = {"parallel": [{"do": [sleep(2), step("a")]}, {"signal": "go", "seconds": 3 * DAY}]}
    assert possible(branches, events=[signal(1, "go")]) == {(returned([[[None, "a"], "go"]]), 2, "a@2")}
    assert possible(branches, events=[signal(4, "go")]) == {(Raised("WaitTimedOut", "go"), 3, "a@2")}


def test_a_loser_goes_on_is_cancelled_or_is_dropped() -> None:
    loser = {"try": {"do": [sleep(2), step("late")]}, "finally": step("clean")}
    for language, effects in {"node": "clean@2 late@2", "asyncio": "clean@1", "rust": ""}.items():
        found = possible(race(sleep(1), loser, cancel=True), sleep(3), language=language)
        assert found == {(returned([[0, None, None], None]), 4, effects)}


def test_threads_wait_for_all_branches_before_they_raise() -> None:
    branches = {"parallel": [sleep(1), step("a", decline=True)]}
    assert possible(branches, language="threads") == {(Raised("Declined", "a"), 1, "a@0")}
    assert possible(branches, language="asyncio") == {(Raised("Declined", "a"), 0, "a@0")}


def test_a_queue_runs_as_many_operations_as_it_has_workers() -> None:
    ops = [sleep(1), sleep(2), step("a")]
    assert possible({"queue": ops, "workers": 1}) == {(returned([[None, None, "a"]]), 3, "a@3")}
    assert possible({"queue": ops, "workers": 2}) == {(returned([[None, None, "a"]]), 2, "a@1")}


def test_a_sleep_ends_the_retries_of_the_step_that_it_beats_unless_that_has_an_undo() -> None:
    book = step("book", fail=True, backoff=2 * DAY, max_attempts=3)
    assert possible(race(book, sleep(3))) == {(returned([[1, None, None]]), 3, "book@0 book@2")}
    for language in ("node", "asyncio", "rust"):
        lost = race({**book, "undo": {}}, sleep(3), cancel=True)
        assert possible(lost, language=language) == {(returned([[1, None, None]]), 4, "book@0 book@2 book@4")}


def test_a_select_takes_events_in_the_order_of_their_arrival_and_a_signal_once() -> None:
    cart = {"loop": 4, "body": {"select": "next", "channels": ["cart"], "signals": ["pay"], "seconds": DAY}}
    events = [Event(0, "cart", "tea"), signal(0, "pay"), Event(0, "cart", "jam")]
    results = [{"name": "cart", "value": "tea"}, {"name": "pay", "value": "pay"}, {"name": "cart", "value": "jam"}, None]
    assert possible(cart, events=events) == {(returned([results]), 1, "")}


def test_a_receive_beside_another_wait_stops_the_job_even_if_both_outcomes_are_known() -> None:
    branches = {"swallow": {"parallel": [{"receive": "bid", "of": "bids"}, {"signal": "go"}]}}
    assert possible(branches, events=[Event(0, "bids", "one"), signal(0, "go")]) == {(Raised(CONCURRENT_RECEIVE, "bid"), 0, "")}


def test_a_receive_that_has_lost_a_race_must_be_cancelled_before_the_next_wait() -> None:
    def received(cancel: bool) -> set[tuple[End, int, str]]:
        lost = race({"receive": "a", "of": "bids"}, step("quote"), cancel=cancel)
        return possible(lost, sleep(2), {"receive": "b", "of": "bids"}, events=[Event(1, "bids", "one"), Event(4, "bids", "two")])

    assert received(cancel=True) == {(returned([[1, "quote", None], None, "one"]), 2, "quote@0")}
    assert received(cancel=False) == {(Raised(CONCURRENT_RECEIVE, "a"), 0, "quote@0")}


def test_no_clause_sees_a_cancel_and_the_undos_run_in_reverse_order() -> None:
    shipping = {"try": {"swallow": race(sleep(3), sleep(4), peek=True), "then": step("wrong")}, "finally": step("clean")}
    found = possible(step("a", undo={}), step("b", undo={}), shipping, step("ship"), cancel=Cancel("day", 1))
    assert found == {(CANCELLED, 1, "a@0 b@0 undo:b@1 undo:a@1")}


def test_a_cancel_ends_only_the_retries_of_a_step_without_an_undo() -> None:
    charge = step("charge", fail=True, backoff=2 * DAY, max_attempts=2)
    assert possible(charge, cancel=Cancel("day", 0)) == {(CANCELLED, 0, "charge@0")}
    assert possible({**charge, "undo": {}}, cancel=Cancel("day", 0)) == {(CANCELLED, 2, "charge@0 charge@2 undo:charge@2")}


def test_a_cancel_in_the_last_step_lets_the_job_succeed_unless_more_work_follows() -> None:
    ops, cancel = [step("charge", undo={}), step("ship")], Cancel("step", step="ship")
    assert possible(*ops, cancel=cancel) == {(returned(["charge", "ship"]), 0, "charge@0 ship@0")}

    for more in (step("mail"), {"follow": [step("mail")]}, {"continue": [step("mail")]}):
        assert possible(*ops, more, cancel=cancel) == {(CANCELLED, 0, "charge@0 ship@0 undo:charge@0")}


def test_a_cancelled_job_does_not_succeed_while_a_lost_wait_is_pending() -> None:
    lost = race(step("a", undo={}), sleep(1), cancel=True)
    assert possible(lost, cancel=Cancel("step", step="a")) == {(CANCELLED, 0, "a@0 undo:a@0")}
    assert possible(lost, cancel=Cancel("step", step="a"), language="asyncio") == {(returned([[0, "a", None]]), 0, "a@0")}


def test_after_a_cancel_at_a_crash_only_a_step_with_an_undo_goes_on() -> None:
    cancel = Cancel("crash", step="b")
    assert possible(step("a", undo={}), step("b", crash="inside"), cancel=cancel) == {(CANCELLED, 0, "a@0 b@0 undo:a@0")}
    assert possible(step("b", crash="inside", undo={}), cancel=cancel) == {(returned(["b"]), 0, "b@0")}


def test_a_failure_undoes_nothing_until_the_job_is_cancelled() -> None:
    ops = [step("a", undo={}), step("b", undo={}, decline=True)]
    assert possible(*ops) == {(Raised("Declined", "b"), 0, "a@0 b@0")}
    assert possible(*ops, cancel=Cancel("quarantine")) == {(CANCELLED, 0, "a@0 b@0 undo:a@0")}


def test_a_job_that_was_stopped_for_its_waits_is_undone_by_a_cancel() -> None:
    ops = [step("a", undo={}), race({"receive": "bid", "of": "bids"}, sleep(1))]
    assert possible(*ops, cancel=Cancel("quarantine")) == {(CANCELLED, 0, "a@0 undo:a@0")}


def test_an_undo_has_the_retries_of_its_step_and_holds_back_the_others() -> None:
    ops = [step("a", undo={}), step("b", undo={"fail": True}, backoff=DAY, max_attempts=2), {"swallow": ROLLBACK}]
    assert possible(*ops) == {(Raised(UNDO_FAILED, "b"), 1, "a@0 b@0 undo:b@0 undo:b@1")}


def test_a_cancel_after_a_rollback_undoes_only_the_later_steps() -> None:
    found = possible(step("a", undo={}), ROLLBACK, step("b", undo={}), sleep(2), cancel=Cancel("day", 1))
    assert found == {(CANCELLED, 1, "a@0 b@0 undo:a@0 undo:b@1")}


def test_a_rollback_overtakes_other_branches_and_waits_for_their_steps_with_undos() -> None:
    charge = {"do": [step("charge", undo={}, errors=1, backoff=2 * DAY), step("ship")]}
    found = possible({"settle": [charge, sleep(3), {"do": [sleep(1), ROLLBACK]}]})
    assert found == {(returned([["rejected", "rejected", [None, None]]]), 2, "charge@0 charge@2 undo:charge@2")}


def test_a_rollback_returns_last_and_overtakes_the_calls_that_are_made_until_then() -> None:
    stubborn = {"swallow": sleep(3), "then": step("wrong", undo={})}
    found = possible({"settle": [stubborn, {"do": [sleep(1), ROLLBACK, step("mail")]}]})
    assert found == {(returned([["rejected", [None, None, "mail"]]]), 1, "mail@1")}


def test_a_continuation_leaves_the_handler_and_its_undos() -> None:
    again = {"swallow": {"continue": [step("b", undo={}), ROLLBACK]}, "then": step("wrong")}
    assert possible(step("a", undo={}), again, step("wrong")) == {(returned(["b", None]), 0, "a@0 b@0 undo:b@0")}


def test_a_renamed_step_stops_the_job_at_its_next_delivery() -> None:
    ops = [{"release": {"1": step("old"), "2": step("new")}}, step("charge", undo={}), sleep(3), step("ship")]
    assert possible(*ops) == {(Raised(DIVERGED, "new"), 3, "charge@0 old@0")}
    assert possible(*ops, cancel=Cancel("day", 2)) == {(Raised(UNDO_MISSING), 2, "charge@0 old@0")}
