"""A worker on which one kind of job always fails keeps no job from other workers, and no other kind from running."""

from deployment import Deployment, numbered
from subject import Subject
from waiting import wait_for

CONCURRENCY = 2
PATIENT = {"max_attempts": 1000, "backoff": {"first_seconds": 1, "factor": 1}}


def start_sick_worker(deployment: Deployment) -> Subject:
    """Returns a worker whose breaker is open, and whose next run of `work` hangs."""
    deployment.touch("sick.sick")
    deployment.submit(*numbered("early", 11), backoff={"first_seconds": 86_400, "max_seconds": 86_400})
    sick = deployment.start("sick", concurrency=CONCURRENCY)
    sick.wait_for_log("breaker.* open")
    wait_for("the failures", lambda: deployment.count("waiting") == 11)
    deployment.touch("sick.slow")
    return sick


def test_a_sick_worker_leaves_its_backlog_to_a_healthy_one(deployment: Deployment) -> None:
    start_sick_worker(deployment)
    deployment.submit(*numbered("job", 300), max_attempts=1)

    def has_given_jobs_back() -> bool:
        # Beside the jobs that it runs and those that it holds, one claim's jobs may be on their way back.
        assert deployment.count("running") <= 3 * CONCURRENCY
        return deployment.count("waiting") >= 11 + CONCURRENCY

    wait_for("the sick worker to give jobs back", has_given_jobs_back)
    wait_for("the sick worker to try one job", lambda: len(deployment.runs("sick")) > 11)
    deployment.start("healthy", concurrency=4, processes=1)
    deployment.wait_for_successes(299)
    assert len(deployment.runs("sick")) == 11 + 1
    assert len(deployment.runs("healthy")) == 299


def test_other_kinds_pass_the_backlog_and_a_success_closes_the_breaker(deployment: Deployment) -> None:
    deployment.client.call("PUT", "/limits/jobs", {"concurrency": 2 * CONCURRENCY})
    sick = start_sick_worker(deployment)
    # A snoozed job returns to its old place, so short snoozes and slow claims would never get past this many.
    deployment.submit(*numbered("job", 300), **PATIENT)
    deployment.submit("behind", kind="other")
    deployment.wait_until("behind", "succeeded")

    (deployment.folder / "sick.sick").unlink()
    (deployment.folder / "sick.slow").unlink()
    deployment.wait_for_successes(1 + CONCURRENCY)
    sick.wait_for_log("breaker.* closed")
