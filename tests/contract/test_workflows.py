"""Steps, children, sleeps and signals. README.md says what the kind `flow` does with its operations."""

import hashlib
from typing import Any

import pytest
from deployment import Deployment, Json, numbered
from holdfast import HoldfastError
from waiting import wait_for

pytestmark = pytest.mark.not_for(command="a command has no steps")

HOUR = 3600
# Retries wait until a scenario asks for them.
SLOW_RETRIES = {"first_seconds": 24 * HOUR, "max_seconds": 24 * HOUR}


def submit(deployment: Deployment, id: str, *ops: Json, **fields: Any) -> None:
    deployment.submit(id, kind="flow", payload={"ops": ops}, **fields)


def flow(*ops: Json) -> Json:
    return {"kind": "flow", "payload": {"ops": ops}}


def echo(text: str, **fields: str) -> Json:
    """Returns a child whose output is the text, on a worker of release 2."""
    return {"kind": "mail", "payload": {"to": "ada", "locale": text}, **fields}


def keys(deployment: Deployment, id: str) -> dict[str, list[str]]:
    """Returns, for each step of a job, the idempotency key of each run of its code."""
    file, found = deployment.folder / "steps", {}
    for line in file.read_text().split("\n")[:-1] if file.exists() else []:
        job, name, key = line.split()
        if job == id:
            found.setdefault(name, []).append(key)
    return found


def runs(deployment: Deployment, id: str) -> dict[str, int]:
    return {name: len(each) for name, each in keys(deployment, id).items()}


def parts(deployment: Deployment, id: str, type: str) -> dict[str, Json]:
    page = deployment.client.call("GET", f"/jobs/jobs/{id}/parts?type={type}&max=1000")
    return {part["name"]: part for part in page["parts"]}


def signal(deployment: Deployment, id: str, name: str, value: Any) -> None:
    deployment.client.call("PUT", f"/jobs/jobs/{id}/signals/{name}", {"output": value})


def wait_until_suspended(deployment: Deployment, id: str, name: str) -> None:
    def is_suspended() -> bool:
        job = deployment.job(id)
        assert job["state"] in ("queued", "running", "waiting"), job
        return job["state"] == "waiting" and job.get("waiting_for", {}).get("name") == name

    wait_for(f"{id} to wait for {name}", is_suspended)


def output(deployment: Deployment, id: str) -> Any:
    return deployment.wait_until(id, "succeeded")["output"]


def permanent_error(deployment: Deployment, id: str) -> Json:
    error = deployment.wait_until(id, "quarantined")["error"]
    assert error["class"] == "permanent", error
    return error


def test_a_recorded_step_does_not_run_again(deployment: Deployment) -> None:
    together = [{"run": "left", "value": None, "hold": "both"}, {"run": "right", "value": "é", "hold": "both"}]
    last = {"run": "last", "value": 4, "hold": "end"}
    submit(deployment, "order", {"run": "first", "value": {"n": [1]}}, {"parallel": together}, last)
    [claim] = deployment.client.call("POST", "/claims/jobs", {"wait_seconds": 20})["jobs"]
    deployment.client.call("POST", "/jobs/jobs/order/snooze", {"lease": claim["lease"], "seconds": 0})

    old = deployment.start("old")
    wait_for("two steps to run at the same time", lambda: {"left", "right"} <= set(runs(deployment, "order")))
    deployment.touch("both")
    wait_for("the last step", lambda: "last" in runs(deployment, "order"))
    old.kill()
    deployment.touch("end")
    deployment.server.advance(HOUR)
    deployment.start("new")
    assert output(deployment, "order") == [{"n": [1]}, [None, "é"], 4]

    def key(name: str) -> str:
        return hashlib.sha256(f"jobs\norder\n{claim['digest']}\n{name}".encode()).hexdigest()[:32]

    counts = {"first": 1, "left": 1, "right": 1, "last": 2}
    assert keys(deployment, "order") == {name: [key(name)] * count for name, count in counts.items()}


def test_a_failed_step_records_nothing_and_has_its_own_attempts(deployment: Deployment) -> None:
    ops = [{"run": "a", "value": 1, "fail": True}, {"hold": "between"}, {"run": "b", "value": 2, "fail": True}]
    submit(deployment, "flaky", *ops, max_attempts=2, backoff=SLOW_RETRIES)
    worker = deployment.start()
    deployment.wait_until("flaky", "waiting")
    assert parts(deployment, "flaky", "step") == {}

    deployment.touch("open")
    deployment.client.run("jobs", "flaky")
    wait_for("the record of the first step", lambda: parts(deployment, "flaky", "step"))
    (deployment.folder / "open").unlink()
    deployment.touch("between")
    # This is the job's second failure, but the first of this step.
    deployment.wait_until("flaky", "waiting")
    deployment.client.run("jobs", "flaky")
    assert "secret-text" in deployment.wait_until("flaky", "quarantined")["error"]["message"]
    assert runs(deployment, "flaky") == {"a": 2, "b": 2}

    deployment.touch("open")
    deployment.client.replay("jobs", "flaky")
    assert output(deployment, "flaky") == [1, None, 2]
    assert runs(deployment, "flaky") == {"a": 2, "b": 3}
    assert "secret-text" not in worker.log()

    submit(deployment, "twice", {"run": "a", "value": 1}, {"run": "a", "value": 2})
    submit(deployment, "mixed", {"run": "a", "value": 1}, {"sleep": "a", "seconds": HOUR})
    submit(deployment, "nested", {"nested": "outer"})
    codes = [permanent_error(deployment, id)["code"] for id in ("twice", "mixed", "nested")]
    assert codes == ["duplicate_step", "duplicate_step", "nested_step"]
    assert runs(deployment, "twice") == {"a": 1}
    assert parts(deployment, "nested", "step") == {}


def test_one_slot_runs_a_parent_and_its_children(deployment: Deployment) -> None:
    deployment.client.set_limits("jobs", concurrency=1)
    texts = numbered("text", 104)
    inner = flow({"gather": "inner", "children": [echo("deep")]})
    submit(deployment, "album", {"gather": "none", "children": []}, {"gather": "all", "children": [*map(echo, texts), inner]})
    deployment.start(release=2, max_attempts=1)
    assert output(deployment, "album") == [[], [*texts, [["deep"]]]]
    assert deployment.count("succeeded") == 1 + 105 + 1
    assert deployment.runs().count("album") == 2
    assert deployment.failures("album") == []

    deployment.client.create_queue("idle")
    broken = flow({"run": "x", "value": "mended", "fail": True})
    rejected = {"kind": "work", "payload": {"action": "reject", "seconds": 0}}
    submit(deployment, "strict", {"gather": "fan", "children": [echo("good"), broken]})
    lenient = {"gather": "fan", "children": [echo("good"), rejected, echo("never", queue="idle"), broken], "allow_failures": True}
    submit(deployment, "lenient", lenient, {"signal": "go"})

    error, child = permanent_error(deployment, "strict"), parts(deployment, "strict", "child")["fan.1"]
    assert error["code"] == "child_failed" and ("fan.1" in error["message"] or child["id"] in error["message"]), error
    wait_until_suspended(deployment, "lenient", "fan")
    children = parts(deployment, "lenient", "child")
    deployment.client.cancel("idle", children["fan.2"]["id"])
    wait_until_suspended(deployment, "lenient", "go")

    deployment.touch("open")
    for id in (child["id"], children["fan.3"]["id"]):
        deployment.client.replay("jobs", id)
        deployment.wait_until(id, "succeeded")
    deployment.client.replay("jobs", "strict")
    assert output(deployment, "strict") == [["good", ["mended"]]]
    # The parent has gone on with the failure, so the replay of its child must not change the result.
    signal(deployment, "lenient", "go", None)
    [*known, replayed], _ = output(deployment, "lenient")
    assert known == ["good", {"error": "rejected"}, {"error": "cancelled"}]
    assert isinstance(replayed, dict) and replayed["error"], replayed

    submit(deployment, "orphan", {"gather": "fan", "children": [echo("never", queue="idle")], "allow_failures": True})
    wait_until_suspended(deployment, "orphan", "fan")
    deployment.client.call("DELETE", "/api/queues/purge?queue=idle")
    assert permanent_error(deployment, "orphan")["code"] == "part_lost"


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
        error = permanent_error(deployment, id)
        assert error["code"] == "job_conflict", error
        assert f"fan had 3 children and now has {count}" in error["message"] and "make the list in a step" in error["message"], error


def test_a_gather_passes_through_a_quota_that_is_smaller_than_one_call(deployment: Deployment) -> None:
    deployment.limit_messages(40)
    texts = numbered("text", 150)
    submit(deployment, "album", {"gather": "all", "children": [*map(echo, texts)]}, max_attempts=1)
    deployment.start(release=2)
    assert output(deployment, "album") == [texts]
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
    signal(deployment, "early", "go", None)
    worker = deployment.start(release=2)
    for id in waits:
        wait_until_suspended(deployment, id, "nap")
    assert output(deployment, "early") == [None]
    assert deployment.runs().count("early") == 1
    signal(deployment, "late", "nap", {"by": "ada"})
    assert output(deployment, "late") == [{"by": "ada"}]

    # The one slot has served other jobs since, so the code that swallowed its wait has ended.
    assert [deployment.job(id)["state"] for id in ("swallower", "persister")] == ["waiting", "waiting"]
    assert (runs(deployment, "sleeper"), runs(deployment, "persister")) == ({"before": 1}, {})
    assert all(deployment.failures(id) == [] for id in waits)
    assert not any(word in worker.log() for word in ("breaker", "lease_lost", "failed", "Suspended")), worker.log()

    deployment.server.advance(HOUR + 1)
    outputs = [output(deployment, id) for id in ("sleeper", "swallower", "persister", "default")]
    assert outputs == [[1, None, None, 2], [None], [None, 2], [False]]
    assert runs(deployment, "sleeper") == {"before": 1, "after": 1}
    assert [permanent_error(deployment, id)["code"] for id in ("overdue", "impatient")] == ["wait_timed_out"] * 2
    assert parts(deployment, "impatient", "child")["nap.0"]["state"] == "queued"
    with pytest.raises(HoldfastError, match="too_late"):
        signal(deployment, "overdue", "nap", True)
