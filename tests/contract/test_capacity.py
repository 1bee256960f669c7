"""A full account drains: refused workflows wait for room without a slot, and the oldest family may always finish."""

import json
from contextlib import closing
from http.client import HTTPConnection

import pytest
from deployment import Deployment, numbered
from holdfast.testing import Server
from waiting import wait_for

pytestmark = pytest.mark.not_for(
    command="a command has no steps",
    processes="its handlers use the engine of `threads`, and hundreds of children would each pay for a process's round trip",
)


def gather(count, *ops, action="return"):
    """A gather of children that each run these operations, or else the action."""
    child = {"kind": "flow", "payload": {"ops": ops}} if ops else {"kind": "work", "payload": {"action": action}}
    return {"gather": "parts", "children": [child] * count}


def result(bytes):
    """A step with a long result, which the handler does not return."""
    return {"run": "fetch", "value": "x", "repeat": bytes}


def submit(deployment, ids, *ops, kind="flow"):
    deployment.submit(*ids, kind=kind, payload={"ops": ops})


def room_waits(deployment, id):
    return sum(event["event"] == "wait_started" and "room" in event.values() for event in deployment.job(id)["timeline"])


def test_gathers_larger_than_the_quota_of_messages_all_finish(deployment):
    deployment.limit_messages(10)
    parents = numbered("album", 4)
    submit(deployment, parents, gather(12, action="wait"))
    deployment.start(concurrency=2)

    # The children are held, or they could end as fast as their parent adds them, and the parent would never have to wait.
    wait_for("each parent to wait for room", lambda: all(room_waits(deployment, id) > 0 for id in parents))
    deployment.touch("open")

    for id in parents:
        assert len(deployment.output(id)[0]) == 12
        assert deployment.failures(id) == [], id

    children = [id for id in deployment.runs() if id not in parents]
    assert len(children) == len(set(children)) == 48


def test_nested_gathers_finish_in_a_quota_that_is_full_of_parents(deployment):
    parents = numbered("album", 2)
    submit(deployment, parents, gather(2, gather(2)))
    deployment.limit_messages(2)
    deployment.start(concurrency=2)
    for id in parents:
        [[first], [second]] = deployment.output(id)[0]
        assert len(first) == len(second) == 2


def test_gathers_larger_than_the_memory_for_jobs_all_finish(subject, tmp_path):
    config = tmp_path / "holdfast.toml"
    config.write_text('[jobs]\nmemory_bytes = "1MiB"\n')
    with Server(config=config) as server, closing(Deployment(subject, server, tmp_path)) as deployment:
        parents = numbered("album", 3)
        submit(deployment, parents, gather(150), kind="quiet")
        fill_memory_for_jobs(deployment)
        deployment.start(concurrency=8)
        for id in parents:
            deployment.wait_until(id, "succeeded")
        assert all(room_waits(deployment, id) > 0 for id in parents)
        wait_for("the parts to be forgotten", lambda: all(deployment.job(id).get("parts_forgotten") for id in parents))


def fill_memory_for_jobs(deployment):
    """Submits jobs that are not due until new ones are refused. That is quicker than running thousands of children."""
    headers = {"Authorization": f"AWS4-HMAC-SHA256 Credential={deployment.account_id}/"}
    with closing(HTTPConnection(deployment.server.endpoint.removeprefix("http://"))) as connection:
        for batch in range(100):
            ids = numbered(f"later-{batch}", 100)
            jobs = [{"id": id, "unique_key": id.ljust(256, "x"), "delay_seconds": 86_400} for id in ids]
            connection.request("POST", "/jobs/jobs", json.dumps({"jobs": jobs}), headers)
            if error := json.load(connection.getresponse()).get("error"):
                assert error["no_room"] is True, error
                return
    pytest.fail("the memory for jobs has no end")


def test_refused_results_leave_their_slots_and_are_recorded_without_running_again(deployment):
    deployment.limit_messages(100)
    deployment.holdfast("tenant", "set-quota", deployment.account_id, "--max-bytes=200KiB")
    workflows, plain = numbered("report", 8), numbered("plain", 5)
    # The signals keep the first workflows, and so their results, until the plain jobs have run.
    submit(deployment, workflows, result(100_000), {"signal": "go"}, kind="quiet")
    deployment.submit(*plain)
    deployment.start(concurrency=4)
    for id in plain:
        deployment.wait_until(id, "succeeded")
    wait_for("all workflows to wait", lambda: deployment.count("waiting") == 8)
    assert "room" in {deployment.job(id)["waiting_for"]["for"] for id in workflows}

    def all_have_succeeded():
        jobs = [deployment.job(id) for id in workflows]
        for job in jobs:
            if job.get("waiting_for", {}).get("for") == "signal":
                deployment.signal(job["id"], "go")
        return all(job["state"] == "succeeded" for job in jobs)

    wait_for("all workflows to succeed", all_have_succeeded)
    assert [deployment.step_runs(id) for id in workflows] == [{"fetch": 1}] * 8
