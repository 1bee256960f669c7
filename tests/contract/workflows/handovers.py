"""Scenarios in two halves: one worker leaves workflows half-finished, and another finishes them.

The archives `workflows.tar.gz` in `tests/releases` hold the state between the halves, so never change what a first half submits.
Each half takes the settings of its worker.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from deployment import Deployment, Json

from workflows.flows import HOUR, REJECTED, child, deploy, do, echo, gather, sleep, step, submit, undoable

# `flow` was a task when the archives were recorded.
KINDS = ("flow", "workflow")
# The subjects whose library a release's `libraries.tar.gz` has.
RELEASED_SUBJECTS = ("asyncio", "node")
# The account of the recorded workflows.
RECORDED_ACCOUNT = "111111111111"

PAST = [
    {"parallel": [step("a"), step("b")]},
    gather("strict", echo("x"), child(step("pay"))),
    gather("lenient", echo("y"), REJECTED, allow_failures=True),
    {"signal": "late", "seconds": 0, "default": "default"},
]
PAST_RESULTS = [["a", "b"], ["x", ["pay"]], ["y", {"error": "rejected"}], "default"]
# Where the first worker leaves each job, and the result of that operation.
PLACES = {
    "sleep": (sleep("here"), None),
    "signal": ({"signal": "here"}, "value"),
    "gather": (gather("here", echo("z", queue="urgent")), ["z"]),
    "step": (step("here", hold="upgraded"), "here"),
}
JOBS = {f"{place}-{kind}": (place, kind) for place in PLACES for kind in KINDS}


def begin_waits(deployment: Deployment, **worker: Any) -> None:
    deployment.client.create_queue("urgent")
    old = deployment.start("old", release=2, concurrency=4, **worker)

    submit(deployment, "whole", *PAST, sleep("rest"), kind="flow")
    deployment.wait_until_suspended("whole", "rest")
    deployment.server.advance(HOUR)
    assert deployment.output("whole") == [*PAST_RESULTS, None]

    for id, (place, kind) in JOBS.items():
        submit(deployment, id, *PAST, PLACES[place][0], step("last"), kind=kind)
    for id, (place, _) in JOBS.items():
        if place == "step":
            deployment.wait_for_step(id, "here")
        else:
            deployment.wait_until_suspended(id, "here")
    old.kill()


def finish_waits(deployment: Deployment, begun_by: str, **worker: Any) -> None:
    deployment.touch("upgraded")
    deployment.expire_leases()
    deployment.server.advance(HOUR)
    deployment.start("new", queues=["jobs", "urgent"], release=2, **worker)
    for kind in KINDS:
        deployment.signal(f"signal-{kind}", "here", "value")

    for id, (place, _) in JOBS.items():
        assert deployment.output(id) == [*PAST_RESULTS, PLACES[place][1], "last"]
        assert deployment.step_runs(id) == {"a": 1, "b": 1, "last": 1, **({"here": 2} if place == "step" else {})}
        assert all(len(set(keys)) == 1 for keys in deployment.step_keys()[id].values())
    assert sum("pay" in steps for steps in deployment.step_keys().values()) == 1 + len(JOBS)


def begin_saga(deployment: Deployment, **worker: Any) -> None:
    saga = {"try": step("ship", decline=True), "except": "any", "then": step("refund")}
    race = {"race": [{"signal": "never"}, step("quick")], "then": [None, step("won")]}
    past = [saga, race, step("open", hold="upgraded")]
    submit(deployment, "order", {"follow": past, "again": True})

    old = deployment.start("old", **worker)
    deployment.wait_for_step("order", "open")
    old.kill()


def finish_saga(deployment: Deployment, begun_by: str, **worker: Any) -> None:
    deployment.touch("upgraded")
    deployment.expire_leases()
    new = deployment.start("new", **worker)

    # A class exists only in its own language, but Rust goes by the error's code.
    error = "Declined" if new.settings.subject in (begun_by, "rust") else "other"
    assert deployment.output("order") == [{"caught": error, "then": "refund"}, [1, "quick", "won"], "open"]
    assert deployment.step_runs("order") == {"ship": 1, "refund": 1, "quick": 1, "won": 1, "open": 2}
    assert len(set(deployment.step_keys()["order"]["open"])) == 1


TASK_PAST = [{"parallel": [step("a"), step("b")]}, gather("fan", child(step("pay"), kind="order"))]
TASK_PAST_RESULTS = [["a", "b"], [["pay"]]]
TASK_PLACES = {**PLACES, "gather": (gather("here", child(sleep("nap"), kind="order")), [[None]])}
SAGAS = ("asleep", "cancelled", "changed", "compensating")


def saga_with_cleanup(wait: Json) -> Json:
    """Returns a saga for 0.4.0, whose cleanup ends with this wait."""
    return do(step("charge"), {"try": do(sleep("here"), step("ship")), "finally": do(step("refund"), wait)})


def begin_cleanup(deployment: Deployment, **worker: Any) -> None:
    old = deployment.start("old", program="cleanup", concurrency=4, **worker)

    submit(deployment, "whole", *TASK_PAST, {"signal": "go"}, kind="order")
    submit(deployment, "cleaned-up", saga_with_cleanup({"signal": "returned"}), kind="saga")
    deployment.wait_until_suspended("whole", "go")
    deployment.signal("whole", "go")
    assert deployment.output("whole") == [*TASK_PAST_RESULTS, None]

    deployment.wait_until_suspended("cleaned-up", "here")
    deployment.cancel("cleaned-up")
    assert deployment.wait_until_suspended("cleaned-up", "returned")["cancelling"]
    deployment.signal("cleaned-up", "returned")
    deployment.wait_until("cleaned-up", "cancelled")
    assert deployment.step_order("cleaned-up") == ["charge", "refund"]

    for id, (op, _) in TASK_PLACES.items():
        submit(deployment, id, *TASK_PAST, op, step("last"), kind="order")
    for id in SAGAS:
        new_code = do(*[step("audit")] * (id == "changed"), undoable("charge"), sleep("here"), step("ship"))
        submit(deployment, id, deploy("upgraded", saga_with_cleanup(sleep("grace")), new_code), kind="saga")

    deployment.wait_for_step("step", "here")
    for id in {*TASK_PLACES, *SAGAS} - {"step"}:
        deployment.wait_until_suspended(id, "here")
    deployment.wait_until_suspended(deployment.parts("gather", "child")["here.0"]["id"], "nap")
    deployment.cancel("compensating")
    deployment.wait_until_suspended("compensating", "grace")
    old.kill()


def finish_cleanup(deployment: Deployment, begun_by: str, **worker: Any) -> None:
    deployment.touch("upgraded")
    for id in ("cancelled", "changed"):
        assert deployment.cancel(id)["cancelling"]
    deployment.signal("signal", "here", "value")
    deployment.server.advance(HOUR)
    deployment.expire_leases()
    deployment.start("new", workflows=["order", "saga"], **worker)

    for id, (_, result) in TASK_PLACES.items():
        assert deployment.output(id) == [*TASK_PAST_RESULTS, result, "last"]
        assert deployment.step_runs(id) == {"a": 1, "b": 1, "last": 1, **({"here": 2} if id == "step" else {})}
    assert len(set(deployment.step_keys()["step"]["here"])) == 1

    assert deployment.output("asleep") == [["charge", None, "ship"]]
    assert deployment.step_order("asleep") == ["charge", "ship"]

    deployment.wait_until("cancelled", "cancelled")
    [key] = deployment.step_keys()["cancelled"]["charge"]
    assert deployment.undos("cancelled") == [{"job": "cancelled", "step": "charge", "step_key": key, "result": "charge"}]

    # Neither may end as `cancelled`: one would skip its undo, and the other would be refunded twice.
    assert deployment.permanent_error("changed")["code"] == "diverged"
    error = deployment.permanent_error("compensating")
    assert error["code"] == "diverged" and "0.4.0" in error["message"], error
    assert [deployment.step_order(id) for id in ("changed", "compensating")] == [["charge"], ["charge", "refund"]]


class Handover(NamedTuple):
    begin: Callable[..., None]
    finish: Callable[..., None]
    # The feature level of the first release whose libraries can run the first half.
    feature_level: int
    # The feature level of the last such release, if later libraries reject the first half's code.
    last_feature_level: int | None = None


HANDOVERS = {
    # Jobs that sleep, wait for a signal, gather children or run a step. They finish with the same idempotency keys.
    "waits": Handover(begin_waits, finish_waits, 21),
    # A job with a caught failure, a race and a second round.
    "saga": Handover(begin_saga, finish_saga, 23),
    # Jobs of a task with steps, which finish as workflows, and jobs with the option `cleanup`, whose new code has undos.
    "cleanup": Handover(begin_cleanup, finish_cleanup, 26, 26),
}
