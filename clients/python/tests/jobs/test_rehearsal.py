"""Workflows under `run_twice`, and what the steps refuse before they call a server."""

import asyncio
import itertools
import pickle
import secrets
from collections import Counter
from dataclasses import dataclass
from datetime import date, timedelta
from functools import partial

import pytest
from holdfast import Client, JobFailed, NewJob, Permanent, WaitTimedOut, Worker, current_job, run_twice


@dataclass
class Receipt:
    day: date


@pytest.fixture
def worker():
    return Worker(Client(), "q")


def test_the_worker_dies_once_before_each_record(worker):
    keys, deliveries = [], []

    def charge(key: str) -> Receipt:
        keys.append(key)
        return Receipt(date(2020, 5, len(keys)))

    def order(job):
        deliveries.append(job.attempt)
        receipt = job.steps.run("charge", charge)
        job.steps.sleep("rest", timedelta(days=30))
        return receipt, job.steps.run("pair", lambda key: (1, 2)), job.steps.run("again", partial(charge))

    assert run_twice(order, workflow=True) == (Receipt(date(2020, 5, 2)), (1, 2), Receipt(date(2020, 5, 4)))
    assert keys[0] == keys[1] != keys[2] == keys[3] and len(keys) == 4
    assert deliveries == [1, 2, 1, 2, 2, 2]


def test_children_run_in_their_tasks_and_signals_come_from_the_test(worker):
    runs = Counter()

    @worker.workflow
    async def bill(day: int) -> Receipt:
        await current_job().steps.run_async("count", lambda key: runs.update([day]))
        if day > 31:
            raise Permanent("no_such_day")
        return Receipt(date(2020, 5, day))

    @worker.task
    def silent() -> int:
        return 1

    @worker.workflow
    def month():
        job = current_job()
        children = [bill.new_job(1), bill.new_job(32), silent.new_job(), NewJob("foreign", 20)]
        return job.steps.gather("bills", children, allow_failures=True), job.steps.signal("ok"), job.steps.signal("no", default=0)

    (receipt, failure, *rest), *signals = run_twice(month, signals={"ok": (1,)}, children={"foreign": lambda job: job.payload + 1})
    assert (receipt, rest, signals, runs) == (Receipt(date(2020, 5, 1)), [1, 21], [[1], 0], {1: 2, 32: 2})
    assert isinstance(failure, JobFailed) and (failure.state, failure.code) == ("quarantined", "no_such_day")
    with pytest.raises(LookupError, match="foreign"):
        run_twice(month)
    with pytest.raises(WaitTimedOut):
        run_twice(lambda job: job.steps.signal("never"), workflow=True)
    assert pickle.loads(pickle.dumps(bill.new_job(1))).payload == {"day": 1}


def test_thousands_of_failures_fit_into_their_record():
    def child(job):
        if job.payload % 20:
            raise Permanent(f"code-{job.payload}")

    def parent(job):
        return job.steps.gather("all", [NewJob("child", number) for number in range(600)], allow_failures=True)

    codes = [each and each.code for each in run_twice(parent, children={"child": child}, workflow=True)]
    assert codes == [f"code-{number}" if number % 20 else None for number in range(600)]


def test_names_that_change_between_runs_are_noticed():
    with pytest.raises(RuntimeError, match="the same names"):
        run_twice(lambda job: job.steps.run(secrets.token_hex(8), lambda key: None), workflow=True)


def test_a_wait_lets_running_steps_finish_and_does_not_hide_their_errors():
    seen = []

    async def slow(key):
        await asyncio.sleep(0.01)
        seen.append("step")
        if current_job().payload == "fail":
            raise Permanent("failed")

    async def handler(job):
        async def nap():
            await job.steps.sleep_async("nap", 60)
            seen.append("woke")

        for result in await asyncio.gather(nap(), job.steps.run_async("slow", slow), return_exceptions=True):
            if result:
                raise result

    run_twice(handler, workflow=True)
    assert seen == ["step", "step", "woke", "woke"]
    seen.clear()
    with pytest.raises(Permanent):
        run_twice(handler, "fail", workflow=True)
    assert seen == ["step", "step", "woke"]


def never(key):
    raise AssertionError("the step's code ran")


async def coroutine(key):
    pass


REFUSALS = [
    ("invalid", "128 letters", lambda steps: steps.run("a b", never)),
    ("invalid", "128 letters", lambda steps: steps.signal(7)),
    ("invalid", "400 days", lambda steps: steps.sleep("s", timedelta(days=401))),
    ("invalid", "needs its seconds", lambda steps: steps.sleep("s", None)),
    ("invalid", "finite", lambda steps: steps.signal("s", seconds=float("nan"))),
    ("invalid", "more than 128", lambda steps: steps.gather("g" * 126, [NewJob("k")] * 11)),
    ("invalid", "g.1 is a int", lambda steps: steps.gather("g", [NewJob("k"), 5])),
    ("invalid", "g.0: a child cannot have a unique_key", lambda steps: steps.gather("g", [NewJob("k", unique_key="u")])),
    ("invalid", "g.0: max_attempts", lambda steps: steps.gather("g", [NewJob("k", max_attempts=0)])),
    ("invalid", "g.0: payload", lambda steps: steps.gather("g", [NewJob("k", object())])),
    ("too_large", "g.0 has", lambda steps: steps.gather("g", [NewJob("k", "x" * 1_045_000)])),
    ("too_many_parts", "10000 children", lambda steps: steps.gather("g", itertools.repeat(NewJob("k")))),
    ("too_large", "step big", lambda steps: steps.run("big", lambda key: "x" * 2**20)),
    ("async_handler", "run_async", lambda steps: steps.run("a", coroutine)),
    ("invalid", "no option shield", lambda steps: steps.run("a", never, shield=False)),
    ("invalid", "a key and a result", lambda steps: steps.run("a", never, undo=never)),
    ("invalid", "123 characters", lambda steps: steps.run("a" * 124, never, undo=print)),
    ("invalid", "lists of names", lambda steps: steps.select("s", channels="cart")),
    ("invalid", "1 to 100 different", lambda steps: steps.select("s")),
    ("invalid", "1 to 100 different", lambda steps: steps.select("s", channels=["a"], signals=["a"])),
    ("async_handler", "is async", lambda steps: steps.run("a", never, undo=coroutine)),
    ("nested_step", "a follow-up", lambda steps: steps.run("a", lambda key: current_job().follow_up("k"))),
    ("nested_step", "inside the step a", lambda steps: steps.run("a", lambda key: steps.sleep("s", 1))),
]


@pytest.mark.parametrize(("code", "text", "call"), REFUSALS)
def test_bad_input_is_a_permanent_error_that_names_its_cause(code, text, call):
    with pytest.raises(Permanent, match=text) as raised:
        run_twice(lambda job: call(job.steps), workflow=True)
    assert raised.value.code == code


def test_a_rehearsal_rolls_back_and_repeats_each_undo_with_its_key():
    undone = []

    def handler(job):
        job.steps.run("charge", lambda key: Receipt(date(2020, 5, 1)), undo=lambda key, result: undone.append((key, result)))
        job.steps.gather("pack", [NewJob("pack")])
        job.steps.rollback()
        return job.steps.key("undo:charge")

    key = run_twice(handler, children={"pack": lambda job: None}, workflow=True)
    assert undone == [(key, Receipt(date(2020, 5, 1)))] * 2


def test_a_select_of_a_rehearsal_gets_the_messages_then_the_signal_and_then_times_out():
    def handler(job):
        return [job.steps.select(f"next-{number}", channels=["cart"], signals=["checkout"], seconds=60) for number in range(4)]

    events = run_twice(handler, messages={"cart": ["tea", "jam"]}, signals={"checkout": True}, workflow=True)
    assert events == [("cart", "tea"), ("cart", "jam"), ("checkout", True), None]
