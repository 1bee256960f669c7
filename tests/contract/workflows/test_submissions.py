"""A job that a workflow submits is submitted once."""

from deployment import FINAL_STATES, Deployment, Json
from waiting import wait_for

from workflows.flows import DAY, HOUR, needs_steps, sleep, step, submit

pytestmark = needs_steps


def mail(name: str) -> Json:
    return {"submit": "workflow", "payload": {"ops": [step(name)]}}


def test_a_submission_in_the_handler_is_not_repeated_after_a_wait(deployment: Deployment) -> None:
    id = submit(deployment, "welcome", mail("hello"), sleep("first"), mail("hello"), mail("tips"), sleep("second"))
    deployment.start()
    for name, sent in {"first": 1, "second": 3}.items():
        deployment.wait_until_suspended(id, name)
        deployment.wait_for_successes(sent)
        deployment.server.advance(HOUR)

    deployment.wait_until(id, "succeeded")
    assert sum(deployment.counts().values()) == 1 + 3
    assert set(deployment.parts(id, "step")) == {f"submit:workflow:{number}" for number in range(3)}


def test_a_step_may_return_the_handle_of_a_job(shared: Deployment) -> None:
    id = submit(shared, "handle", {"run": "mail", "submit": "work"}, {"signal": "end"})
    shared.wait_until_suspended(id, "end")
    shared.signal(id, "end")

    assert shared.output(id) == [True, None]
    assert shared.step_runs(id) == {"mail": 1}


def test_no_submission_is_repeated_after_its_id_is_forgotten(deployment: Deployment) -> None:
    count, notice = 600, {"submit": "work", "payload": {"action": "return"}}
    many = submit(deployment, "newsletter", {"loop": count, "body": notice}, sleep("month", 30 * DAY))
    threaded = submit(deployment, "threaded", {**notice, "id": "notice", "thread": True}, sleep("month", 30 * DAY))
    deployment.start(concurrency=2)
    deployment.wait_until_suspended(many, "month")

    # A library that cannot record the call of another thread rejects it.
    is_rejected = wait_for("the call", lambda: {deployment.job(threaded)["state"]} & {"waiting", *FINAL_STATES}) == {"quarantined"}
    sent = count + (not is_rejected)
    wait_for("the notices", lambda: deployment.count("succeeded") == sent)
    deployment.server.advance(30 * DAY)

    for id in [many] if is_rejected else [many, threaded]:
        deployment.wait_until(id, "succeeded")
    wait_for("the queue to drain", lambda: (counts := deployment.counts())["queued"] == counts["running"] == 0)
    assert sum(id not in (many, threaded) for id in deployment.runs()) == sent
