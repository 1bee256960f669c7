"""Before a job is quarantined or expires, its hook `on_failure` runs, and its handler does not run again."""

import json
from collections.abc import Iterator
from contextlib import closing

import pytest
from deployment import Deployment, Json
from holdfast.testing import Server
from releases import released_worker
from workflows.flows import DAY, HOUR, QUICK_RETRIES, step, submit

pytestmark = pytest.mark.not_for(command="a command has no hooks")

CRASHES_MAX = 3


@pytest.fixture(scope="module")
def lasting_hooked(subject: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Deployment]:
    with Server() as server, closing(Deployment(subject, server, tmp_path_factory.mktemp("hooked"))) as deployment:
        deployment.start(on_failure="default", concurrency=2, processes=1)
        yield deployment


@pytest.fixture
def hooked(lasting_hooked: Deployment) -> Iterator[Deployment]:
    """Works like `shared`, with a worker that has hooks. Its scenarios cause too few failures to open a breaker."""
    yield lasting_hooked
    lasting_hooked.print_logs()


def hook_runs(deployment: Deployment, id: str) -> list[Json]:
    return [run for run in map(json.loads, deployment.lines("failures")) if run["job"] == id]


def only_hook_run(deployment: Deployment, id: str, state: str = "quarantined") -> Json:
    deployment.wait_until(id, state)
    (run,) = hook_runs(deployment, id)
    return run


def claim(deployment: Deployment) -> list[Json]:
    """Claims a job as a worker with a hook does, without ever reporting."""
    body = {"lease_seconds": 30, "wait_seconds": 20, "max": 1, "on_failure": ["work"]}
    return deployment.client.call("POST", "/claims/jobs", body)["jobs"]


def test_the_hook_gets_the_job_and_the_last_error(hooked: Deployment) -> None:
    hooked.submit("broken", action="fail", max_attempts=2, backoff=QUICK_RETRIES, group="acme", metadata={"export": "7"})
    run = only_hook_run(hooked, "broken")

    assert (run["hook"], run["kind"], run["group"]) == ("own", "work", "acme")
    assert run["payload"]["action"] == "fail"
    assert run["metadata"] == {"export": "7"}
    assert (run["reason"], run["code"]) == ("max_attempts", hooked.failures("broken")[0])
    assert "secret-text" in run["message"]
    assert run["error_type"].endswith("Broken")
    assert run["stack"]
    assert hooked.runs().count("broken") == 2
    assert hooked.job("broken")["error"]["code"] == "max_attempts"


def test_the_hook_runs_after_a_permanent_error(hooked: Deployment) -> None:
    hooked.submit("rejected", action="reject")
    run = only_hook_run(hooked, "rejected")

    assert (run["reason"], run["code"]) == ("rejected", "rejected")
    assert hooked.runs().count("rejected") == 1


def test_the_hook_runs_after_a_timeout_and_has_its_own_time(hooked: Deployment) -> None:
    hooked.submit("slow", action="wait", max_attempts=1, timeout_seconds=1, metadata={"hook": "slow"})
    run = only_hook_run(hooked, "slow")

    assert (run["reason"], run["code"]) == ("max_attempts", "timeout")
    assert (hooked.folder / "slow.hook.ended").exists()


def test_the_hook_runs_after_a_step_is_out_of_attempts(hooked: Deployment) -> None:
    id = submit(hooked, "order", step("reserve"), step("charge", fail=True, max_attempts=2, backoff=0))
    run = only_hook_run(hooked, id)

    assert (run["hook"], run["step"]) == ("own", "charge")
    assert "secret-text" in run["message"]
    assert hooked.step_runs(id) == {"reserve": 1, "charge": 2}


def test_the_default_hook_serves_a_handler_without_its_own(hooked: Deployment) -> None:
    hooked.submit("unhooked", kind="other", action="reject")
    assert only_hook_run(hooked, "unhooked")["hook"] == "default"


@pytest.mark.not_for(node="its program decodes no payloads")
def test_a_payload_that_cannot_be_decoded_does_not_prevent_the_hook(hooked: Deployment) -> None:
    hooked.submit("garbled", payload="text")
    assert only_hook_run(hooked, "garbled")["reason"] == "invalid_payload"


def test_a_hook_that_fails_leaves_the_original_error(hooked: Deployment) -> None:
    hooked.submit("twice-broken", action="reject", metadata={"hook": "fail"})
    only_hook_run(hooked, "twice-broken")

    assert hooked.permanent_error("twice-broken")["code"] == "rejected"


def test_a_hook_that_snoozes_runs_again(hooked: Deployment) -> None:
    hooked.submit("postponed", action="reject", metadata={"hook": "snooze"})

    assert hooked.permanent_error("postponed")["code"] == "rejected"
    assert len(hook_runs(hooked, "postponed")) == 2
    assert hooked.runs().count("postponed") == 1


def test_the_hook_runs_before_an_expired_job_is_discarded(hooked: Deployment) -> None:
    hooked.submit("stale", action="fail", expires_seconds=HOUR, backoff={"first_seconds": DAY, "max_seconds": DAY})
    hooked.wait_until("stale", "waiting")
    hooked.server.advance(DAY)

    assert only_hook_run(hooked, "stale", "discarded")["reason"] == "expired"
    assert hooked.runs().count("stale") == 1


def test_the_hook_runs_after_crashes_and_again_after_its_own_crash(deployment: Deployment) -> None:
    deployment.submit("deadly", metadata={"hook": "exit"})
    for _ in range(CRASHES_MAX):
        assert [job.get("on_failure", False) for job in claim(deployment)] == [False]
        deployment.expire_leases()

    first = deployment.start("first", on_failure="own")
    assert first.exit_code() != 0
    deployment.expire_leases()
    deployment.start("second", on_failure="own")

    assert deployment.wait_until("deadly", "quarantined")["error"]["code"] == "worker_crashed"
    runs = hook_runs(deployment, "deadly")
    assert [(run["worker"], run["reason"]) for run in runs] == [("first", "worker_crashed"), ("second", "worker_crashed")]
    assert deployment.runs() == []


@pytest.mark.not_for(**dict.fromkeys(["threads", "processes"], "the released worker is that of `asyncio`"))
def test_a_released_worker_never_gets_the_failure_delivery(deployment: Deployment, released_libraries: str) -> None:
    deployment.submit("failed")
    (job,) = claim(deployment)
    deployment.client.call("POST", "/jobs/jobs/failed/fail", {"lease": job["lease"], "class": "permanent", "code": "rejected"})
    deployment.submit("later")

    deployment.start("released", **released_worker(deployment.subject, released_libraries))
    deployment.wait_until("later", "succeeded")
    assert deployment.events("failed").count("delivered") == 1

    deployment.start("current", on_failure="own")
    assert only_hook_run(deployment, "failed")["worker"] == "current"
    assert deployment.runs() == ["later"]
