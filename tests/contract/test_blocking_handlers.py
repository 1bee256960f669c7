"""A handler that blocks its thread, for a while or for good, costs no other job an attempt."""

import pytest
from deployment import Deployment, numbered

# Longer than any scenario, and short enough that a leaked process ends.
FOREVER = 600
LEASE_SECONDS = 4
SHARE_A_LOOP = ("asyncio", "node")


def assert_given_back(deployment: Deployment, id: str) -> None:
    job = deployment.job(id)
    assert job["state"] in ("queued", "waiting") and (job["attempt"], job["crashes"]) == (0, 0), job


def test_a_handler_that_blocks_beyond_its_timeout_strands_no_other_job(deployment: Deployment) -> None:
    worker = deployment.start(concurrency=8, lease_seconds=LEASE_SECONDS, timeout_seconds=2)
    deployment.submit("bystander", action="wait", timeout_seconds=FOREVER, max_attempts=1)
    deployment.wait_for_run("bystander")
    deployment.submit("culprit", action="block", seconds=FOREVER, max_attempts=1)
    deployment.wait_until("culprit", "quarantined")
    assert deployment.failures("culprit") == ["timeout"]
    worker.wait_for_log("culprit")

    if deployment.subject in SHARE_A_LOOP:
        assert worker.exit_code() != 0
        assert_given_back(deployment, "bystander")
    else:
        deployment.touch("open")
        assert deployment.wait_until("bystander", "succeeded")["attempt"] == 1


def test_sigterm_ends_a_worker_whose_handler_blocks(deployment: Deployment) -> None:
    worker = deployment.start(concurrency=8, lease_seconds=LEASE_SECONDS, stop_seconds=1)
    deployment.submit("bystander", action="wait", max_attempts=1)
    deployment.wait_for_run("bystander")
    deployment.submit("culprit", action="block", seconds=FOREVER)
    deployment.wait_for_run("culprit")
    worker.terminate()
    worker.exit_code()
    assert_given_back(deployment, "bystander")
    assert deployment.count("quarantined") == 0
    assert "culprit" in worker.log()


@pytest.mark.parametrize("owner", ["job", "handler"])
def test_waiting_inside_a_worker_is_no_part_of_a_timeout(deployment: Deployment, owner: str) -> None:
    # One job takes a fifth of the timeout, and all in a row take more than the whole.
    timeout, ids = {"timeout_seconds": 5}, numbered("job", 6)
    deployment.start(concurrency=6, processes=1, **(timeout if owner == "handler" else {}))
    deployment.submit("warm-up", timeout_seconds=FOREVER)
    deployment.wait_for_successes(1)
    deployment.submit(*ids, action="block", seconds=1, max_attempts=1, **(timeout if owner == "job" else {}))
    deployment.wait_for_successes(7)
    assert sorted(deployment.runs()) == [*ids, "warm-up"]


def test_a_report_does_not_wait_for_the_next_handler(deployment: Deployment) -> None:
    deployment.submit("first", action="block", seconds=0.1)
    deployment.submit("second", action="block", seconds=FOREVER)
    deployment.start(concurrency=2)
    deployment.wait_for_run("second")
    deployment.wait_until("first", "succeeded")
