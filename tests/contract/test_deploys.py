"""Neither a deploy nor a long wait ends a job."""

import pytest
from deployment import Deployment, Json, numbered
from waiting import wait_for

HOUR = 3600
DAY = 24 * HOUR


def wait_until_unsupported(deployment: Deployment, id: str) -> None:
    job = deployment.wait_until(id, "waiting")
    assert (job["error"]["class"], job["attempt"]) == ("unsupported", 0), job


def test_a_backlog_behind_a_rate_limit_outlasts_the_retention(deployment: Deployment) -> None:
    deployment.client.call("PUT", "/limits/jobs", {"rate": {"jobs": 2, "per_seconds": DAY}})
    deployment.submit(*numbered("job", 20))
    deployment.start()
    for day in range(1, 11):
        deployment.wait_for_successes(2 * day)
        deployment.server.advance(DAY + HOUR)


def test_a_job_that_no_worker_claims_is_quarantined_with_its_payload(deployment: Deployment) -> None:
    deployment.submit("forgotten")
    deployment.server.advance(5 * DAY)
    deployment.wait_until("forgotten", "quarantined")
    deployment.start()
    deployment.client.call("POST", "/jobs/jobs/forgotten/replay", {})
    deployment.wait_until("forgotten", "succeeded")


def test_arguments_that_do_not_fit_wait_for_another_worker(deployment: Deployment) -> None:
    payloads = {"added": {"to": "ada", "locale": "de"}, "removed": {}, "renamed": {"recipient": "ada"}}
    old = deployment.start("old")
    for id, payload in payloads.items():
        deployment.submit(id, kind="mail", payload=payload, max_attempts=1)
        wait_until_unsupported(deployment, id)
    old.kill()
    deployment.server.advance(HOUR)
    deployment.start("new", release=2)
    assert deployment.wait_until("added", "succeeded")["output"] == "de"


@pytest.mark.parametrize(
    "novelty",
    [
        pytest.param({"kind": "added"}, id="kind"),
        pytest.param({"payload_version": 2}, id="version", marks=pytest.mark.not_for(command="a command gets every version of its kinds")),
    ],
)
def test_a_job_waits_a_day_for_a_worker_that_knows_it(deployment: Deployment, novelty: Json) -> None:
    deployment.submit("early", max_attempts=1, **novelty)
    # The lease outlasts each step of the clock.
    old = deployment.start("old", lease_seconds=6 * HOUR, max_attempts=1)
    wait_until_unsupported(deployment, "early")
    for _ in range(23):
        deployment.server.advance(HOUR)
        deployment.client.call("POST", "/jobs/jobs/early/run", {})
        wait_until_unsupported(deployment, "early")
    deployment.submit("known")
    deployment.wait_until("known", "succeeded")
    assert "breaker" not in old.log()
    old.stop()

    deployment.start("new", release=2)
    deployment.client.call("POST", "/jobs/jobs/early/run", {})
    assert deployment.wait_until("early", "succeeded")["attempt"] == 1


def test_snoozes_count_towards_no_limit(deployment: Deployment) -> None:
    deployment.submit("poll", action="snooze", max_attempts=1)
    # The scenario makes most of the snoozes itself, which is quicker than a handler in a new process.
    for _ in range(990):
        [job] = deployment.client.call("POST", "/claims/jobs", {"wait_seconds": 20})["jobs"]
        deployment.client.call("POST", "/jobs/jobs/poll/snooze", {"lease": job["lease"], "seconds": 0})
    worker = deployment.start(max_attempts=1)
    wait_for("more than 1,000 snoozes", lambda: len(deployment.runs()) > 20)
    deployment.touch("open")
    assert deployment.wait_until("poll", "succeeded")["attempt"] == 1
    assert "breaker" not in worker.log()


def test_a_handler_hears_of_sigterm_and_saves_its_place(deployment: Deployment) -> None:
    deployment.submit("long", action="save", max_attempts=1)
    old = deployment.start("old", concurrency=2)
    deployment.wait_for_run("long")
    old.stop()
    assert deployment.runs("old") == ["long"]

    deployment.client.call("POST", "/jobs/jobs/long/run", {})
    deployment.start("new")
    job = deployment.wait_until("long", "succeeded")
    assert (job["attempt"], job["output"]["checkpoint"], job["output"]["stopping"]) == (1, "place", False)


def test_a_rolling_deploy_that_adds_a_kind_and_an_argument_quarantines_nothing(deployment: Deployment) -> None:
    def submit_from_both_releases(phase: str) -> None:
        deployment.submit(*numbered(f"{phase}-old", 5), kind="mail", payload={"to": "ada"}, max_attempts=1)
        deployment.submit(*numbered(f"{phase}-argument", 5), kind="mail", payload={"to": "ada", "locale": "de"}, max_attempts=1)
        deployment.submit(*numbered(f"{phase}-kind", 5), kind="added", max_attempts=1)

    def wait_until_idle() -> None:
        wait_for("the workers to try every job", lambda: deployment.count("queued") == 0 and deployment.count("running") <= 1)

    settings = {"concurrency": 2, "lease_seconds": 12 * HOUR, "stop_seconds": 1}
    old = deployment.start("old", **settings)
    deployment.submit("long", action="wait", max_attempts=1)
    deployment.wait_for_run("long")
    submit_from_both_releases("before")
    for _ in range(12):
        wait_until_idle()
        deployment.server.advance(300)

    deployment.start("new", release=2, **settings)
    submit_from_both_releases("during")
    wait_until_idle()
    old.stop()
    submit_from_both_releases("after")
    deployment.touch("open")
    deployment.server.advance(6 * HOUR)
    deployment.wait_for_successes(46)
    for phase in ("before", "during", "after"):
        assert all(deployment.job(id)["output"] == "de" for id in numbered(f"{phase}-argument", 5))
