"""Steps, children, sleeps and signals. README.md says what the kind `flow` does with its operations."""

import hashlib
from typing import Any

import pytest
from deployment import Deployment, Json, numbered
from holdfast import HoldfastError
from waiting import wait_for
from workflows.flows import HOUR, echo, needs_steps

pytestmark = needs_steps

# Retries wait until a scenario asks for them.
SLOW_RETRIES = {"first_seconds": 24 * HOUR, "max_seconds": 24 * HOUR}


def submit(deployment: Deployment, id: str, *ops: Json, **fields: Any) -> None:
    deployment.submit(id, kind="flow", payload={"ops": ops}, **fields)


def flow(*ops: Json) -> Json:
    return {"kind": "flow", "payload": {"ops": ops}}


def test_a_recorded_step_does_not_run_again(deployment: Deployment) -> None:
    together = [{"run": "left", "value": None, "hold": "both"}, {"run": "right", "value": "é", "hold": "both"}]
    last = {"run": "last", "value": 4, "hold": "end"}
    submit(deployment, "order", {"run": "first", "value": {"n": [1]}}, {"parallel": together}, last)
    [claim] = deployment.client.call("POST", "/claims/jobs", {"wait_seconds": 20})["jobs"]
    deployment.client.call("POST", "/jobs/jobs/order/snooze", {"lease": claim["lease"], "seconds": 0})

    old = deployment.start("old")
    wait_for("two steps to run at the same time", lambda: {"left", "right"} <= set(deployment.step_runs("order")))
    deployment.touch("both")
    wait_for("the last step", lambda: "last" in deployment.step_runs("order"))
    old.kill()
    deployment.touch("end")
    deployment.server.advance(HOUR)
    deployment.start("new")
    assert deployment.output("order") == [{"n": [1]}, [None, "é"], 4]

    def key(name: str) -> str:
        return hashlib.sha256(f"jobs\norder\n{claim['digest']}\n{name}".encode()).hexdigest()[:32]

    counts = {"first": 1, "left": 1, "right": 1, "last": 2}
    assert deployment.step_keys()["order"] == {name: [key(name)] * count for name, count in counts.items()}


def test_a_failed_step_records_nothing_and_has_its_own_attempts(deployment: Deployment) -> None:
    ops = [{"run": "a", "value": 1, "fail": True}, {"hold": "between"}, {"run": "b", "value": 2, "fail": True}]
    submit(deployment, "flaky", *ops, max_attempts=2, backoff=SLOW_RETRIES)
    worker = deployment.start()
    deployment.wait_until("flaky", "waiting")
    assert deployment.parts("flaky", "step") == {}

    deployment.touch("open")
    deployment.client.run("jobs", "flaky")
    wait_for("the record of the first step", lambda: deployment.parts("flaky", "step"))
    (deployment.folder / "open").unlink()
    deployment.touch("between")
    # This is the job's second failure, but the first of this step.
    deployment.wait_until("flaky", "waiting")
    deployment.client.run("jobs", "flaky")
    assert "secret-text" in deployment.wait_until("flaky", "quarantined")["error"]["message"]
    assert deployment.step_runs("flaky") == {"a": 2, "b": 2}

    deployment.touch("open")
    deployment.client.replay("jobs", "flaky")
    assert deployment.output("flaky") == [1, None, 2]
    assert deployment.step_runs("flaky") == {"a": 2, "b": 3}
    assert "secret-text" not in worker.log()

    submit(deployment, "twice", {"run": "a", "value": 1}, {"run": "a", "value": 2})
    submit(deployment, "mixed", {"run": "a", "value": 1}, {"sleep": "a", "seconds": HOUR})
    submit(deployment, "nested", {"nested": "outer"})
    codes = [deployment.permanent_error(id)["code"] for id in ("twice", "mixed", "nested")]
    assert codes == ["duplicate_step", "duplicate_step", "nested_step"]
    assert deployment.step_runs("twice") == {"a": 1}
    assert deployment.parts("nested", "step") == {}


def test_one_slot_runs_a_parent_and_its_children(deployment: Deployment) -> None:
    deployment.client.set_limits("jobs", concurrency=1)
    texts = numbered("text", 104)
    inner = flow({"gather": "inner", "children": [echo("deep")]})
    submit(deployment, "album", {"gather": "none", "children": []}, {"gather": "all", "children": [*map(echo, texts), inner]})
    deployment.start(release=2, max_attempts=1)
    assert deployment.output("album") == [[], [*texts, [["deep"]]]]
    assert deployment.count("succeeded") == 1 + 105 + 1
    assert deployment.runs().count("album") == 2
    assert deployment.failures("album") == []

    deployment.client.create_queue("idle")
    broken = flow({"run": "x", "value": "mended", "fail": True})
    rejected = {"kind": "work", "payload": {"action": "reject", "seconds": 0}}
    submit(deployment, "picky", {"gather": "fan", "children": [echo("good"), broken]})
    lenient = {"gather": "fan", "children": [echo("good"), rejected, echo("never", queue="idle"), broken], "allow_failures": True}
    submit(deployment, "lenient", lenient, {"signal": "go"})

    error, child = deployment.permanent_error("picky"), deployment.parts("picky", "child")["fan.1"]
    assert error["code"] == "child_failed" and ("fan.1" in error["message"] or child["id"] in error["message"]), error
    deployment.wait_until_suspended("lenient", "fan")
    children = deployment.parts("lenient", "child")
    deployment.client.cancel("idle", children["fan.2"]["id"])
    deployment.wait_until_suspended("lenient", "go")

    deployment.touch("open")
    for id in (child["id"], children["fan.3"]["id"]):
        deployment.client.replay("jobs", id)
        deployment.wait_until(id, "succeeded")
    deployment.client.replay("jobs", "picky")
    assert deployment.output("picky") == [["good", ["mended"]]]
    # The parent has gone on with the failure, so the replay of its child must not change the result.
    deployment.signal("lenient", "go", None)
    [*known, replayed], _ = deployment.output("lenient")
    assert known == ["good", {"error": "rejected"}, {"error": "cancelled"}]
    assert isinstance(replayed, dict) and replayed["error"], replayed

    submit(deployment, "orphan", {"gather": "fan", "children": [echo("never", queue="idle")], "allow_failures": True})
    deployment.wait_until_suspended("orphan", "fan")
    deployment.client.call("DELETE", "/api/queues/purge?queue=idle")
    assert deployment.permanent_error("orphan")["code"] == "part_lost"


def test_a_gather_refuses_a_list_that_has_become_shorter(deployment: Deployment) -> None:
    cases = {"shorter": (1, False), "empty": (0, False), "lenient": (0, True)}
    for id, (count, allow_failures) in cases.items():
        submit(deployment, id, {"gather": "fan", "children": [echo("same")] * count, "allow_failures": allow_failures})
    # The scenario plays an earlier delivery, whose list had three children.
    claims = [deployment.client.call("POST", "/claims/jobs", {"wait_seconds": 20})["jobs"][0] for _ in cases]
    for claim in claims:
        id, lease = claim["id"], claim["lease"]
        children = [{"name": f"fan.{place}", "job": echo("same", id=f"{id}-{place}")} for place in range(3)]
        deployment.client.call("POST", f"/jobs/jobs/{id}/parts", {"lease": lease, "parts": children})
        deployment.client.call("POST", f"/jobs/jobs/{id}/snooze", {"lease": lease, "seconds": 0})

    deployment.start(release=2)
    for id, (count, _) in cases.items():
        error = deployment.permanent_error(id)
        assert error["code"] == "job_conflict", error
        assert f"fan had 3 children and now has {count}" in error["message"] and "make the list in a step" in error["message"], error


def test_a_gather_passes_through_a_quota_that_is_smaller_than_one_call(deployment: Deployment) -> None:
    deployment.limit_messages(40)
    texts = numbered("text", 150)
    submit(deployment, "album", {"gather": "all", "children": [*map(echo, texts)]}, max_attempts=1)
    deployment.start(release=2)
    assert deployment.output("album") == [texts]
    assert deployment.count("succeeded") == 1 + 150
    assert deployment.runs().count("album") > 2, "the quota has not held"
    assert deployment.failures("album") == []


def test_a_waiting_job_needs_no_worker(deployment: Deployment) -> None:
    deployment.client.create_queue("idle")
    nap = {"sleep": "nap", "seconds": HOUR}
    waits = {
        "sleeper": [{"run": "before", "value": 1}, {"sleep": "none", "seconds": 0}, nap, {"run": "after", "value": 2}],
        "swallower": [{"swallow": nap}],
        "persister": [{"swallow": nap}, {"run": "after", "value": 2}],
        "late": [{"signal": "nap"}],
        "default": [{"signal": "nap", "seconds": HOUR, "default": False}],
        "overdue": [{"signal": "nap", "seconds": HOUR}],
        "impatient": [{"gather": "nap", "children": [echo("never", queue="idle")], "seconds": HOUR}],
        # Enough to open a breaker, if a wait counted as a failure.
        **{id: [nap] for id in numbered("crowd", 5)},
    }
    for id, ops in waits.items():
        submit(deployment, id, *ops, max_attempts=1)
    submit(deployment, "early", {"signal": "go", "seconds": HOUR, "default": "too late"})
    deployment.signal("early", "go", None)
    worker = deployment.start(release=2)
    for id in waits:
        deployment.wait_until_suspended(id, "nap")
    assert deployment.output("early") == [None]
    assert deployment.runs().count("early") == 1
    deployment.signal("late", "nap", {"by": "ada"})
    assert deployment.output("late") == [{"by": "ada"}]

    # The one slot has served other jobs since, so the code that swallowed its wait has ended.
    assert [deployment.job(id)["state"] for id in ("swallower", "persister")] == ["waiting", "waiting"]
    assert (deployment.step_runs("sleeper"), deployment.step_runs("persister")) == ({"before": 1}, {})
    assert all(deployment.failures(id) == [] for id in waits)
    assert not any(word in worker.log() for word in ("breaker", "lease_lost", "failed", "Suspended")), worker.log()

    deployment.server.advance(HOUR + 1)
    outputs = [deployment.output(id) for id in ("sleeper", "swallower", "persister", "default")]
    assert outputs == [[1, None, None, 2], [None], [None, 2], [False]]
    assert deployment.step_runs("sleeper") == {"before": 1, "after": 1}
    assert [deployment.permanent_error(id)["code"] for id in ("overdue", "impatient")] == ["wait_timed_out"] * 2
    assert deployment.parts("impatient", "child")["nap.0"]["state"] == "queued"
    with pytest.raises(HoldfastError, match="too_late"):
        deployment.signal("overdue", "nap", True)
