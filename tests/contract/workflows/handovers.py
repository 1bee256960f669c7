"""Scenarios in two halves: one worker leaves workflows half-finished, and another finishes them.

The archives `workflows.tar.gz` in `tests/releases` hold the state between the halves, so never change what a first half submits.
Each half takes the settings of its worker.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from deployment import Deployment

from workflows.flows import HOUR, REJECTED, child, echo, gather, sleep, step, submit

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
    assert "path_changed" not in deployment.events("order")


class Handover(NamedTuple):
    begin: Callable[..., None]
    finish: Callable[..., None]
    # The feature level of the first release whose libraries can run the first half.
    feature_level: int


HANDOVERS = {
    # Jobs that sleep, wait for a signal, gather children or run a step. They finish with the same idempotency keys.
    "waits": Handover(begin_waits, finish_waits, 21),
    # A job with a caught failure, a race and a second round.
    "saga": Handover(begin_saga, finish_saga, 23),
}
